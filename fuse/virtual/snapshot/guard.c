/* A snapshot gives a caller no more than its ordinary calls would. The kernel checks the recorded rights, and this file
 * checks the rest:
 *
 *     the caller's mounts do not hide the path ──▶ the live file is found ──▶ it grants the right ──▶ `then`
 *
 * The *live file* is the file with the same inode number, or else its *successor*, which has its name now. A successor
 * does not restrict the owner of the recorded file, who must be able to get a deleted file back. */
#include <linux/capability.h>
#include <unistd.h>

#include "fuse/core/call/caller_view.h"
#include "fuse/core/call/privacy.h"
#include "fuse/virtual/snapshot/internal.h"
#include "fuse/virtual/snapshot/live_rights.h"
#include "kv/rights.h"

static struct snap_call *snap_call_of(struct call *call) { return (struct snap_call *)call; }
static bool is_lookup(const struct snap_call *c) { return c->name[0]; }
static bool is_successor(const struct snap_guard *g) { return g->live.ino != g->recorded.ino; }

static bool overrides_modes(const struct identity *user)
{
    return identity_can(user, CAP_DAC_READ_SEARCH) || identity_can(user, CAP_DAC_OVERRIDE);
}

/* ---- the live file's rights ---- */

static void find_live(struct snap_call *c);

/* Continues the call after a file has passed. On a mount with `snapshot=`, first checks the snapshot's top directory,
 * too, because that is the mount's root, for which the kernel sends no lookup. */
static void admit(struct snap_call *c)
{
    struct snap_guard *g = &c->guard;
    const struct snap_node *top = c->node->top;
    if (!c->call.m->options->snapshot[0] || g->recorded.ino == top->attr.ino) {
        g->then(c);
        return;
    }
    g->recorded = top->attr;
    g->wanted = X_OK;
    find_live(c);
}

static bool live_admits(struct snap_call *c, struct bytes list)
{
    const struct snap_guard *g = &c->guard;
    struct identity user = privacy_caller(&c->call);
    bool is_barred = is_lookup(c) && privacy_guards(c->call.m, &g->live) && !privacy_admits(&user);
    bool has_right = !live_rights_may_be_narrower(&g->recorded, &g->live, g->wanted) || overrides_modes(&user) ||
                     live_rights_admit(&g->live, list, &user, g->wanted);
    bool admits = (has_right && !is_barred) || (is_successor(g) && user.uid == g->recorded.uid);
    identity_release(&user);
    return admits;
}

static void list_found(struct call *call, const struct client_effect *e)
{
    if (e->err && e->err != RGKV_NO_DATA && e->err != RGKV_NOT_FOUND)
        call_reply_err(call, e->err, e->why);
    else if (live_admits(snap_call_of(call), e->err ? BYTES_EMPTY : e->reply->data))
        admit(snap_call_of(call));
    else
        call_reply_errno(call, EACCES);
}

static void ask_live(struct snap_call *c, struct kv_request q, call_done *done);

/* Judges the caller by `guard.live`. Reads the access control list only if the safe mode is not enough. */
static void check_live(struct snap_call *c)
{
    struct snap_guard *g = &c->guard;
    bool is_private = is_lookup(c) && privacy_guards(c->call.m, &g->live);
    bool restricts = is_private || live_rights_may_be_narrower(&g->recorded, &g->live, g->wanted);
    g->is_private |= is_private && !is_successor(g);
    g->depends_on_caller |= restricts;
    if (!restricts || live_admits(c, BYTES_EMPTY))
        admit(c);
    else if (g->live.security & SECURITY_ACCESS_ACL)
        ask_live(c, (struct kv_request){.op = KV_XATTR_GET, .xattr_name = bytes_str(ACL_ACCESS_XATTR)}, list_found);
    else
        call_reply_errno(&c->call, EACCES);
}

/* ---- finding the live file ---- */

/* Sends `q` for the live file, by its number or by its name. */
static void ask_live(struct snap_call *c, struct kv_request q, call_done *done)
{
    uint8_t number[KEY_NUMBER_BYTES];
    struct buf path = {0};
    if (c->guard.by_name)
        snap_address(snap_nodes_of(c), c->node, is_lookup(c) ? c->name : NULL, &path, &(struct kv_request){0});
    q.key = c->guard.by_name ? buf_bytes(&path) : key_for_ino(c->guard.recorded.ino, number);
    q.within = snap_nodes_of(c)->dir;
    snap_send(c, &q, done);
    buf_release(&path);
}

/* Handles the STAT of the live file. If the inode number finds nothing, a second STAT tries the name. A file in the
 * cluster's root cannot be found by its number, so it always needs that second request. */
static void live_found(struct call *call, const struct client_effect *e)
{
    struct snap_call *c = snap_call_of(call);
    struct snap_guard *g = &c->guard;
    bool is_absent = e->err ? e->err == RGKV_NOT_FOUND || e->err == RGKV_NOT_DIR || e->err == RGKV_NAME_TOO_LONG
                            : e->reply->attr.type != g->recorded.type;
    if (is_absent && !g->by_name && g->recorded.ino != c->node->top->attr.ino) {
        g->by_name = true;
        ask_live(c, (struct kv_request){.op = KV_STAT}, live_found);
    } else if (is_absent) {
        admit(c);
    } else if (e->err) {
        call_reply_err(call, e->err, e->why);
    } else {
        g->live = e->reply->attr;
        check_live(c);
    }
}

static void find_live(struct snap_call *c)
{
    struct snap_guard *g = &c->guard;
    g->by_name = false;
    if (is_lookup(c) || !snap_is_cluster_root(c->node)) {
        ask_live(c, (struct kv_request){.op = KV_STAT}, live_found);
        return;
    }
    g->live = c->call.m->inodes.root->last; /* The walk to the snapshot has refreshed these attributes. */
    check_live(c);
}

/* ---- the caller's mounts ---- */

/* The inode number of the live file at `path`, or 0 if it is not in the inode table. On a shared mount, that table has
 * each file that is a mount point, so no request is needed. */
static uint64_t known_number(struct mount *m, struct bytes path)
{
    const struct inode *n = m->inodes.root;
    char name[KEY_COMPONENT_BYTES_MAX + 1];
    while (n && path.len) {
        struct bytes word = bytes_take_field(&path, '/');
        (void)snprintf(name, sizeof name, "%.*s", (int)word.len, (const char *)word.data);
        n = inode_child(&m->inodes, n, name);
    }
    return n ? n->ino : 0;
}

static bool is_on_path(const struct snap_call *c, uint64_t ino)
{
    for (const struct snap_node *n = c->node; n != n->top; n = n->parent)
        if (n->attr.ino == ino)
            return true;
    return ino == c->guard.recorded.ino;
}

/* True if the view hides the file's path in the snapshot, or a directory of that path under its current name. */
static bool is_hidden(struct snap_call *c, const struct mount_view *view)
{
    struct buf whole = {0};
    snap_print_path(c->node, &whole);
    if (is_lookup(c))
        buf_printf(&whole, "/%s", c->name);
    struct bytes path = buf_bytes(&whole), rules = buf_bytes(&view->rules);
    (void)bytes_take_field(&path, '/'); /* The snapshot's name. */
    bool hidden = mount_view_access(view, path) == VIEW_HIDDEN;
    for (struct bytes covered; !hidden && mount_view_next_hidden(&rules, &covered);) {
        uint64_t ino = known_number(c->call.m, covered);
        hidden = ino && is_on_path(c, ino);
    }
    buf_release(&whole);
    return hidden;
}

static void after_view(struct snap_call *c)
{
    if (c->guard.wanted)
        find_live(c);
    else
        c->guard.then(c);
}

static void check_view(struct call *call, enum rgkv_err err, const char *why)
{
    struct mount_view view = {0};
    if (err) {
        call_reply_err(call, err, why);
        return;
    }
    err = caller_view_read(call, NULL, check_view, &view, &why);
    if (err == RGKV_PENDING)
        return;
    bool hidden = !err && is_hidden(snap_call_of(call), &view);
    mount_view_release(&view);
    if (err || hidden)
        call_refuse_errno(call, EACCES, hidden ? "another mount hides this path from the caller" : why);
    else
        after_view(snap_call_of(call));
}

/* True if the caller's mount table must be checked. With `snapshot=` the kernel applies that table itself. A backup is
 * exempt because it must be complete, although its service has a mount namespace of its own. */
static bool needs_view(const struct snap_call *c, const struct identity *user)
{
    bool is_backup = snap_is_of_backup(c->node) && identity_can(user, CAP_SYS_ADMIN);
    return !c->call.m->options->snapshot[0] && !is_backup && !caller_administers_mounts(&c->call, user);
}

void snap_guard(struct snap_call *c, const struct kv_attr *recorded, unsigned wanted, void (*then)(struct snap_call *c))
{
    struct identity user = privacy_caller(&c->call);
    /* Other users share the dentry of a lookup, so a lookup needs the live file even if its caller may do anything. */
    bool checks_rights = is_lookup(c) || !overrides_modes(&user);
    bool checks_view = needs_view(c, &user);
    identity_release(&user);
    c->guard = (struct snap_guard){.recorded = *recorded, .wanted = checks_rights ? wanted : 0, .then = then};
    if (checks_view)
        check_view(&c->call, RGKV_OK, NULL);
    else
        after_view(c);
}
