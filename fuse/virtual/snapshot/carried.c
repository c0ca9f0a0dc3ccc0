/* The backup's snapshot shows the attributes of core/call/carried.h. */
#include "fuse/core/call/privacy.h"
#include "fuse/core/call/security_xattr.h"
#include "fuse/core/call/xattr_reply.h"
#include "fuse/host/origin.h"
#include "fuse/virtual/snapshot/internal.h"

struct carried_call {
    struct snap_call head;
    size_t size;
    size_t at;        /* listxattr: the attribute that is being probed. */
    struct buf names; /* listxattr: those that the directory has. */
};

bool snap_carries(const struct snap_node *n)
{
    return snap_is_of_backup(n) && n->attr.type == KV_DIR && n->parent == n->top && snap_is_cluster_root(n->top);
}

static void ask_for_setting(struct carried_call *c, const struct carried *k, call_done *done)
{
    const struct kv_request q = {.op = KV_XATTR_GET,
                                 .key = bytes_str(c->head.node->name),
                                 .ino = c->head.node->attr.ino,
                                 .flags = KV_IF_INO | KV_MUST_EXIST,
                                 .xattr_name = bytes_str(k->stored)};
    snap_send(&c->head, &q, done);
}

/* ---- listxattr ----
 *
 * Only attributes that have a value are listed, because rsync fails if its target cannot store one. */

static void probe(struct carried_call *c);

static void probed(struct call *call, const struct client_effect *e)
{
    struct carried_call *c = (struct carried_call *)call;
    const char *name = carried_at(c->at++)->name;
    if (!e->err)
        buf_put(&c->names, bytes_of(name, strlen(name) + 1));
    if (!e->err || e->err == RGKV_NO_DATA || e->err == RGKV_NOT_FOUND || e->err == RGKV_NOT_DIR)
        probe(c);
    else
        call_reply_err(call, e->err, e->why);
}

/* Lists the origins only for a directory that has a volume's record, because nothing else reads them. */
static void ask_for_record(struct carried_call *c)
{
    struct buf key = {0};
    buf_printf(&key, RECORDS_DIR "/%s", c->head.node->name);
    const struct kv_request q = {.op = KV_STAT,
                                 .fs_snapshot = c->head.node->key.snapshot,
                                 .shard = kv_key_shard(buf_bytes(&key), c->head.call.m->nshards),
                                 .key = buf_bytes(&key)};
    snap_send(&c->head, &q, probed);
    buf_release(&key);
}

static void names_replied(struct call *call, const struct client_effect *e)
{
    struct carried_call *c = (struct carried_call *)call;
    if (snap_failed(&c->head, e))
        return;
    buf_put(&c->names, e->reply->data);
    xattr_reply_names(call, true, privacy_lists_mark(call, &c->head.node->attr), c->size, buf_bytes(&c->names));
}

static void probe(struct carried_call *c)
{
    const struct carried *k = privacy_reads_trusted(&c->head.call) ? carried_at(c->at) : NULL;
    if (!k)
        snap_ask(&c->head, (struct kv_request){.op = KV_XATTR_LIST}, names_replied);
    else if (k->is_origins)
        ask_for_record(c);
    else
        ask_for_setting(c, k, probed);
}

static void release_names(struct call *call) { buf_release(&((struct carried_call *)call)->names); }

void snap_list_carried(fuse_req_t req, fuse_ino_t id, size_t size)
{
    struct carried_call *c = snap_begin(req, id, NULL, "listxattr", sizeof *c);
    if (!c)
        return;
    c->size = size;
    c->head.call.release = release_names;
    probe(c);
}

/* ---- getxattr ---- */

/* A directory that was deleted during the backup has lost its settings. */
static void setting_replied(struct call *call, const struct client_effect *e)
{
    size_t size = ((struct carried_call *)call)->size;
    if (e->err == RGKV_NO_DATA || e->err == RGKV_NOT_FOUND)
        xattr_reply(call, size, bytes_str(CARRIED_NONE));
    else if (e->err)
        call_reply_err(call, e->err, e->why);
    else
        xattr_reply(call, size, e->reply->data);
}

/* A backup stores this reply, so that the restored copy knows which directories it stems from (host/origin.h). The
 * reply therefore begins with this directory's own id. After a restore in place the stored list begins with that id
 * already, and the id is not repeated. */
static void origins_replied(struct call *call, const struct client_effect *e)
{
    struct carried_call *c = (struct carried_call *)call;
    if (e->err != RGKV_NO_DATA && snap_failed(&c->head, e))
        return;
    struct bytes older = e->err ? BYTES_EMPTY : e->reply->data;
    struct buf all = {0};
    buf_printf(&all, ORIGIN_FORMAT, client_view(net_client_engine(call->m->client))->cluster, c->head.node->attr.ino);
    if (bytes_starts(older, buf_bytes(&all)))
        buf_clear(&all);
    buf_put(&all, older);
    xattr_reply(call, c->size, buf_bytes(&all));
    buf_release(&all);
}

void snap_get_carried(fuse_req_t req, fuse_ino_t id, const struct carried *k, size_t size)
{
    struct carried_call *c = snap_begin(req, id, NULL, "getxattr", sizeof *c);
    if (!c)
        return;
    c->size = size;
    if (!snap_carries(c->head.node))
        call_reply_errno(&c->head.call, ENODATA);
    else if (k->is_origins)
        snap_ask(&c->head, (struct kv_request){.op = KV_XATTR_GET, .xattr_name = bytes_str(k->stored)},
                 origins_replied);
    else
        ask_for_setting(c, k, setting_replied);
}
