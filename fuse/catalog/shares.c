#include "fuse/catalog/shares.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "ctrl/status/status_json.h"
#include "fuse/catalog/registry.h"
#include "fuse/catalog/restored.h"
#include "fuse/host/files.h"
#include "fuse/host/local.h"
#include "loop/clock.h"

#define ANNOUNCED_S 60 /* The controller lists a mount at most this long after its share was written. */

bool shares_is_noted(const char *name) { return file_exists(LOCAL_SHARES_DIR, name); }

static void make_plain(char *host)
{
    for (char *at = host; *at; at++)
        *at = isalnum((uint8_t)*at) || *at == '.' || *at == '-' ? *at : '_';
}

static json_t *new_note(const char *name)
{
    char host[HOST_NAME_MAX + 1] = "";
    (void)gethostname(host, sizeof host - 1);
    make_plain(host);
    return json_pack("{so}", "record", json_sprintf("%s@%s@%08x", name, host, arc4random()));
}

/* NOT_FOUND also for a share that a restore has brought back: no machine would ever withdraw it. */
static enum rgkv_err find(struct cluster *c, const char *share, bool *ret_has_writing_pod, struct buf *why)
{
    json_t *record = NULL;
    bool is_foreign = false;
    enum rgkv_err err = records_get(c, share, &record, why);
    if (!err)
        err = restored_is_foreign(c, record, &is_foreign, why);
    *ret_has_writing_pod = json_is_true(json_object_get(record, "writing_pod"));
    json_decref(record);
    return is_foreign ? RGKV_NOT_FOUND : err;
}

static enum rgkv_err put(struct cluster *c, const char *share, bool has_writing_pod, struct buf *why)
{
    json_t *record = json_pack("{sb}", "writing_pod", has_writing_pod);
    enum rgkv_err err = restored_put_place(c, record, why);
    if (!err)
        err = records_put(c, share, record, why);
    json_decref(record);
    return err;
}

enum rgkv_err shares_add(struct cluster *c, const char *name, bool has_writing_pod, struct buf *why)
{
    bool had_writing_pod = false;
    json_t *note = local_read(LOCAL_SHARES_DIR, name);
    enum rgkv_err err = RGKV_OK;
    if (!note)
        err = local_write(LOCAL_SHARES_DIR, name, json_incref(note = new_note(name)), why);
    if (!err)
        err = find(c, json_get_string(note, "record"), &had_writing_pod, why);
    if (err == RGKV_NOT_FOUND || err == RGKV_DAMAGED || (!err && had_writing_pod != has_writing_pod))
        err = put(c, json_get_string(note, "record"), has_writing_pod, why);
    json_decref(note);
    return err;
}

enum rgkv_err shares_withdraw(struct cluster *c, const char *name, struct buf *why)
{
    json_t *note = local_read(LOCAL_SHARES_DIR, name);
    enum rgkv_err err = note ? records_delete(c, json_get_string(note, "record"), why) : RGKV_OK;
    if (!err)
        (void)unlink(local_path(LOCAL_SHARES_DIR, name).text);
    json_decref(note);
    return err;
}

static enum rgkv_err list(struct cluster *c, const char *name, json_t **ret_shares, struct buf *why)
{
    char prefix[NAME_MAX + 1];
    (void)snprintf(prefix, sizeof prefix, "%s@", name);
    return records_list(c, prefix, ret_shares, why);
}

/* Removes the shares that a restore has copied from the array. A damaged share stays, and counts as a user. */
static enum rgkv_err drop_foreign(struct cluster *c, json_t *shares, struct buf *why)
{
    for (size_t i = json_array_size(shares); i--;) {
        enum rgkv_err err = find(c, json_string_value(json_array_get(shares, i)), &(bool){false}, why);
        if (err == RGKV_NOT_FOUND)
            json_array_remove(shares, i);
        else if (err && err != RGKV_DAMAGED)
            return err;
        buf_clear(why);
    }
    return RGKV_OK;
}

enum rgkv_err shares_check_none(struct cluster *c, const char *name, struct buf *why)
{
    json_t *shares = NULL;
    enum rgkv_err err = list(c, name, &shares, why);
    if (!err)
        err = drop_foreign(c, shares, why);
    for (size_t i = 0, n = err ? 0 : json_array_size(shares); i < n; i++) {
        const char *host = json_string_value(json_array_get(shares, i)) + strlen(name) + 1;
        if (!i)
            err = FAILURE(why, RGKV_BUSY, "the volume %s is in use on", name);
        buf_printf(why, "%s %.*s", i ? "," : "", (int)strcspn(host, "@"), host);
    }
    json_decref(shares);
    return err;
}

enum rgkv_err shares_delete_all(struct cluster *c, const char *name, struct buf *why)
{
    json_t *shares = NULL;
    enum rgkv_err err = list(c, name, &shares, why);
    for (size_t i = 0; i < json_array_size(shares) && !err; i++)
        err = records_delete(c, json_string_value(json_array_get(shares, i)), why);
    json_decref(shares);
    return err;
}

static json_t *read_status(struct cluster *c, struct buf *why)
{
    const struct client_request q = {.kind = CLIENT_READ,
                                     .read = CTRL_READ_JSON,
                                     .number = STATUS_JSON_ALL | CTRL_READ_DIRECTORIES};
    return cluster_ask(c, &q, why) ? NULL : json_parse(buf_bytes(&c->reply.data));
}

/* The controller may hide a mount's directory. Such a mount counts for every volume. */
static bool is_live_mount_of(const json_t *mount, const char *name)
{
    const char *directory = json_get_string(mount, "directory");
    return !strcmp(json_get_string(mount, "state"), "up") && !strcmp(json_get_string(mount, "scope"), "prefix") &&
           (!*directory || !strcmp(directory, name));
}

static bool has_live_mount_on(struct cluster *c, const char *name, struct bytes host)
{
    struct buf unused = {0};
    json_t *status = read_status(c, &unused), *m;
    bool has = false;
    size_t i;
    json_array_foreach(json_object_get(status, "mounts"), i, m) {
        char plain[HOST_NAME_MAX + 1];
        (void)snprintf(plain, sizeof plain, "%s", json_get_string(m, "host"));
        make_plain(plain);
        has |= is_live_mount_of(m, name) && bytes_eq(bytes_str(plain), host);
    }
    json_decref(status);
    buf_release(&unused);
    return has;
}

enum rgkv_err shares_check_no_writer(struct cluster *c, const char *name, struct buf *why)
{
    json_t *shares = NULL, *note = local_read(LOCAL_SHARES_DIR, name);
    enum rgkv_err err = list(c, name, &shares, why);
    for (size_t i = 0; i < json_array_size(shares) && !err; i++) {
        const char *share = json_string_value(json_array_get(shares, i)), *rest = share + strlen(name) + 1;
        const struct bytes host = bytes_of(rest, strcspn(rest, "@"));
        bool has_writing_pod;
        if (!strcmp(share, json_get_string(note, "record")))
            continue;
        err = find(c, share, &has_writing_pod, why);
        if (err == RGKV_NOT_FOUND || err == RGKV_DAMAGED) {
            buf_clear(why);
            err = RGKV_OK;
        } else if (!err && has_writing_pod && has_live_mount_on(c, name, host)) {
            err = FAILURE(why, RGKV_OWNED, "a pod on %.*s can write to the volume %s", (int)host.len, rest, name);
        }
    }
    json_decref(shares);
    json_decref(note);
    return err;
}

static bool may_have_live_mount(struct cluster *c, const char *name, struct buf *why)
{
    json_t *status = read_status(c, why);
    const json_t *mounts = json_object_get(status, "mounts"), *m;
    bool may = !json_is_array(mounts) || json_get_count(status, "mounts_omitted");
    size_t i;
    json_array_foreach(mounts, i, m)
        may |= is_live_mount_of(m, name);
    json_decref(status);
    return may;
}

static bool is_old(struct cluster *c, const char *share, struct buf *why)
{
    const struct local_path key = local_path(RECORDS_DIR, share);
    return !cluster_ask_kv(c, (struct kv_request){.op = KV_STAT, .key = bytes_str(key.text)}, why) &&
           c->reply.attr.mtime_ns / 1000000000 + ANNOUNCED_S < (int64_t)(clock_wall_us() / 1000000);
}

bool shares_are_abandoned(struct cluster *c, const char *name)
{
    struct buf unused = {0};
    json_t *shares = NULL;
    bool are = !list(c, name, &shares, &unused) && json_array_size(shares);
    for (size_t i = 0; i < json_array_size(shares) && are; i++)
        are = is_old(c, json_string_value(json_array_get(shares, i)), &unused);
    are = are && !may_have_live_mount(c, name, &unused);
    json_decref(shares);
    buf_release(&unused);
    return are;
}

enum rgkv_err shares_check_unused(struct cluster *c, const char *name, struct buf *why)
{
    struct top_dir d;
    enum rgkv_err err = shares_check_none(c, name, why);
    if (!err)
        err = registry_stat(c, name, &d, why);
    return err ? err : registry_check_no_owner(c, name, &d, why);
}
