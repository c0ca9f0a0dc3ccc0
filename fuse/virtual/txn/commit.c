#include "fuse/virtual/txn/commit.h"

#include "fuse/core/call/caller_view.h"
#include "fuse/core/call/owned.h"
#include "fuse/core/call/root.h"
#include "fuse/shared/kernel/outdated.h"
#include "fuse/shared/open/siblings.h"
#include "fuse/shared/owner/driver.h"
#include "fuse/virtual/txn/request.h"
#include "kv/lifetime.h"
#include "kv/lock/fence.h"

static struct call *call_of(struct txn_commit *c) { return &c->victims.call; }
static struct bytes lines_of(const struct txn_commit *c) { return buf_bytes(&c->text->lines); }

/* ---- the end ---- */

static void finish(struct txn_commit *c, int number, const char *why)
{
    txn_commit_release(c);
    c->then(c, number, why);
}

static void fail_with(struct txn_commit *c, int number, uint32_t line, const char *sentence)
{
    struct buf why = {0};
    txn_text_cite(c->text, line, &why);
    buf_printf(&why, "%s", sentence);
    finish(c, number, buf_string(&why));
    buf_release(&why);
}

/* `why` may be NULL. After EINTR a program would repeat its write, but the descriptor keeps its error. */
static void fail(struct txn_commit *c, enum rgkv_err err, uint32_t line, const char *why)
{
    if (err == RGKV_CANCELLED && call_of(c)->given_up)
        why = "a call before this one timed out, and the cluster still does not answer; nothing was applied";
    fail_with(c, txn_error_number(err), line, txn_error_sentence(err, line, why));
}

/* ---- after the commit ---- */

static void kernel_has_forgotten(struct call *call, enum rgkv_err err, const char *why)
{
    if (err)
        call_record(call, 0, why);
    finish((struct txn_commit *)call, 0, "");
}

static void await_kernel(struct call *call) { outdated_send(call, kernel_has_forgotten); }

static void forget_entry(struct txn_commit *c, struct bytes path, enum txn_verb verb)
{
    struct mount *m = call_of(c)->m;
    struct txn_dentry d = txn_dentry_at(m, m->inodes.root, path);
    bool may_change_name = verb != TXN_SET_XATTR && (!d.node || (verb != TXN_PUT && verb != TXN_APPEND));
    if (!d.dir)
        return;
    if (may_change_name && inode_is_top(d.dir))
        root_names_changed(m->root, c->now_ns);
    outdated_entry(m, d.dir, d.name);
}

/* The same as after rename(2) and unlink(2), so that open files are found under their new names. */
static void update_names(struct mount *m, const struct txn_line *l)
{
    struct txn_dentry from = txn_dentry_at(m, m->inodes.root, l->key), to = {0};
    if (l->verb == TXN_RENAME)
        to = txn_dentry_at(m, m->inodes.root, l->key2);
    if (!from.node || from.node->type == KV_DIR || from.node == to.node)
        return;
    inode_ref(from.node);
    inode_ref(from.dir);
    if (to.dir)
        inode_name_add(&m->inodes, from.node, to.dir, to.name);
    inode_name_remove(&m->inodes, from.dir, from.name);
    inode_unref(&m->inodes, from.dir);
    inode_unref(&m->inodes, from.node);
}

/* The leader has recalled the read leases. These are the caches that have none. */
static void forget_changed(struct txn_commit *c)
{
    struct bytes rest = lines_of(c);
    for (struct txn_line l; txn_next(&rest, &l);) {
        if (txn_verb_changes(l.verb))
            forget_entry(c, l.key, l.verb);
        if (l.verb == TXN_RENAME)
            forget_entry(c, l.key2, l.verb);
        if (l.verb == TXN_RENAME || l.verb == TXN_REMOVE)
            update_names(call_of(c)->m, &l);
    }
}

static void owner_is_known(struct call *call, enum rgkv_err err, const char *why)
{
    struct txn_commit *c = (struct txn_commit *)call;
    fail(c, err, c->refused_line, why);
}

/* Returns false if the owner cannot be looked up. */
static bool explain_owned(struct txn_commit *c, uint32_t line)
{
    struct bytes rest = lines_of(c);
    struct txn_line l = {0};
    struct key top;
    while (txn_next(&rest, &l) && l.number != line)
        continue;
    if (l.number != line || tree_key(call_of(c)->node, &top))
        return false;
    struct buf room = {0}, room2 = {0};
    struct bytes key2 = l.verb == TXN_RENAME ? txn_key_in(key_bytes_of(&top), l.key2, &room2) : BYTES_EMPTY;
    c->refused_line = line;
    owned_explain(call_of(c), txn_key_in(key_bytes_of(&top), l.key, &room), key2, owner_is_known);
    buf_release(&room);
    buf_release(&room2);
    return true;
}

static void refused(struct txn_commit *c, const struct client_effect *e)
{
    const char *why = e->why;
    uint32_t line = e->reply ? txn_result_of(e->reply).line : txn_refusal_take_line(&why);
    if (e->err != RGKV_OWNED || !explain_owned(c, line))
        fail(c, e->err, line, why);
}

static void replied(struct call *call, const struct client_effect *e)
{
    struct txn_commit *c = (struct txn_commit *)call;
    if (e->err) {
        refused(c, e);
        return;
    }
    forget_changed(c);
    victims_keep(&c->victims, await_kernel);
}

/* ---- before it ---- */

/* The fence of the request covers directories. A locked file may have left its own, so its line gets a token. */
static enum rgkv_err fence_line(struct call *call, const struct inode *n, struct txn_line *l)
{
    struct kv_request q = {.op = txn_verb_changes(l->verb) ? KV_PUT : KV_GET};
    struct fence f;
    if (locker_fence(call->m->locker, call->stamp, n ? n->ino : 0, &q))
        return RGKV_FENCED;
    if ((txn_verb_changes(l->verb) || l->verb == TXN_IF_VALUE) && fence_parse(q.fence, &f))
        l->file_token = f.file_token;
    return RGKV_OK;
}

static struct txn_result fence_lines(struct txn_commit *c, struct buf *out)
{
    struct bytes rest = lines_of(c);
    const struct txn_path *p = c->nodes.paths;
    for (struct txn_line l; txn_next(&rest, &l); p += l.verb == TXN_RENAME ? 2 : 1) {
        if (fence_line(call_of(c), p->node, &l))
            return (struct txn_result){.err = RGKV_FENCED, .line = l.number};
        txn_line_put(out, &l);
    }
    return (struct txn_result){0};
}

static void arm_owner_if_needed(struct txn_commit *c)
{
    struct bytes rest = lines_of(c);
    for (struct txn_line l; txn_next(&rest, &l);)
        if (l.verb == TXN_SET_XATTR && lifetime_is_owner_xattr(l.xattr_name))
            owner_driver_arm(call_of(c)->m);
}

static void send_request(struct call *call)
{
    struct txn_commit *c = (struct txn_commit *)call;
    struct buf lines = {0}, data = {0};
    struct txn_result result = fence_lines(c, &lines);
    if (!result.err)
        result = txn_request_data(call->m, buf_bytes(&lines), c->caller, &data);
    buf_release(&lines);
    c->now_ns = mount_wall_ns();
    arm_owner_if_needed(c);
    if (result.err)
        fail(c, result.err, result.line, NULL);
    else
        call_ask(call, &(struct kv_request){.op = KV_TXN, .data = buf_bytes(&data), .now_ns = c->now_ns}, replied);
    buf_release(&data);
}

static void drain_victims(struct txn_commit *c)
{
    for (unsigned i = 0; i < c->nodes.n; i++)
        if (c->nodes.paths[i].loses_file)
            victims_add(&c->victims, c->nodes.paths[i].node);
    victims_drain(&c->victims, send_request);
}

static struct handle *unsynced_handle(struct txn_commit *c)
{
    struct handle *h = NULL;
    for (unsigned i = 0; !h && i < c->nodes.n; i++)
        if (c->nodes.paths[i].node)
            h = handle_unsynced(c->nodes.paths[i].node, call_of(c));
    return h;
}

/* The transaction comes after the writes that its caller can see. If those fail, it must not move or test the old
 * contents instead. */
static void store_buffered_writes(struct call *call, enum rgkv_err err, const char *why)
{
    struct txn_commit *c = (struct txn_commit *)call;
    struct handle *h = err ? NULL : unsynced_handle(c);
    if (err == RGKV_CANCELLED)
        fail(c, err, 0, NULL);
    else if (err)
        fail_with(c, EIO, 0, "an earlier write to one of the files has failed; nothing was applied");
    else if (h)
        commit_await(h, call, store_buffered_writes);
    else
        drain_victims(c);
}

static void nodes_are_known(struct call *call, enum rgkv_err err, const char *why)
{
    struct buf sentence = {0};
    if (!err) {
        store_buffered_writes(call, RGKV_OK, "");
        return;
    }
    buf_printf(&sentence, "%s; nothing was applied", why);
    fail((struct txn_commit *)call, err, 0, buf_string(&sentence));
    buf_release(&sentence);
}

static void root_is_known(struct call *call) { txn_nodes_find((struct txn_commit *)call, nodes_are_known); }

/* The least access that the view gives to `path` and, if the line changes the name, to its directory. */
static enum view_access access_to(const struct mount_view *view, struct bytes path, enum txn_verb verb)
{
    const uint8_t *slash = memrchr(path.data, '/', path.len);
    struct bytes dir = bytes_first(path, slash ? (size_t)(slash - path.data) : 0);
    bool changes_name = verb == TXN_REMOVE || verb == TXN_RENAME || verb == TXN_MKDIR;
    return MIN(mount_view_access(view, path), changes_name ? mount_view_access(view, dir) : VIEW_WRITABLE);
}

/* True: the view forbids a line, and the transaction has ended. */
static bool view_refuses(struct txn_commit *c, const struct mount_view *view)
{
    struct bytes rest = lines_of(c);
    for (struct txn_line l; txn_next(&rest, &l);) {
        enum view_access access = access_to(view, l.key, l.verb);
        if (l.verb == TXN_RENAME)
            access = MIN(access, access_to(view, l.key2, l.verb));
        if (access == VIEW_WRITABLE || (access == VIEW_READ_ONLY && !txn_verb_changes(l.verb)))
            continue;
        if (access == VIEW_HIDDEN)
            fail_with(c, EACCES, l.number, "another mount hides this path from the writer");
        else
            fail_with(c, EROFS, l.number, "the writer sees this path on a read-only mount");
        return true;
    }
    return false;
}

/* Checks the paths against the writer's mounts. Each commit reads them again, because renames move mount points. */
static void check_view(struct call *call, enum rgkv_err err, const char *why)
{
    struct txn_commit *c = (struct txn_commit *)call;
    struct mount_view view = {0};
    if (err) {
        fail(c, err, 0, NULL);
        return;
    }
    err = caller_view_read(call, TXN_FILE_PATH, check_view, &view, &why);
    if (err && err != RGKV_PENDING)
        fail_with(c, EACCES, 0, why);
    bool admitted = !err && !view_refuses(c, &view);
    mount_view_release(&view);
    if (admitted && txn_checks_modes(call->m, c->caller) && inode_is_top(call->node))
        root_refresh(call, root_is_known);
    else if (admitted)
        root_is_known(call);
}

/* `mount/inflight` and the signal handling find the call's group by its path. */
static void note_first_path(struct txn_commit *c)
{
    struct bytes rest = lines_of(c);
    struct txn_line first = {0};
    struct buf path = {0};
    const char *prefix = inode_name(call_of(c)->m->inodes.root);
    (void)txn_next(&rest, &first);
    buf_printf(&path, "%s%s", prefix, *prefix ? "/" : "");
    buf_put(&path, first.key);
    call_path(call_of(c), buf_bytes(&path));
    buf_release(&path);
}

static bool has_shard(struct call *call, uint32_t shard)
{
    const struct client *engine = net_client_engine(call->m->client);
    struct bytes rest = lines_of((struct txn_commit *)call);
    struct buf room = {0};
    struct key top;
    bool found = tree_key(call->node, &top) || !client_view(engine);
    for (struct txn_line l; !found && txn_next(&rest, &l);) {
        struct bytes key = txn_key_in(key_bytes_of(&top), l.key, &room);
        found = !key.len || client_key_shard(engine, key) == shard;
    }
    buf_release(&room);
    return found;
}

void txn_commit(struct txn_commit *c, const struct txn_text *text, const struct identity *caller, txn_commit_then *then)
{
    struct call *call = call_of(c);
    bool checks_modes = txn_checks_modes(call->m, caller);
    c->text = text;
    c->caller = caller;
    c->then = then;
    call->changes = call->renames = true;
    call->has_shard = has_shard;
    call->since_us = mount_now_us(call->m);
    note_first_path(c);
    if (call->m->stopping) /* A write may have further transactions. */
        fail(c, RGKV_STOPPED, 0, NULL);
    else if (checks_modes && caller->groups.len > TXN_GROUPS_MAX * sizeof(uint32_t))
        fail_with(c, E2BIG, 0, "the caller is in too many groups");
    else
        check_view(call, RGKV_OK, NULL);
}

void txn_commit_release(struct txn_commit *c)
{
    victims_release(&c->victims);
    txn_nodes_release(&c->nodes, call_of(c)->m);
}
