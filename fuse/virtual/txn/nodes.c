#include "fuse/virtual/txn/nodes.h"

#include "fuse/core/call/fh.h"
#include "fuse/core/inode/tree.h"
#include "fuse/shared/open/siblings.h"
#include "fuse/virtual/txn/commit.h"
#include "fuse/virtual/txn/request.h"
#include "kv/lock/fence.h"

#define CONFIRMATION_US 1000000u

static struct txn_nodes *nodes_of(struct call *call) { return &((struct txn_commit *)call)->nodes; }
static struct txn_path *current(struct call *call) { return &nodes_of(call)->paths[nodes_of(call)->next]; }

struct txn_dentry txn_dentry_at(struct mount *m, struct inode *top, struct bytes path)
{
    struct txn_dentry d = {.node = top};
    for (struct bytes name; (name = bytes_take_word(&path, "/")).len;) {
        memcpy(d.name, name.data, name.len);
        d.name[name.len] = '\0';
        d.dir = d.node;
        d.node = d.dir ? inode_child(&m->inodes, d.dir, d.name) : NULL;
    }
    return d;
}

/* Returns the store's key for a path below the mount's root. Empty: the path has no valid key. */
static struct bytes key_for(const struct call *call, struct bytes path, struct buf *room)
{
    struct key top;
    struct bytes key = tree_key(call->node, &top) ? BYTES_EMPTY : txn_key_in(key_bytes_of(&top), path, room);
    return key.len && !kv_key_check(key) ? key : BYTES_EMPTY;
}

/* ---- a lookup for each path ---- */

static void find_next(struct call *call);

static void take_node(struct call *call, struct inode *n)
{
    current(call)->node = n ? inode_ref(n) : NULL;
    nodes_of(call)->next++;
    find_next(call);
}

static void ask(struct call *call, struct bytes path, call_done *done)
{
    struct buf room = {0};
    struct kv_request q = {.op = KV_STAT, .key = key_for(call, path, &room)};
    if (q.key.len)
        call_ask(call, &q, done);
    else
        take_node(call, NULL); /* The transaction will fail, and name the line. */
    buf_release(&room);
}

/* Ends the search if the store has not answered. Other errors are left to the transaction, which names the line. */
static bool gives_up(struct call *call, const struct client_effect *e)
{
    bool unanswered = e->err && !e->reply && e->err != RGKV_NOT_FOUND && e->err != RGKV_NOT_PERMITTED;
    if (unanswered)
        nodes_of(call)->then(call, e->err, e->why);
    return unanswered;
}

static struct inode *node_in(struct call *call, const struct client_effect *e)
{
    return e->err ? NULL : inode_of_file(&call->m->inodes, e->reply->attr.ino);
}

static void take_child(struct call *call, struct inode *dir)
{
    struct bytes path = current(call)->path, parent = key_parent(path);
    take_node(call, txn_dentry_at(call->m, dir, bytes_from(path, parent.len ? parent.len + 1 : 0)).node);
}

static void parent_replied(struct call *call, const struct client_effect *e)
{
    if (!gives_up(call, e))
        take_child(call, node_in(call, e));
}

/* A file whose creation is still buffered is known only by its directory and its name. */
static void file_replied(struct call *call, const struct client_effect *e)
{
    struct bytes parent = key_parent(current(call)->path);
    if (gives_up(call, e))
        return;
    if (e->err != RGKV_NOT_FOUND)
        take_node(call, node_in(call, e));
    else if (parent.len)
        ask(call, parent, parent_replied);
    else
        take_child(call, call->node);
}

static void find_next(struct call *call)
{
    struct txn_nodes *nodes = nodes_of(call);
    if (nodes->next < nodes->n)
        ask(call, current(call)->path, file_replied);
    else
        nodes->then(call, RGKV_OK, "");
}

/* ---- a lookup for each busy file ---- */

static bool has_lock(const struct call *call, const struct inode *n)
{
    struct kv_request q = {.op = KV_PUT};
    struct fence f;
    if (!n->locks.used)
        return false;
    return locker_fence(call->m->locker, call->stamp, n->ino, &q) || !fence_parse(q.fence, &f) || f.file_token;
}

static void collect_busy_files(struct call *call)
{
    struct txn_nodes *nodes = nodes_of(call);
    enum fh_kind kind;
    for (uint64_t fh = 0; (fh = fh_next(fh, &kind));) {
        const struct handle *h = kind == FH_FILE ? fh_object(fh) : NULL;
        struct inode *n = h && h == h->node->handles && !inode_removed_here(h->node) ? h->node : NULL;
        if (!n || !(handle_unsynced(n, call) || has_lock(call, n)))
            continue;
        ARRAY_RESERVE_ONE(nodes->busy, nodes->n_busy, nodes->busy_cap);
        nodes->busy[nodes->n_busy++] = inode_ref(n);
    }
}

static void take_known_nodes(struct call *call)
{
    struct txn_nodes *nodes = nodes_of(call);
    ARRAY_FOR_EACH(struct txn_path, p, nodes->paths, nodes->n) {
        struct inode *n = txn_dentry_at(call->m, call->node, p->path).node;
        p->node = n ? inode_ref(n) : NULL;
    }
    nodes->then(call, RGKV_OK, "");
}

/* Returns the path of a node below the mount's root, which borrows from `room`. Empty: no known name leads to it. */
static struct bytes known_path(const struct call *call, const struct inode *n, struct key *room)
{
    size_t prefix_len = strlen(inode_name(call->node));
    if (!inode_below(n, call->node) || tree_path(n, room))
        return BYTES_EMPTY;
    struct bytes path = bytes_from(key_bytes_of(room), prefix_len + (prefix_len > 0));
    return txn_dentry_at(call->m, call->node, path).node == n ? path : BYTES_EMPTY;
}

static void confirm_next(struct call *call);

static void confirmation_replied(struct call *call, const struct client_effect *e)
{
    struct txn_nodes *nodes = nodes_of(call);
    const struct kv_attr *a = e->err ? NULL : &e->reply->attr;
    if (e->err == RGKV_CANCELLED)
        nodes->then(call, e->err, e->why);
    else if (a && a->ino == nodes->expected_ino && (a->type == KV_DIR || a->links <= 1))
        confirm_next(call);
    else
        find_next(call);
}

/* Sends a STAT to confirm that the known path of `n` is its only path. False: the request cannot be sent. The timeout
 * is short, because the file may be in a group that the transaction does not need. */
static bool ask_confirmation(struct call *call, const struct inode *n)
{
    const struct client *engine = net_client_engine(call->m->client);
    struct key path_room;
    struct buf room = {0};
    struct bytes path = known_path(call, n, &path_room);
    struct kv_request q = {.op = KV_STAT, .key = path.len ? key_for(call, path, &room) : BYTES_EMPTY};
    bool can_ask =
        q.key.len && client_view(engine) && !locker_group_is_down(call->m->locker, client_key_shard(engine, q.key));
    uint64_t patience_us = call->patience_us;
    nodes_of(call)->expected_ino = n->ino;
    call->patience_us = mount_now_us(call->m) - call->since_us + CONFIRMATION_US;
    if (can_ask)
        call_ask(call, &q, confirmation_replied);
    call->patience_us = patience_us;
    buf_release(&room);
    return can_ask;
}

/* Confirms the paths of the remaining busy files. A file whose creation is still buffered can move only with its
 * directory, so the directory is confirmed instead. */
static void confirm_next(struct call *call)
{
    struct txn_nodes *nodes = nodes_of(call);
    while (nodes->n_confirmed < nodes->n_busy) {
        const struct inode *n = nodes->busy[nodes->n_confirmed++];
        n = n->ino || inode_name_is_stale(n) ? n : inode_parent(n);
        if (n == call->node)
            continue;
        if (!n || !ask_confirmation(call, n))
            find_next(call);
        return;
    }
    take_known_nodes(call);
}

/* ---- the search ---- */

static void add_path(struct txn_nodes *nodes, struct bytes path, bool loses_file)
{
    ARRAY_RESERVE_ONE(nodes->paths, nodes->n, nodes->cap);
    nodes->paths[nodes->n++] = (struct txn_path){.path = path, .loses_file = loses_file};
}

void txn_nodes_find(struct txn_commit *c, call_then *then)
{
    struct bytes rest = buf_bytes(&c->text->lines);
    for (struct txn_line l; txn_next(&rest, &l);) {
        add_path(&c->nodes, l.key, l.verb == TXN_REMOVE);
        if (l.verb == TXN_RENAME)
            add_path(&c->nodes, l.key2, true);
    }
    c->nodes.then = then;
    collect_busy_files((struct call *)c);
    if (c->nodes.n_busy <= c->nodes.n)
        confirm_next((struct call *)c);
    else
        find_next((struct call *)c);
}

void txn_nodes_release(struct txn_nodes *nodes, struct mount *m)
{
    for (unsigned i = 0; i < nodes->n; i++)
        inode_unref(&m->inodes, nodes->paths[i].node);
    for (unsigned i = 0; i < nodes->n_busy; i++)
        inode_unref(&m->inodes, nodes->busy[i]);
    mem_free(nodes->paths);
    mem_free((void *)nodes->busy);
    *nodes = (struct txn_nodes){0};
}
