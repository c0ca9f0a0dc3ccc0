/* The store backend that connects directly to the cluster. Permissions are checked for the process's user, as they
 * would be on a mount with the same key file. */
#include <sys/stat.h>
#include <unistd.h>

#include "ctrl/text/text.h"
#include "fuse/cli/keys/store.h"
#include "fuse/host/cluster.h"
#include "fuse/host/stale.h"
#include "fuse/virtual/txn/request.h"
#include "kv/root.h"
#include "loop/clock.h"

struct cluster_store {
    struct store store;
    struct cluster cluster;
    char top[KEY_BYTES_MAX + 1]; /* The directory of the credential, or "". */
    struct txn_caller caller;
    struct buf groups;
};

static struct cluster_store *cluster_of_store(struct store *s) { return CONTAINER_OF(s, cluster_store, store); }

/* Returns the errno for the result of a function of cluster.h. */
static int number_of(const struct cluster_store *c, enum rgkv_err err)
{
    if (err == RGKV_NOT_PERMITTED && c->cluster.client && net_client_trouble(c->cluster.client))
        return EKEYREJECTED;
    return txn_error_number(err == RGKV_UNREACHABLE ? c->cluster.reply.err : err);
}

/* Sends the request. The error of a transaction cites its line in `text`, which is NULL for other requests. */
static int send_request(struct cluster_store *c, struct kv_request q, const struct txn_text *text)
{
    struct buf why = {0};
    q.now_ns = (int64_t)clock_wall_us() * 1000;
    const enum rgkv_err err = cluster_ask_kv(&c->cluster, q, &why);
    const uint32_t line = text ? c->cluster.reply.txn_line : 0;
    buf_clear(&c->store.why);
    if (err && text)
        txn_text_cite(text, line, &c->store.why);
    if (err)
        buf_printf(&c->store.why, "%s", txn_error_sentence(err, line, buf_string(&why)));
    buf_release(&why);
    return number_of(c, err);
}

static int transact_one(struct store *s, struct bytes input)
{
    struct cluster_store *c = cluster_of_store(s);
    struct txn_text text = {0};
    struct buf data = {0};
    buf_clear(&s->why);
    int number = rgkv_err_errno(txn_text_feed(&text, &s->names, &input, &s->why));
    txn_caller_put(&data, &c->caller);
    if (!number && txn_put_lines(buf_bytes(&text.lines), bytes_str(c->top), &data).err)
        number = STORE_FAIL(s, ENAMETOOLONG, "%s", rgkv_err_sentence(RGKV_NAME_TOO_LONG));
    if (!number)
        number = send_request(c, (struct kv_request){.op = KV_TXN, .data = buf_bytes(&data)}, &text);
    txn_text_release(&text);
    buf_release(&data);
    return number;
}

static int transact(struct store *s, const struct buf *texts, unsigned n)
{
    int number = 0;
    for (unsigned i = 0; i < n && !number; i++)
        number = transact_one(s, buf_bytes(&texts[i]));
    return number;
}

static int ask(struct store *s, const struct scan_order *order, struct bytes *ret_reply)
{
    struct cluster_store *c = cluster_of_store(s);
    struct kv_request q = {.op = order->op, .shard = order->shard, .data = order->data};
    struct buf room = {0}, data = {0};
    struct scan_request scan;
    if (c->cluster.view.format < FORMAT_KEYS)
        return STORE_FAIL(s, ENOTSUP, SCAN_NEEDS_UPGRADE);
    if (order->op == KV_SCAN && scan_request_parse(order->data, &scan)) {
        scan.caller = c->caller;
        scan.applies_acls = true;
        scan_request_put(&data, &scan);
        q.data = buf_bytes(&data);
        q.key = txn_key_in(bytes_str(c->top), order->path, &room);
    }
    const int number = send_request(c, q, NULL);
    *ret_reply = buf_bytes(&c->cluster.reply.data);
    buf_release(&room);
    buf_release(&data);
    return number == ETIMEDOUT ? EHOSTDOWN : number;
}

/* Removes an empty directory. The shard checks no modes for this request, so the caller must first check `is_removable`
 * in a scan. */
static int remove_dir(struct store *s, struct bytes key)
{
    struct cluster_store *c = cluster_of_store(s);
    struct buf room = {0};
    const struct kv_request q = {.op = KV_RMDIR, .key = txn_key_in(bytes_str(c->top), key, &room)};
    const int number = send_request(c, q, NULL);
    buf_release(&room);
    return number;
}

/* ---- open, close ---- */

/* Reads the root's mode and owner into c->caller. Until they are set, the root has the mode 755 and belongs to the user
 * of each mount. */
static int read_root(struct cluster_store *c)
{
    struct txn_caller *caller = &c->caller;
    struct kv_root_attrs root;
    const int number = send_request(c, kv_root_request(KV_ROOT_SHARD), NULL);
    struct reader r = reader_of(buf_bytes(&c->cluster.reply.data));
    kv_root_attrs_decode(&r, &root);
    caller->root_mode = root.set & KV_SET_MODE ? root.mode : 0755;
    caller->root_uid = root.set & KV_SET_UID ? root.uid : caller->uid;
    caller->root_gid = root.set & KV_SET_GID ? root.gid : caller->gid;
    return number;
}

static int find_caller(struct cluster_store *c)
{
    gid_t groups[TXN_GROUPS_MAX];
    const int n = geteuid() ? getgroups(TXN_GROUPS_MAX, groups) : 0;
    if (n < 0)
        return STORE_FAIL(&c->store, E2BIG, "the caller is in too many groups");
    for (int i = 0; i < n; i++)
        buf_put_le32(&c->groups, groups[i]);
    c->caller = (struct txn_caller){geteuid(),
                                    getegid(),
                                    umask(0),
                                    .checks_modes = geteuid() != 0,
                                    .mount_depth = txn_path_depth(bytes_str(c->top)),
                                    .groups = buf_bytes(&c->groups)};
    umask(c->caller.umask);
    return c->caller.checks_modes && !c->top[0] ? read_root(c) : 0;
}

static void close_store(struct store *s)
{
    struct cluster_store *c = cluster_of_store(s);
    cluster_close(&c->cluster);
    buf_release(&c->groups);
    buf_release(&s->why);
    mem_free(c);
}

static struct cluster_store *new_store(struct store **ret_s)
{
    struct cluster_store *c = mem_zalloc(sizeof *c);
    c->store = (struct store){transact, ask, remove_dir, close_store, .names = {"/", ".snapshots"}};
    *ret_s = &c->store;
    return c;
}

static int connect_to(struct cluster_store *c, const struct target *t)
{
    struct addr_list controllers = {0};
    addr_list_add_all(&controllers, t->addrs, t->n);
    const enum rgkv_err err = cluster_open(&c->cluster, &controllers, t->key[0] ? t->key : NULL, &c->store.why);
    if (err)
        return err == RGKV_NOT_PERMITTED ? EKEYREJECTED : EHOSTDOWN;
    /* Otherwise each key would seem to be missing. */
    const int number =
        c->top[0] ? send_request(c, (struct kv_request){.op = KV_STAT, .key = bytes_str(c->top)}, NULL) : 0;
    if (number == ENOENT)
        return STORE_FAIL(&c->store, EINVAL,
                          "the credential's directory does not exist, or was replaced: it needs a new credential then");
    return number ? number : find_caller(c);
}

/* Reads the credential's directory from the key file. The file's controllers replace those in `t`, because the
 * credential may belong to another cluster than this machine. A cluster without keys needs no such file, but one that
 * RGKVFS_KEY names must be readable: root might otherwise get all rights from a node on this machine. */
static int read_key_file(struct cluster_store *c, struct target *t)
{
    struct key_text key;
    const bool is_named = key_file_from_variable(t->key);
    char path[KEY_PATH_BYTES];
    key_file_default(path);
    const enum rgkv_err err = key_file_read(t->key[0] ? t->key : path, &key, &c->store.why);
    if (err)
        return err == RGKV_NOT_FOUND && !is_named ? 0 : EINVAL;
    memcpy(c->top, key.path, sizeof c->top);
    t->n = key.n_at ? key.n_at : t->n;
    memcpy(t->addrs, key.at, key.n_at * sizeof *key.at);
    key_text_forget(&key);
    return 0;
}

int store_open_cluster(const char *hosts, struct store **ret_s)
{
    struct cluster_store *c = new_store(ret_s);
    struct target t;
    target_find(&t);
    if (read_key_file(c, &t))
        return EINVAL;
    buf_clear(&c->store.why);
    if (hosts[0] && ctrl_parse_addrs(bytes_str(hosts), t.addrs, MEMBERS_MAX, &t.n, &c->store.why))
        return EINVAL;
    if (!t.n)
        return STORE_FAIL(&c->store, EINVAL, "no controllers are known: write --cluster=HOST,HOST,HOST");
    return connect_to(c, &t);
}

int store_open_stale(const char *data_dir, struct store **ret_s)
{
    struct cluster_store *c = new_store(ret_s);
    struct target t;
    c->store.is_stale = true;
    return stale_start(data_dir, NULL, &t, &c->store.why) ? EINVAL : connect_to(c, &t);
}
