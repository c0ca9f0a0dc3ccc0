#include <unistd.h>

#include "fuse/core/inode/moved.h"
#include "fuse/core/call/statfs.h"
#include "fuse/shared/kernel/timeouts.h"
#include "fuse/shared/open/attr.h"
#include "fuse/shared/lock/file.h"
#include "fuse/shared/lock/refresh.h"
#include "fuse/shared/lock/report.h"
#include "fuse/shared/open/handle.h"
#include "fuse/core/call/root.h"
#include "fuse/shared/ops/ops.h"
#include "fuse/shared/open/orphan.h"
#include "fuse/shared/open/shown.h"
#include "fuse/shared/open/siblings.h"
#include "auth/access.h"

/* ---- getattr ---- */

/* A file that is gone keeps its last attributes, with no links, as on a local disk. */
static void reply_absent(struct call *c)
{
    struct stat st;
    if (attr_seen_by(c->m, c->node, NULL, c->node_id, &st) || attr_detached(c->m, c->node, &st))
        call_reply_attr(c, &st);
    else
        call_reply_errno(c, ESTALE);
}

/* Replies with attributes that the caller receives, but that the kernel does not cache. If an invalidation overtakes a
 * reply, the kernel still returns the reply from stat(2), but does not store it. */
static void reply_to_caller_only(struct call *c, const struct stat *st)
{
    (void)fuse_lowlevel_notify_inval_inode(c->m->fuse, c->node_id, -1, 0); /* this form never blocks */
    fuse_reply_attr(c->req, st, 0);
    call_end(c);
}

static void reply_with_timeout(struct call *c, const struct stat *st)
{
    struct mount *m = c->m;
    call_reply_attr(c, st);
    timeouts_replied(m);
}

/* Replies to a GETATTR that has failed. If the kernel checks permissions, it sends a GETATTR within the open(2) that
 * has just created the file, and the open returns the GETATTR's error. If the cluster has not replied, the creating
 * thread therefore gets UNKNOWN, because the usual error would mean that nothing was changed. */
static void reply_failure(struct call *c, const struct client_effect *e)
{
    bool is_unanswered = e->err == RGKV_CANCELLED || rgkv_err_errno(e->err) == EHOSTDOWN;
    if (is_unanswered && handles_created_by(c->node, call_thread(c)))
        call_reply_err(c, RGKV_UNKNOWN, "no answer in time; the new file may or may not exist");
    else
        call_reply_err(c, e->err, e->why);
}

static void reply_stored(struct call *c, const struct kv_reply *r)
{
    struct stat st;
    attr_seen(c->m, c->node, &r->attr);
    attr_seen_by(c->m, c->node, &r->attr, c->node_id, &st);
    if (shown_may_be_old(c, &r->attr))
        refresh_before_stat(c, &r->attr); /* A program that has taken a lock leaves its old version. */
    shown_by_stat(c, &r->attr, r->data, &st);
    if (!shown_suits_kernel(c, &r->attr, &st)) {
        reply_to_caller_only(c, &st);
        return;
    }
    timeouts_for_getattr(c, &r->attr);
    reply_with_timeout(c, &st);
}

/* Handles the store's reply to a GETATTR. An open file can still change after its removal, so the request is repeated
 * for the removed file, instead of using the last known attributes. */
static void getattr_done(struct call *c, const struct client_effect *e)
{
    struct inode *n = c->node;
    if (held_retries(c, n, e))
        call_ask_node(c, n, &(struct kv_request){.op = KV_STAT}, getattr_done);
    else if (e->err == RGKV_NOT_FOUND || e->err == RGKV_NOT_DIR)
        reply_absent(c);
    else if (e->err)
        reply_failure(c, e);
    else if (e->request->op == KV_STAT && shown_needs_bytes(c, &e->reply->attr))
        call_ask_node(c, n, &(struct kv_request){.op = KV_GET, .length = VALUE_INLINE_BYTES}, getattr_done);
    else
        reply_stored(c, e->reply);
}

void ops_reply_root(struct call *c)
{
    struct stat st;
    attr_seen_by(c->m, c->node, &c->node->last, c->node_id, &st);
    timeouts_for_root(c);
    reply_with_timeout(c, &st);
}

void ops_reply_getattr(struct call *c)
{
    if (c->node->id == INODE_ROOT)
        root_refresh(c, ops_reply_root);
    else if (c->node->orphan)
        reply_absent(c);
    else
        call_ask_node(c, c->node, &(struct kv_request){.op = KV_STAT, .hints.foresees_creations = true}, getattr_done);
}

static void getattr_closed(struct call *c, enum rgkv_err err, const char *why)
{
    struct handle *h = handle_to_await(c->node, c);
    if (err == RGKV_CANCELLED)
        call_reply_err(c, err, why);
    else if (h)
        commit_settle_briefly(h, c, getattr_closed);
    else
        ops_reply_getattr(c);
}

/* The attributes of the LOOKUP before are never used: nothing proves that both belong to one system call. */
void fs_getattr(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi)
{
    struct call *c = ops_begin_node(req, ino, "getattr", sizeof *c);
    if (!c)
        return;
    c->is_getattr = true;
    struct handle *h = fi && c->node->type == KV_FILE ? handle_of(fi) : NULL;
    c->seeks_end = h != NULL;
    if (h && version_is_live(c->node, c->node_id) && version_is_kept(c->m))
        version_renew(h); /* lseek(2) with SEEK_END returns the kernel's size, which follows the writer. */
    /* A buffered read also asks first. Newer kernels turn each error of a page into EIO. */
    if (h && h->fresh.buffered && lock_file_health(c->m, c->node) == LOCK_LOST)
        lock_report_refused_read(c);
    else
        getattr_closed(c, RGKV_OK, "");
}

/* ---- access: sent only if the kernel checks no modes. Root may do all but run a file without an execute bit ---- */

static void access_done(struct call *c, const struct client_effect *e)
{
    if (e->err == RGKV_NOT_FOUND && (handles_unsettled(c->node) || c->node->orphan))
        call_reply_errno(c, 0);
    else if (e->err)
        call_reply_err(c, e->err, e->why);
    else
        call_reply_errno(c, attr_mode_here(c->m, e->reply->attr.mode, e->reply->attr.security) & 0111 ? 0 : EACCES);
}

static void access_ask(struct call *c, enum rgkv_err err, const char *why)
{
    if (err == RGKV_CANCELLED)
        call_reply_err(c, err, why);
    else
        call_ask_node(c, c->node, &(struct kv_request){.op = KV_STAT}, access_done);
}

void fs_access(fuse_req_t req, fuse_ino_t ino, int mask)
{
    const struct inode *n = inode_find(&mount_of(req)->inodes, ino);
    if (n) /* This is the only request of chdir(2) for its directory. */
        moved_used(fuse_req_ctx(req)->pid, n, mount_now_us(mount_of(req)));
    if (!n || n->type == KV_DIR || !(mask & X_OK)) {
        fuse_reply_err(req, 0);
        return;
    }
    struct call *c = ops_begin_node(req, ino, "access", sizeof *c);
    struct handle *h = handle_deferring(n, c);
    if (h)
        commit_settle(h, c, access_ask);
    else
        access_ask(c, RGKV_OK, "");
}

/* ---- statfs ---- */

void fs_statfs(fuse_req_t req, fuse_ino_t ino)
{
    statfs_serve(mount_of(req), req, inode_find(&mount_of(req)->inodes, ino), NULL);
}
