/* The directory of the snapshots. The controller has their names, so each lookup and listing is a read there.
 * A mount of a top-level directory also has that directory's own snapshots, which hide the cluster's of their names. */
#include "ctrl/snapshot/list.h"
#include "fuse/core/call/root.h"
#include "fuse/virtual/control/container.h"
#include "fuse/virtual/snapshot/internal.h"

#define NS_PER_S 1000000000

struct entrance_call {
    struct snap_call head;
    struct fs_snapshot snapshot; /* The one of the name; its id is 0 until that is known. */
    enum snap_top reach;         /* How the request in flight looks for the top. */
    call_done *listed;           /* Gets the controller's list. */
    size_t size;                 /* readdir */
    off_t off;
};

void snap_lookup_in_root(struct call *c, const char *name)
{
    if (strcmp(name, c->m->options->snapdir) != 0)
        call_reply_errno(c, ENOENT);
    else
        snap_reply_entrance(c, SNAP_IN_ROOT);
}

void snap_reply_entrance(struct call *c, enum snap_entrance entrance)
{
    snap_reply_entry(c, snap_node_by_id(&snapshots_of(c->m)->nodes, SNAP_ID_MIN + entrance));
}

/* ---- the controller's list ---- */

static bool may_have_own(struct mount *m)
{
    const struct snap_nodes *t = &snapshots_of(m)->nodes;
    return t->dir && !strchr(t->prefix, '/');
}

static void list_read(struct call *call, enum ctrl_read what, uint64_t number, call_done *done)
{
    call_ask_any(call, &(struct client_request){.kind = CLIENT_READ, .read = what, .number = number}, done);
}

/* A credential whose directory is gone may read only the cluster's list. */
static void own_listed(struct call *call, const struct client_effect *e)
{
    struct entrance_call *c = (struct entrance_call *)call;
    if (e->err == RGKV_NOT_PERMITTED)
        list_read(call, CTRL_READ_SNAPSHOTS, 0, c->listed);
    else
        c->listed(call, e);
}

/* The snapshot with this id is enough. 0: all are needed. */
static void list_request(struct entrance_call *c, uint64_t id, call_done *done)
{
    c->listed = done;
    if (may_have_own(c->head.call.m))
        list_read(&c->head.call, CTRL_READ_ALL_SNAPSHOTS, snap_nodes_of(&c->head)->dir, own_listed);
    else
        list_read(&c->head.call, CTRL_READ_SNAPSHOTS, id, done);
}

static bool list_find(struct bytes list, const char *name, struct fs_snapshot *ret_s)
{
    struct reader r = reader_of(list);
    bool found = false;
    for (struct fs_snapshot_entry e; fs_snapshot_list_next(&r, &e);)
        if (!strcmp(e.snapshot.name, name) && (!found || e.snapshot.scope.ino)) {
            *ret_s = e.snapshot;
            found = true;
        }
    return found;
}

/* The mount's directory may have been replaced, and the kernel does not always ask for the root on its way here. */
static void refresh_directory(struct entrance_call *c, void (*then)(struct call *call))
{
    if (snap_nodes_of(&c->head)->dir)
        root_refresh(&c->head.call, then);
    else
        then(&c->head.call);
}

static void list_remember(struct mount *m, struct bytes list) { buf_set(&m->snapshots->list, list); }

/* ---- the top of a snapshot ---- */

static struct snap_key top_key(const struct entrance_call *c)
{
    return (struct snap_key){.entrance = c->head.node->key.entrance,
                             .snapshot = c->snapshot.id,
                             .dir = snap_nodes_of(&c->head)->dir};
}

static void top_reply(struct entrance_call *c, enum snap_top reach, const struct kv_attr *a)
{
    const struct snap_key key = top_key(c);
    struct snap_node *n = snap_node_by_key(snap_nodes_of(&c->head), &key);
    if (!n) {
        n = snap_node_add(snap_nodes_of(&c->head), 0, c->head.node, c->head.name, &key);
        n->reach = reach;
        n->attr = *a;
    }
    snap_reply_entry(&c->head.call, n);
}

/* The times tell when the snapshot was taken. */
static struct kv_attr made_up_dir(const struct entrance_call *c, uint32_t mode, uint32_t uid, uint32_t gid)
{
    int64_t ns = (int64_t)(c->snapshot.time_s * NS_PER_S);
    return (struct kv_attr){
        .type = KV_DIR, .mode = mode, .uid = uid, .gid = gid, .atime_ns = ns, .mtime_ns = ns, .ctime_ns = ns};
}

/* True: the call is answered. A snapshot that was dropped since the controller's reply does not exist. */
static bool top_failed(struct entrance_call *c, const struct client_effect *e)
{
    if (e->err)
        call_reply_err(&c->head.call, e->err == RGKV_STALE ? RGKV_NOT_FOUND : e->err, e->why);
    return e->err;
}

static void cluster_root_found(struct call *call, const struct client_effect *e)
{
    struct entrance_call *c = (struct entrance_call *)call;
    struct kv_root_attrs stored;
    if (top_failed(c, e))
        return;
    struct reader data = reader_of(e->reply->data);
    kv_root_attrs_decode(&data, &stored);
    struct kv_attr a = made_up_dir(c, stored.set & KV_SET_MODE ? stored.mode : 0755,
                                   stored.set & KV_SET_UID ? stored.uid : call->m->uid,
                                   stored.set & KV_SET_GID ? stored.gid : call->m->gid);
    if (data.ok)
        top_reply(c, TOP_CLUSTER, &a);
    else
        call_reply_err(call, RGKV_PROTOCOL, "the attributes of the root are malformed");
}

static void top_request(struct entrance_call *c, enum snap_top reach);

/* An earlier directory of the same path may have been somebody else's, so only the mount's own one counts. */
static void directory_found(struct call *call, const struct client_effect *e)
{
    struct entrance_call *c = (struct entrance_call *)call;
    bool missing = e->err == RGKV_NOT_FOUND || e->err == RGKV_NOT_DIR;
    if (!missing && top_failed(c, e))
        return;
    if (!missing && e->reply->attr.ino == snap_nodes_of(&c->head)->dir) {
        top_reply(c, c->reach, &e->reply->attr);
    } else if (c->reach == TOP_BY_PATH) {
        top_request(c, TOP_BY_NUMBER);
    } else {
        /* An empty directory would pass for a complete backup. */
        call_refuse_errno(call, ENOENT, "the mount's directory cannot be found in this snapshot");
    }
}

static void top_request(struct entrance_call *c, enum snap_top reach)
{
    struct kv_request q = {.op = KV_STAT};
    struct buf room = {0};
    c->reach = reach;
    snap_address_top(snap_nodes_of(&c->head), c->snapshot.id, reach, &room, &q);
    snap_send(&c->head, &q, reach == TOP_CLUSTER ? cluster_root_found : directory_found);
    buf_release(&room);
}

static void top_find(struct entrance_call *c)
{
    const struct snap_nodes *t = snap_nodes_of(&c->head);
    const struct snap_key key = top_key(c);
    struct snap_node *n = snap_node_by_key(t, &key);
    if (n)
        snap_reply_entry(&c->head.call, n);
    else
        top_request(c, t->dir ? TOP_BY_PATH : TOP_CLUSTER);
}

/* ---- lookup ---- */

static void lookup_listed(struct call *call, const struct client_effect *e)
{
    struct entrance_call *c = (struct entrance_call *)call;
    if (e->err) {
        call_reply_err(call, e->err, e->why);
        return;
    }
    list_remember(call->m, e->text);
    if (list_find(e->text, c->head.name, &c->snapshot))
        top_find(c);
    else
        call_reply_errno(call, ENOENT);
}

/* The name may be another snapshot's by now. */
static void lookup_confirmed(struct call *call, const struct client_effect *e)
{
    struct entrance_call *c = (struct entrance_call *)call;
    if (e->err) {
        call_reply_err(call, e->err, e->why);
    } else if (list_find(e->text, c->head.name, &c->snapshot)) {
        top_find(c);
    } else {
        snap_note_dropped(call->m, c->snapshot.id);
        list_request(c, 0, lookup_listed);
    }
}

/* Every path into a snapshot comes here, so a known name costs one entry and not the whole list. */
static void lookup_request(struct call *call)
{
    struct entrance_call *c = (struct entrance_call *)call;
    if (!may_have_own(call->m) && list_find(buf_bytes(&call->m->snapshots->list), c->head.name, &c->snapshot))
        list_request(c, c->snapshot.id, lookup_confirmed);
    else
        list_request(c, 0, lookup_listed);
}

void entrance_lookup(fuse_req_t req, fuse_ino_t id, const char *name)
{
    struct entrance_call *c = snap_begin(req, id, name, "lookup", sizeof(*c));
    if (!c)
        return;
    if (!snap_admits(&c->head.call, name))
        call_reply_errno(&c->head.call, EACCES);
    else
        refresh_directory(c, lookup_request);
}

/* ---- readdir ---- */

static bool list_has_own(struct bytes list)
{
    struct reader r = reader_of(list);
    for (struct fs_snapshot_entry e; fs_snapshot_list_next(&r, &e);)
        if (e.snapshot.scope.ino)
            return true;
    return false;
}

/* Offsets come from the ids, so they stay valid when snapshots are dropped. */
static void readdir_listed(struct call *call, const struct client_effect *e)
{
    struct entrance_call *c = (struct entrance_call *)call;
    struct snap_listing *l = &c->head.node->listing;
    if (e->err) {
        call_reply_err(call, e->err, e->why);
        return;
    }
    list_remember(call->m, e->text);
    snap_listing_release(l);
    struct reader r = reader_of(e->text);
    struct fs_snapshot shown;
    bool has_own = list_has_own(e->text);
    for (struct fs_snapshot_entry s; fs_snapshot_list_next(&r, &s);) {
        if (!s.snapshot.scope.ino && has_own && list_find(e->text, s.snapshot.name, &shown) && shown.scope.ino)
            continue;
        snap_listing_add(l, bytes_str(s.snapshot.name),
                         (struct snap_entry){.offset = DIR_OFFSET_START + s.snapshot.id,
                                             .st_ino = snap_st_ino(s.snapshot.id, &(struct kv_attr){.type = KV_DIR}),
                                             .mode = S_IFDIR});
    }
    l->complete = r.ok;
    if (r.ok)
        snap_listing_reply(&c->head, c->size, c->off);
    else
        call_reply_err(call, RGKV_PROTOCOL, "the list of snapshots is malformed");
}

void entrance_readdir(fuse_req_t req, fuse_ino_t id, size_t size, off_t off)
{
    struct entrance_call *c = snap_begin(req, id, NULL, "readdir", sizeof(*c));
    if (!c)
        return;
    c->size = size;
    c->off = off;
    if (off && c->head.node->listing.complete)
        snap_listing_reply(&c->head, size, off);
    else
        list_request(c, 0, readdir_listed);
}

/* ---- taking and dropping ---- */

/* An errno cannot say what is wrong with a name, so the sentence goes into the error log. */
static void reply_refusal(struct call *call, enum rgkv_err err, const char *why)
{
    if (err == RGKV_INVALID || err == RGKV_NAME_TOO_LONG)
        call_record(call, rgkv_err_errno(err), why);
    call_reply_err(call, err, why);
}

static void command_send(fuse_req_t req, fuse_ino_t id, const char *name, enum ctrl_op op, call_done *done)
{
    struct entrance_call *c = snap_begin(req, id, name, op == CTRL_SNAPSHOT_TAKE ? "mkdir" : "rmdir", sizeof(*c));
    struct ctrl_command command = {.op = op};
    if (!c)
        return;
    struct call *call = &c->head.call;
    if (call->m->options->control != CONTROL_RW) {
        call_refuse_errno(call, EROFS, "this mount may not take or drop snapshots, because of its option ctrl=");
        return;
    }
    if (container_confines(req)) {
        call_refuse_errno(call, EPERM, CONTAINER_REFUSAL);
        return;
    }
    list_find(buf_bytes(&call->m->snapshots->list), name, &c->snapshot); /* The kernel has just looked it up. */
    if (op == CTRL_SNAPSHOT_DROP && c->snapshot.scope.ino) {
        call_refuse_errno(call, EPERM, "this snapshot is the volume's own: rgkvfs volume remove VOLUME@NAME drops it");
        return;
    }
    memcpy(command.snapshot.name, name, strlen(name) + 1);
    call_ask_any(call, &(struct client_request){.kind = CLIENT_ADMIN, .admin = &command}, done);
}

static void taken(struct call *call, const struct client_effect *e)
{
    if (e->err)
        reply_refusal(call, e->err, e->why);
    else
        list_request((struct entrance_call *)call, 0, lookup_listed);
}

static void dropped(struct call *call, const struct client_effect *e)
{
    if (!e->err)
        snap_note_dropped(call->m, ((struct entrance_call *)call)->snapshot.id);
    reply_refusal(call, e->err, e->why);
}

void entrance_mkdir(fuse_req_t req, fuse_ino_t id, const char *name)
{
    command_send(req, id, name, CTRL_SNAPSHOT_TAKE, taken);
}

void entrance_rmdir(fuse_req_t req, fuse_ino_t id, const char *name)
{
    command_send(req, id, name, CTRL_SNAPSHOT_DROP, dropped);
}
