#include "fuse/core/call/privacy.h"
#include "fuse/core/call/notifier.h"
#include "fuse/shared/open/attr.h"
#include "fuse/virtual/snapshot/internal.h"

#define KEPT_S 86400.0
#define DIRECTORY_NAME_S 1.0 /* The delay until a chmod of a live directory takes effect in its snapshots. */
#define DROPPED "the snapshot was dropped"

static struct snapshots *snapshots_new(void)
{
    struct snapshots *s = mem_zalloc(sizeof(*s));
    snap_nodes_init(&s->nodes);
    for (uint64_t entrance = 0; entrance < SNAP_ENTRANCES; entrance++)
        snap_node_add(&s->nodes, 0, NULL, "", &(struct snap_key){.entrance = entrance})->attr.type = KV_DIR;
    return s;
}

struct snapshots *snapshots_of(struct mount *m)
{
    struct snapshots *s = m->snapshots = m->snapshots ? m->snapshots : snapshots_new();
    const struct inode *root = m->inodes.root;
    if (!inode_is_top(root)) {
        s->nodes.prefix = m->options->prefix;
        s->nodes.dir = root->ino;
        s->nodes.dir_shard = kv_ino_shard(root->ino, m->nshards);
    }
    return s;
}

void snap_become_root(struct mount *m, uint64_t snapshot, const char *name, const struct kv_attr *a)
{
    struct snap_nodes *t = &snapshots_of(m)->nodes;
    const struct snap_key key = {.entrance = SNAP_IN_ROOT, .snapshot = snapshot, .dir = t->dir};
    struct snap_node *top = snap_node_add(t, 0, snap_node_by_id(t, SNAP_ID_MIN + SNAP_IN_ROOT), name, &key);
    ASSERT(top->id == SNAP_ID_MOUNTED);
    top->reach = TOP_BY_PATH;
    top->attr = *a;
    top->lookups = 1; /* The kernel never forgets its root. */
}

void snapshots_free(struct mount *m)
{
    struct snapshots *s = m->snapshots;
    if (!s)
        return;
    snap_nodes_release(&s->nodes);
    buf_release(&s->list);
    buf_release(&s->manifest.text);
    mem_free(s);
}

/* ---- calls ---- */

struct snap_nodes *snap_nodes_of(const struct snap_call *c) { return &snapshots_of(c->call.m)->nodes; }

struct snap_node *snap_node_of(fuse_req_t req, fuse_ino_t id)
{
    struct snap_node *n = snap_node_by_id(&snapshots_of(fuse_req_userdata(req))->nodes, id);
    if (!n)
        fuse_reply_err(req, ESTALE);
    return n;
}

static void note_path(struct snap_call *c, uint64_t entrance)
{
    struct buf path = {0};
    buf_printf(&path, "%s", entrance == SNAP_IN_ROOT ? c->call.m->options->snapdir : CONTROL_DIR "/" SNAP_CTRL_NAME);
    snap_print_path(c->node, &path);
    if (c->name[0])
        buf_printf(&path, "/%s", c->name);
    call_path(&c->call, buf_bytes(&path));
    buf_release(&path);
}

void *snap_begin(fuse_req_t req, fuse_ino_t id, const char *name, const char *op, size_t bytes)
{
    struct snap_node *n = snap_node_of(req, id);
    if (!n)
        return NULL;
    if (name && strlen(name) > KEY_COMPONENT_BYTES_MAX) {
        fuse_reply_err(req, ENAMETOOLONG);
        return NULL;
    }
    struct snap_call *c = call_begin(fuse_req_userdata(req), req, op, bytes);
    c->node = n;
    if (name)
        memcpy(c->name, name, strlen(name) + 1);
    note_path(c, n->key.entrance);
    if (!n->top || (!n->top->dropped && n->key.dir == snap_nodes_of(c)->dir))
        return c;
    call_reply_err(&c->call, RGKV_STALE, n->top->dropped ? DROPPED : "the mount's directory was replaced");
    return NULL;
}

/* No lock protects a snapshot, so the request needs no fence. */
void snap_send(struct snap_call *c, const struct kv_request *q, call_done *done)
{
    call_ask_any(&c->call, &(struct client_request){.kind = CLIENT_KV, .kv = q}, done);
}

void snap_ask(struct snap_call *c, struct kv_request q, call_done *done)
{
    struct buf room = {0};
    snap_address(snap_nodes_of(c), c->node, c->name[0] ? c->name : NULL, &room, &q);
    if (c->name[0] && snap_is_cluster_root(c->node))
        q.shard = kv_key_shard(q.key, c->call.m->nshards);
    snap_send(c, &q, done);
    buf_release(&room);
}

void snap_note_dropped(struct mount *m, uint64_t snapshot)
{
    const struct snap_nodes *t = &snapshots_of(m)->nodes;
    for (uint64_t entrance = 0; entrance < SNAP_ENTRANCES; entrance++) {
        struct snap_node *top = snap_node_by_key(t, &(struct snap_key){entrance, snapshot, .dir = t->dir});
        if (top)
            top->dropped = true;
    }
}

bool snap_failed(struct snap_call *c, const struct client_effect *e)
{
    if (e->err == RGKV_STALE)
        snap_note_dropped(c->call.m, c->node->key.snapshot);
    if (e->err)
        call_reply_err(&c->call, e->err, e->err == RGKV_STALE ? DROPPED : e->why);
    return e->err;
}

/* ---- replies ---- */

/* Whoever administers the cluster may take snapshots. */
static struct kv_attr entrance_attr(const struct mount *m)
{
    return (struct kv_attr){.type = KV_DIR,
                            .mode = 0755,
                            .uid = m->uid,
                            .gid = m->gid,
                            .atime_ns = m->started_ns,
                            .mtime_ns = mount_wall_ns(), /* Programs that cache listings by it must list again. */
                            .ctime_ns = mount_wall_ns()};
}

void snap_stat(const struct mount *m, const struct snap_node *n, struct stat *ret_st)
{
    struct kv_attr a = snap_is_entrance(n) ? entrance_attr(m) : n->attr;
    if (snap_shows_lists(m, n))
        a.mode = security_mode(a.mode, a.security);
    attr_stat_as(m, &a, snap_node_st_ino(n), ret_st);
}

double snap_timeout_s(const struct snap_node *n) { return snap_is_entrance(n) ? 0 : KEPT_S; }

static bool is_inner_directory(const struct snap_node *n) { return n->top && n != n->top && n->attr.type == KV_DIR; }

void snap_expire_directory_names(struct mount *m)
{
    struct notifier *notifier = m->notifier;
    if (!m->snapshots || !notifier)
        return;
    for (const struct snap_node *n = m->snapshots->nodes.by_id; n; n = n->by_id.next) {
        if (is_inner_directory(n))
            notifier_drop_name(notifier, n->parent->id, n->name);
    }
    notifier_send(notifier, NULL, NULL);
}

/* The store may get a file of the entrance's name, and a snapshot's name may be dropped or used again. */
static double name_timeout_s(const struct mount *m, const struct snap_node *n)
{
    if (privacy_guards(m, &n->attr))
        return 0;
    if (is_inner_directory(n))
        return DIRECTORY_NAME_S;
    return n == n->top || (snap_is_entrance(n) && n->key.entrance == SNAP_IN_ROOT) ? 0 : KEPT_S;
}

static void reply_entry(struct call *c, struct snap_node *n, double name_s)
{
    struct fuse_entry_param e = {.ino = n->id,
                                 .generation = c->m->generation,
                                 .attr_timeout = snap_timeout_s(n),
                                 .entry_timeout = name_s};
    snap_stat(c->m, n, &e.attr);
    n->lookups++;
    if (fuse_reply_entry(c->req, &e) == -ENOENT) /* The caller is gone, and the kernel counts no lookup. */
        snap_node_forget(&c->m->snapshots->nodes, n, 1);
    call_end(c);
}

void snap_reply_entry(struct call *c, struct snap_node *n) { reply_entry(c, n, name_timeout_s(c->m, n)); }
void snap_reply_uncached_entry(struct call *c, struct snap_node *n) { reply_entry(c, n, 0); }
