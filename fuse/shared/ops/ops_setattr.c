#include <fcntl.h>
#include <unistd.h>

#include "fuse/core/call/park.h"
#include "fuse/core/call/root.h"
#include "fuse/core/inode/creation.h"
#include "fuse/shared/open/attr.h"
#include "kv/mode.h"
#include "fuse/shared/lock/file.h"
#include "fuse/shared/lock/refresh.h"
#include "fuse/shared/open/handle.h"
#include "fuse/shared/ops/ops.h"
#include "fuse/shared/open/orphan.h"
#include "fuse/shared/open/race.h"
#include "fuse/shared/open/refused_pages.h"
#include "fuse/shared/open/replaced.h"
#include "fuse/shared/open/commit_timer.h"
#include "fuse/shared/open/siblings.h"
#include "fuse/shared/open/unfinished.h"

/* setattr in up to three steps, each only if it is needed: the size, what is buffered (so that its Put does not undo new times), and
 * mode, owner and times. */

#define SET_TIMES (KV_SET_ATIME | KV_SET_MTIME)
#define CTIME_LAG_NS 1000000000 /* A call that changes nothing leaves a ctime that is younger. */

struct setattr_call {
    struct call call;              /* node: the file */
    struct handle *h;              /* of ftruncate; or NULL */
    bool resize;
    uint64_t size;
    uint32_t set;                  /* KV_SET_* still to do */
    bool clears;                   /* setuid and setgid go, still to do */
    bool now;                      /* the times are "now" */
    uint32_t mode, uid, gid;
    int64_t atime_ns, mtime_ns;
};

static void setattr_release(struct call *call)
{
    struct setattr_call *c = (struct setattr_call *)call;
    replaced_end(call);
    if (c->h)
        handle_unref(c->h);
}

static void set_time(struct setattr_call *c, int to_set, int value_bit, int now_bit, uint32_t set, int64_t *time, struct timespec t)
{
    if (!(to_set & (value_bit | now_bit)))
        return;
    c->set |= set;
    c->now = (to_set & now_bit) != 0;
    *time = c->now ? mount_wall_ns() : ns_of_timespec(t);
}

static void understand(struct setattr_call *c, const struct stat *attr, int to_set)
{
    c->resize = to_set & FUSE_SET_ATTR_SIZE;
    c->size = (uint64_t)attr->st_size;
    c->set = (to_set & FUSE_SET_ATTR_MODE ? KV_SET_MODE : 0) | (to_set & FUSE_SET_ATTR_UID ? KV_SET_UID : 0) |
             (to_set & FUSE_SET_ATTR_GID ? KV_SET_GID : 0);
    c->mode = mode_changed(&c->call.node->last, attr->st_mode);
    c->uid = attr->st_uid;
    c->gid = attr->st_gid;
    set_time(c, to_set, FUSE_SET_ATTR_ATIME, FUSE_SET_ATTR_ATIME_NOW, KV_SET_ATIME, &c->atime_ns, attr->st_atim);
    set_time(c, to_set, FUSE_SET_ATTR_MTIME, FUSE_SET_ATTR_MTIME_NOW, KV_SET_MTIME, &c->mtime_ns, attr->st_mtim);
    /* The kernel says when (session.c). Of chown(-1, -1), and before a write, it says that alone, and leaves out the word. */
    bool nothing_else = !c->set && !c->resize;
    c->clears = c->call.node->type == KV_FILE && (to_set & FUSE_SET_ATTR_KILL_SUID || nothing_else);
}

static bool needs_owner(const struct setattr_call *c) { return c->set & ~SET_TIMES || (c->set && !c->now && !c->resize); }

/* Records changes that go along with a buffered creation, which may then join only a file that agrees with them. */
static void note_in_creation(const struct setattr_call *c, uint32_t set)
{
    if (c->call.node->creation)
        creation_change(c->call.node->creation, set, c->mode, c->uid, c->gid);
}

/* ---- the last step: mode, owner, times ---- */

static void set_detached(struct setattr_call *c);
static void set_ask(struct setattr_call *c);

static void set_done(struct call *c, const struct client_effect *e)
{
    struct stat st;
    if (e->err == RGKV_NOT_FOUND && c->node->type == KV_LINK && mode_is_special(&c->node->last))
        set_detached((struct setattr_call *)c); /* the kernel sets the times of a pipe that is used, also after its removal */
    else if (held_retries_attr(c, e) || replaced_retries(c, e))
        set_ask((struct setattr_call *)c);
    else if (c->node->type != KV_FILE && replaced_is_moot(c, e))
        set_detached((struct setattr_call *)c);
    else if (e->err)
        replaced_fail(c, e->err, e->why);
    else if (e->reply->has_attr && attr_whole(&e->reply->attr)) {
        attr_seen(c->m, c->node, &e->reply->attr);
        attr_seen_by(c->m, c->node, &e->reply->attr, c->node_id, &st);
        call_reply_attr(c, &st);
    } else
        ops_reply_getattr(c);
}

static void set_detached(struct setattr_call *c)
{
    struct kv_attr *last = &c->call.node->last;
    if (c->clears)
        last->mode = kv_mode_cleared(last->mode);
    if (c->set & KV_SET_MODE) {
        last->mode = c->mode;
        last->security = 0;
    }
    if (c->set & KV_SET_UID)
        last->uid = c->uid;
    if (c->set & KV_SET_GID)
        last->gid = c->gid;
    if (c->set & KV_SET_ATIME)
        last->atime_ns = c->atime_ns;
    if (c->set & KV_SET_MTIME)
        last->mtime_ns = c->mtime_ns;
    ops_reply_getattr(&c->call);
}

static void root_was_set(struct call *c, enum rgkv_err err, const char *why)
{
    if (err)
        call_reply_err(c, err, why);
    else
        ops_reply_root(c);
}

static void set_ask(struct setattr_call *c)
{
    struct kv_request q = {.op = KV_SETATTR, .flags = c->clears ? KV_CHOWN : 0, .set = c->set, .mode = c->mode, .uid = c->uid, .gid = c->gid,
                           .atime_ns = c->atime_ns, .mtime_ns = c->mtime_ns};
    if (inode_is_top(c->call.node))
        root_set(&c->call, &q, root_was_set);
    else
        call_ask_node(&c->call, c->call.node, &q, set_done);
}

static bool changes_nothing(const struct setattr_call *c, const struct kv_attr *a)
{
    int64_t now_ns = mount_wall_ns();
    if (!c->set || c->set & SET_TIMES || !attr_whole(a) || a->ctime_ns > now_ns || a->ctime_ns <= now_ns - CTIME_LAG_NS)
        return false;
    return !(a->mode & (S_ISUID | S_ISGID)) && !a->security && (!(c->set & KV_SET_MODE) || c->mode == a->mode) &&
           (!(c->set & KV_SET_UID) || c->uid == a->uid) && (!(c->set & KV_SET_GID) || c->gid == a->gid);
}

/* Programs that unpack or copy set the owner and mode that their new file mostly has. Another mount may have changed
 * them meanwhile, so a read decides, which costs less than a commit. The call takes effect at that read. A read has no
 * fence, so it does not replace a change that a lost lock may have to fail. */
static bool is_worth_checking(const struct setattr_call *c)
{
    const struct inode *n = c->call.node;
    struct locker_stats locks;
    if (n->dirty || !handles_include_creator(n) || !changes_nothing(c, &n->last))
        return false;
    locker_stats(c->call.m->locker, &locks);
    return !locks.lost;
}

static void set_checked(struct call *call, const struct client_effect *e)
{
    struct setattr_call *c = (struct setattr_call *)call;
    if (e->err || changes_nothing(c, &e->reply->attr))
        set_done(call, e);
    else
        set_ask(c);
}

static void set_send(struct call *call, enum rgkv_err err, const char *why)
{
    struct setattr_call *c = (struct setattr_call *)call;
    if (err)
        call_reply_err(call, err, why);
    else if (!c->set && !c->clears)
        ops_reply_getattr(call);
    else if (call->node->orphan)
        set_detached(c);
    else if (needs_owner(c) && race_refuses_non_owner(call)) /* The file may have joined another during this call. */
        return;
    else if (is_worth_checking(c))
        call_ask_node(call, call->node, &(struct kv_request){.op = KV_STAT}, set_checked);
    else
        set_ask(c);
}

/* ---- the middle: what is buffered ---- */

/* A creation that is buffered takes mode and owner along with its Put. */
static void join_creation(struct setattr_call *c, struct handle *h)
{
    if (c->clears)
        h->dirty.mode = kv_mode_cleared(h->dirty.mode);
    c->clears = false;
    if (c->set & KV_SET_MODE)
        h->dirty.mode = c->mode;
    if (c->set & KV_SET_UID)
        h->dirty.uid = c->uid;
    if (c->set & KV_SET_GID)
        h->dirty.gid = c->gid;
    note_in_creation(c, c->set & ~SET_TIMES);
    c->set &= SET_TIMES;
}

static struct handle *dirty_handle(const struct inode *n)
{
    for (struct handle *h = n->dirty; h; h = h->dirty.node_next)
        if (handle_is_dirty(h) && !h->commit.failed)
            return h;
    return NULL;
}

/* What is buffered would clear the bits that come after it. */
static bool suid_would_go(const struct setattr_call *c, const struct handle *h)
{
    return h->dirty.clear_suid && c->set & KV_SET_MODE && c->mode & (S_ISUID | S_ISGID);
}

static struct deferred_attrs deferred_of(const struct setattr_call *c, uint32_t set)
{
    return (struct deferred_attrs){.set = set, .mode = c->mode, .uid = c->uid, .gid = c->gid, .atime_ns = c->atime_ns,
                                   .mtime_ns = c->mtime_ns, .ctime_ns = mount_wall_ns()};
}

/* Adds the call's timestamps to the Put of a hidden value, so that touch(1) does not publish an unfinished copy. */
static void join_times(struct setattr_call *c, struct handle *h)
{
    const struct deferred_attrs times = deferred_of(c, c->set & SET_TIMES);
    dirty_defer_attrs(h, &c->call, &times);
    note_in_creation(c, times.set);
    c->set &= ~(uint32_t)SET_TIMES;
}

static void set_after_buffers(struct call *call, enum rgkv_err err, const char *why)
{
    struct setattr_call *c = (struct setattr_call *)call;
    struct handle *deferring = handle_deferring(call->node, call), *h = dirty_handle(call->node);
    if (err) {
        call_reply_err(call, err, why);
        return;
    }
    if (deferring) {
        commit_await(deferring, call, set_after_buffers);
        return;
    }
    if (h && h->dirty.created && !call->node->ino && !handle_committing(h) && !attr_passes_acl_on(inode_parent(call->node)))
        join_creation(c, h);
    if (h && c->now)
        c->set &= ~(uint32_t)SET_TIMES; /* its Put sets the time */
    if (h && c->set & SET_TIMES && handle_is_hidden(h) && dirty_takes_attrs(h))
        join_times(c, h);
    if (h && (suid_would_go(c, h) || c->set & SET_TIMES))
        commit_await(h, &c->call, set_send);
    else if (h && h->dirty.created && (c->set || c->clears))
        commit_settle(h, &c->call, set_send);
    else
        set_send(&c->call, RGKV_OK, "");
}

/* Returns the handle whose pending Put may include the attributes, or NULL. */
static struct handle *deferring_handle(const struct setattr_call *c)
{
    const struct call *call = &c->call;
    bool sets_suid = c->set & KV_SET_MODE && c->mode & (S_ISUID | S_ISGID);
    if (c->resize || sets_suid || lock_file_health(call->m, call->node) == LOCK_LOST)
        return NULL;
    return handle_taking_attrs(call);
}

/* The kernel keeps the reply only with -o cache. Otherwise the attributes that were seen last are good enough. */
static void set_deferred(struct setattr_call *c, struct handle *h)
{
    struct call *call = &c->call;
    struct deferred_attrs attrs = deferred_of(c, c->set);
    struct stat st;
    attrs.clears_suid = c->clears;
    dirty_defer_attrs(h, call, &attrs);
    h->pending.deferred.any = true;
    note_in_creation(c, needs_owner(c) ? c->set : 0);
    bool known = call->m->options->cache_s == 0 && (h->dirty.created || attr_whole(&call->node->last));
    if (known && attr_seen_by(c->call.m, call->node, h->dirty.created ? NULL : &call->node->last, call->node_id, &st))
        call_reply_attr(call, &st);
    else
        ops_reply_getattr(call);
}

static void set_begin(struct setattr_call *c)
{
    struct handle *h = deferring_handle(c);
    if (h)
        set_deferred(c, h);
    else
        set_after_buffers(&c->call, RGKV_OK, "");
}

/* ---- the first step: the size ---- */

static void resized(struct call *call, enum rgkv_err err, const char *why)
{
    struct setattr_call *c = (struct setattr_call *)call;
    c->clears &= call->node->orphan != NULL; /* else they went with the bytes */
    if (!err && c->resize)
        refused_pages_zeroed(call->node, c->size, UINT64_MAX);
    if (!err && c->h)
        c->h->failed_direct.own_end = c->size;
    if (c->h && handle_updates(c->h)) /* A database needs each write's result, so it goes on with writes in place. */
        c->h->dirty.empty = false;
    if (err)
        call_reply_err(call, err, why);
    else
        set_begin(c);
}

static void resize_path_send(struct call *call, enum rgkv_err err, const char *why);

static void resize_done(struct call *call, const struct client_effect *e)
{
    struct setattr_call *c = (struct setattr_call *)call;
    if (replaced_retries(call, e)) {
        resize_path_send(call, RGKV_OK, "");
        return;
    }
    if (e->err == RGKV_NOT_FOUND && call->about) {
        replaced_again(call, RETRY_TRUNCATES);
        return;
    }
    if (!e->err)
        attr_changed(call->m, call->node, e->reply, c->size ? ATTR_IN_PLACE : ATTR_REPLACED);
    resized(call, e->err, e->why);
}

/* ftruncate(2) is stored at once: as a Put if it empties the file or belongs to a new value, else as a Patch. */
static void resize_handle(struct call *call, enum rgkv_err err, const char *why)
{
    struct setattr_call *c = (struct setattr_call *)call;
    struct handle *h = c->h;
    if (err) {
        call_reply_err(call, err, why);
        return;
    }
    if (!c->size && !direct_is_idle(call, call->node)) { /* A Patch in flight could be stored after the truncation. */
        park(call, call->node, direct_is_idle, resize_handle);
        return;
    }
    if (unfinished_precedes_change(h, false, call, resize_handle))
        return;
    if (!c->size && handle_deferring(call->node, call) == h) { /* An empty value may not be sent, but the attributes must. */
        commit_own(h, call, resize_handle);
        return;
    }
    err = dirty_resize(h, c->size);
    if (err == RGKV_BUSY && dirty_only_creates(h)) { /* An upload would fail if another mount sets the size, too. */
        commit_own(h, call, resize_handle);
        return;
    }
    if (err == RGKV_BUSY) {
        commit_make_room(h, call, resize_handle);
        return;
    }
    if (err) {
        call_reply_err(&c->call, err, NULL);
        return;
    }
    commit_schedule(h, &c->call);
    commit_change(h, &c->call, resized);
}

static void resize_path_send(struct call *call, enum rgkv_err err, const char *why)
{
    struct setattr_call *c = (struct setattr_call *)call;
    if (err) {
        call_reply_err(call, err, why);
        return;
    }
    if (race_refuses_access(call, W_OK))
        return;
    uint32_t flags = (c->clears ? KV_CLEAR_SUID : 0) | KV_UNCLOSED; /* truncate(2) closes no file */
    struct kv_request put = {.op = KV_PUT, .flags = KV_MUST_EXIST | flags};
    struct kv_request cut = {.op = KV_PATCH, .flags = KV_TRUNCATE | flags | KV_BASE_BEFORE, .new_size = c->size};
    call_ask_node(call, call->node, c->size ? &cut : &put, resize_done);
}

/* What was written before comes before. */
static void resize_path(struct call *call, enum rgkv_err err, const char *why)
{
    unfinished_publish_own(call);
    if (hold_of(call->node)) /* The kernel has locked the file, so the holder could not finish. */
        commit_end_hold(hold_of(call->node));
    struct handle *h = handle_unpublished(call->node, call);
    if (!err && h)
        commit_settle(h, call, resize_path);
    else
        resize_path_send(call, err, why);
}

static void resize(struct setattr_call *c)
{
    struct inode *n = c->call.node;
    if (c->h)
        c->h->failed_direct = (struct failed_direct){0};
    if (c->size > VALUE_BYTES_MAX)
        call_reply_err(&c->call, RGKV_TOO_LARGE, NULL);
    else if (lock_file_health(c->call.m, n) == LOCK_LOST || (c->h && c->h->commit.value_discarded))
        call_reply_err(&c->call, RGKV_FENCED, NULL);
    else if (n->write_loss)
        call_reply_errno(&c->call, rgkv_err_errno(n->write_loss));
    else if (n->orphan)
        resized(&c->call, orphan_resize(n, c->size), NULL);
    else if (c->h)
        resize_handle(&c->call, RGKV_OK, "");
    else if (!version_fits(&c->call, c->size ? O_WRONLY : O_TRUNC, &n->last))
        replaced_again(&c->call, RETRY_TRUNCATES); /* others read the file: the next lookup gets another number */
    else
        refresh_before_truncate(&c->call, resize_path);
}

static bool may_come_from_kernel(const struct setattr_call *c)
{
    return c->h && !c->call.node->orphan && c->h->failed_direct.has_failed;
}

/* The kernel ignores the reply to its own truncation (failed_direct.h). A program gets an error, and can try again. */
static void resize_unless_data_is_lost(struct call *call, const struct client_effect *e)
{
    struct setattr_call *c = (struct setattr_call *)call;
    struct handle *h = c->h;
    uint64_t size = dirty_size(h, e->err ? 0 : e->reply->attr.size);
    h->failed_direct.has_failed = false;
    if (e->err && e->err != RGKV_NOT_FOUND) {
        call_reply_err(call, e->err, e->why);
    } else if (c->size == size) { /* A Patch could remove an append that follows the STAT. */
        h->failed_direct.own_end = c->size;
        set_begin(c);
    } else if (failed_direct_allows(&h->failed_direct, size, *inode_kernel_size(call->node, call->node_id))) {
        resize(c);
    } else {
        call_reply_errno(call, EBUSY);
    }
}

void fs_setattr(fuse_req_t req, fuse_ino_t ino, struct stat *attr, int to_set, struct fuse_file_info *fi)
{
    struct setattr_call *c = ops_begin_node(req, ino, "setattr", sizeof *c);
    if (!c)
        return;
    c->call.release = setattr_release;
    c->call.changes = true;
    c->h = fi && fi->fh && c->call.node->type == KV_FILE ? handle_ref(handle_of(fi)) : NULL;
    c->call.opened = c->h ? c->h->opened : (struct kv_opened){0};
    understand(c, attr, to_set);
    if (needs_owner(c) && race_refuses_non_owner(&c->call))
        return;
    if (c->resize && may_come_from_kernel(c))
        call_ask_node(&c->call, c->call.node, &(struct kv_request){.op = KV_STAT}, resize_unless_data_is_lost);
    else if (c->resize)
        resize(c);
    else
        set_begin(c);
}
