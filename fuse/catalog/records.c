#include "fuse/catalog/records.h"

#include "fuse/host/local.h"
#include "kv/private.h"
#include "kv/txn/txn.h"
#include "loop/clock.h"

enum rgkv_err store_change(struct cluster *c, struct kv_request q, struct buf *why)
{
    q.now_ns = (int64_t)clock_wall_us() * 1000;
    q.flags |= KV_KNOWS_VOLUMES;
    return cluster_ask_kv(c, q, why);
}

enum rgkv_err records_prepare(struct cluster *c, struct buf *why)
{
    const struct kv_request q = {.op = KV_MKDIR, .key = bytes_str(RECORDS_DIR), .mode = 0700};
    enum rgkv_err err = store_change(c, q, why);
    return cluster_forgive(err, err == RGKV_EXISTS, why);
}

/* A read has the time of the last change, which is old in an idle cluster. The deletion of a file that never exists
 * has the present time, and works on full disks. */
enum rgkv_err records_time(struct cluster *c, uint64_t *ret_logged_s, struct buf *why)
{
    enum rgkv_err err = records_delete(c, ".time", why);
    *ret_logged_s = c->reply.shard_time_s;
    return err;
}

/* Returns false if no later page can have such names. */
static bool take_page(const struct cluster *c, struct bytes prefix, struct buf *last, json_t *names)
{
    struct reader r = reader_of(buf_bytes(&c->reply.data));
    for (struct kv_dirent d; kv_dirent_next(&r, &d);) {
        if (!bytes_starts(d.name, prefix))
            return false;
        json_t *name = json_stringn((const char *)d.name.data, d.name.len);
        if (name) /* No record has a name that is not UTF-8. */
            json_add(names, name);
        buf_set(last, d.name);
    }
    return c->reply.more;
}

enum rgkv_err records_list(struct cluster *c, const char *prefix, json_t **ret_names, struct buf *why)
{
    struct kv_request q = {.op = KV_LIST, .key = bytes_str(RECORDS_DIR)};
    struct buf last = {0};
    json_t *names = json_array();
    enum rgkv_err err;
    buf_set(&last, bytes_str(prefix));
    do {
        q.list_after = buf_bytes(&last);
        err = cluster_ask_kv(c, q, why);
    } while (!err && take_page(c, bytes_str(prefix), &last, names));
    buf_release(&last);
    if (err && err != RGKV_NOT_FOUND) {
        json_decref(names);
        return err;
    }
    buf_clear(why);
    *ret_names = names;
    return RGKV_OK;
}

enum rgkv_err records_get(struct cluster *c, const char *name, json_t **ret_record, struct buf *why)
{
    const struct local_path key = local_path(RECORDS_DIR, name);
    enum rgkv_err err =
        cluster_ask_kv(c, (struct kv_request){.op = KV_GET, .key = bytes_str(key.text), .length = 4096}, why);
    if (err && err != RGKV_IS_DIR)
        return err;
    json_t *record = err ? NULL : json_parse(buf_bytes(&c->reply.data));
    if (json_is_object(record)) {
        *ret_record = record;
        return RGKV_OK;
    }
    json_decref(record);
    buf_clear(why);
    return FAILURE(why, RGKV_DAMAGED, "the cluster's file %s is damaged: remove it%s", key.text,
                   *name == '.' || strchr(name, '@') ? "" : ", and create the volume again");
}

static enum rgkv_err put(struct cluster *c, const char *name, json_t *record, uint32_t flags, struct buf *why)
{
    const struct local_path key = local_path(RECORDS_DIR, name);
    struct buf text = {0};
    json_print(json_incref(record), &text);
    const struct kv_request q = {
        .op = KV_PUT, .key = bytes_str(key.text), .data = buf_bytes(&text), .mode = 0644, .flags = flags};
    enum rgkv_err err = store_change(c, q, why);
    buf_release(&text);
    return err;
}

enum rgkv_err records_put(struct cluster *c, const char *name, json_t *record, struct buf *why)
{
    return put(c, name, record, 0, why);
}

enum rgkv_err records_add(struct cluster *c, const char *name, json_t *record, struct buf *why)
{
    return put(c, name, record, KV_CREATE_ONLY, why);
}

enum rgkv_err records_delete(struct cluster *c, const char *name, struct buf *why)
{
    const struct local_path key = local_path(RECORDS_DIR, name);
    enum rgkv_err err = store_change(c, (struct kv_request){.op = KV_DELETE, .key = bytes_str(key.text)}, why);
    return cluster_forgive(err, err == RGKV_NOT_FOUND, why);
}

/* ---- transactions ---- */

/* The user has written no transaction. */
static void drop_line_number(struct buf *why)
{
    struct buf rest = {0};
    struct bytes sentence = buf_bytes(why);
    if (!bytes_starts(sentence, bytes_str("line ")))
        return;
    bytes_take_field(&sentence, ':');
    if (!bytes_starts(sentence, bytes_str(" ")))
        return;
    buf_put(&rest, bytes_from(sentence, 1));
    buf_release(why);
    *why = rest;
}

/* Puts the record, or removes it if it is NULL. With `dir`, the transaction also makes the directory. */
static enum rgkv_err change_if_free(struct cluster *c, const char *name, const uint64_t *version, json_t *record,
                                    const struct new_directory *dir, struct buf *why)
{
    const struct local_path key = local_path(RECORDS_DIR, name);
    const struct txn_caller caller = {.uid = dir ? dir->uid : 0, .gid = dir ? dir->gid : 0, .umask = 022};
    struct buf text = {0}, txn = {0};
    if (record)
        json_print(json_incref(record), &text);
    const struct txn_line lines[] = {
        {.number = 1, .verb = TXN_IF_ABSENT, .key = bytes_str(name)},
        {.number = 2, .verb = record ? TXN_PUT : TXN_REMOVE, .key = bytes_str(key.text), .data = buf_bytes(&text)},
        {.number = 3, .verb = TXN_MKDIR, .key = bytes_str(name)},
        {.number = 4,
         .verb = TXN_SET_XATTR,
         .key = bytes_str(name),
         .xattr_name = bytes_str(PRIVATE_XATTR),
         .data = bytes_str(PRIVATE_VALUE)},
    };
    txn_caller_put(&txn, &caller);
    if (version)
        txn_line_put(&txn, &(struct txn_line){
                               .number = 5, .verb = TXN_IF_VERSION, .key = bytes_str(key.text), .version = *version});
    for (size_t i = 0, n = !dir ? 2 : dir->is_private ? 4 : 3; i < n; i++)
        txn_line_put(&txn, &lines[i]);
    enum rgkv_err err = store_change(c, (struct kv_request){.op = KV_TXN, .data = buf_bytes(&txn)}, why);
    buf_release(&text);
    buf_release(&txn);
    if (err)
        drop_line_number(why);
    if (err != RGKV_CONDITION)
        return err;
    buf_clear(why);
    return FAILURE(why, RGKV_EXISTS, "the cluster has something with the name %s already", name);
}

enum rgkv_err records_put_with_directory(struct cluster *c, const char *name, json_t *record,
                                         const struct new_directory *dir, struct buf *why)
{
    return change_if_free(c, name, NULL, record, dir, why);
}

enum rgkv_err records_put_if_free(struct cluster *c, const char *name, json_t *record, struct buf *why)
{
    return change_if_free(c, name, NULL, record, NULL, why);
}

enum rgkv_err records_replace_if_free(struct cluster *c, const char *name, uint64_t version, json_t *record,
                                      struct buf *why)
{
    return change_if_free(c, name, &version, record, NULL, why);
}

enum rgkv_err records_delete_if_free(struct cluster *c, const char *name, struct buf *why)
{
    return change_if_free(c, name, NULL, NULL, NULL, why);
}

void records_drop_if_free(struct cluster *c, const char *name)
{
    struct buf unused = {0};
    (void)!records_delete_if_free(c, name, &unused);
    buf_release(&unused);
}
