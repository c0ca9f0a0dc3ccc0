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

/* A reader of a replaced version sees the old size, unless its program has taken a lock since. */
static void show_version(const struct call *c, const struct kv_attr *a, struct stat *st)
{
    struct stat newest = *st;
    version_shown(c, a, st);
    if (ns_of_timespec(newest.st_mtim) == ns_of_timespec(st->st_mtim) && newest.st_size == st->st_size)
        return;
    refresh_before_stat(c, a);
    *st = newest;
    version_shown(c, a, st);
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

/* A file that is open for writing goes on changing after its removal, so its last attributes do not suffice. */
static void reply_attributes(struct call *c, const struct client_effect *e, bool newest)
{
    struct inode *n = c->node;
    struct stat st;
    if (n->handles && handle_may_write(n->handles) && held_retries(c, n, e))
        call_ask_node(c, n, &(struct kv_request){.op = KV_STAT}, c->asked);
    else if (e->err == RGKV_NOT_FOUND || e->err == RGKV_NOT_DIR)
        reply_absent(c);
    else if (e->err)
        reply_failure(c, e);
    else {
        attr_seen(c->m, n, &e->reply->attr);
        attr_seen_by(c->m, n, &e->reply->attr, c->node_id, &st);
        if (!newest)
            show_version(c, &e->reply->attr, &st);
        timeouts_for_getattr(c, &e->reply->attr);
        reply_with_timeout(c, &st);
    }
}

static void getattr_done(struct call *c, const struct client_effect *e) { reply_attributes(c, e, false); }
static void writer_getattr_done(struct call *c, const struct client_effect *e) { reply_attributes(c, e, true); }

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
        call_ask_node(c, c->node, &(struct kv_request){.op = KV_STAT}, getattr_done);
}

static void getattr_closed(struct call *c, enum rgkv_err err, const char *why)
{
    struct handle *h = handle_to_await(c->node, c);
    if (err == RGKV_CANCELLED)
        call_reply_err(c, err, why);
    else if (h)
        commit_settle_briefly(h, c, getattr_closed);
    else if (!c->node->orphan && version_caller_writes(c))
        call_ask_node(c, c->node, &(struct kv_request){.op = KV_STAT}, writer_getattr_done);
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
    /* A GETATTR with a handle may come from lseek(2) with SEEK_END. */
    struct handle *h = fi && c->node->type == KV_FILE ? handle_of(fi) : NULL;
    if (h && !h->fresh.buffered)
        pin_sought_end(&h->version.pin);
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
