/* fallocate(2). The store reserves no space, so the call only makes a file longer, or a range of it zeros.
 * It reads the file first, and sends one Patch unless that would change nothing. */
#include <fcntl.h>

#include "fuse/core/call/park.h"
#include "fuse/shared/lock/file.h"
#include "fuse/shared/lock/refresh.h"
#include "fuse/shared/open/attr.h"
#include "fuse/shared/open/orphan.h"
#include "fuse/shared/open/refused_pages.h"
#include "fuse/shared/open/siblings.h"
#include "fuse/shared/open/unfinished.h"
#include "fuse/shared/ops/ops.h"

struct fallocate_call {
    struct call call; /* node: the file */
    struct handle *h;
    uint64_t size_min;
    uint64_t from, to; /* The range to be zeroed. */
    bool left_unsent;  /* The handle's new value was not committed, since it ends before the range. */
};

static void fallocate_release(struct call *call) { handle_unref(((struct fallocate_call *)call)->h); }

static struct bytes zeros(size_t len)
{
    static uint8_t all[DATA_BYTES_MAX];
    return bytes_of(all, len);
}

static void change_orphan(struct fallocate_call *c)
{
    struct inode *n = c->call.node;
    enum rgkv_err err = orphan_resize(n, MAX(orphan_size(n), c->size_min));
    for (uint64_t at = c->from, to = MIN(c->to, orphan_size(n)); !err && at < to; at += DATA_BYTES_MAX)
        err = orphan_write(n, at, zeros(MIN(to - at, DATA_BYTES_MAX)), false);
    if (!err)
        refused_pages_zeroed(n, c->from, c->to);
    call_reply_err(&c->call, err, NULL);
}

/* ---- a stored file ---- */

static void step(struct call *call, enum rgkv_err err, const char *why);

/* A write to a file that is believed empty begins a whole value, which would now lose its race (write_buffer.h). */
static void note_not_empty(struct inode *n)
{
    for (struct handle *h = n->handles; h; h = h->node_next)
        h->dirty.empty = false;
}

static void reply_done(struct fallocate_call *c, uint64_t size)
{
    if (size)
        note_not_empty(c->call.node);
    refused_pages_zeroed(c->call.node, c->from, c->to);
    call_reply_errno(&c->call, 0);
}

static void patched(struct call *call, const struct client_effect *e)
{
    struct fallocate_call *c = (struct fallocate_call *)call;
    struct mount *m = call->m;
    call->bypasses_buffer = false;
    if (held_retries(call, call->node, e)) {
        step(call, RGKV_OK, "");
    } else if (e->err) {
        call_reply_err(call, e->err, e->why);
    } else {
        pin_drop(&c->h->version.pin); /* The handle reads its own changes. */
        close_notice_stored(&c->h->notice, call, call->node, e->reply);
        attr_changed(m, call->node, e->reply, ATTR_IN_PLACE);
        reply_done(c, e->reply->attr.size);
    }
    park_check(m); /* A removal may wait for the Patch. */
}

static void patch(struct fallocate_call *c)
{
    struct call *call = &c->call;
    struct kv_request q = {.op = KV_PATCH, .span = {c->from, MAX(c->to, c->size_min)}, .hold = c->h->hold.number};
    q.flags = KV_UNCLOSED | KV_BASE_BEFORE | (c->from < c->to ? KV_PUNCH : 0) | (c->size_min ? KV_GROW : 0);
    if (call->clears_suid)
        q.flags |= KV_CLEAR_SUID;
    c->h->dirty.replaces = false;
    call->bypasses_buffer = true;
    call_ask_node(call, call->node, &q, patched);
}

static void fetched(struct call *call, const struct client_effect *e)
{
    struct fallocate_call *c = (struct fallocate_call *)call;
    if (call->node->orphan || inode_writeback_blocked(call->node) || held_retries(call, call->node, e)) {
        step(call, RGKV_OK, "");
        return;
    }
    if (e->err) {
        bool not_created = e->err == RGKV_NOT_FOUND && c->left_unsent && c->h->dirty.created;
        call_reply_err(call, not_created ? RGKV_OK : e->err, e->why);
        return;
    }
    const struct kv_attr *a = &e->reply->attr;
    struct reader extent = reader_of(e->reply->data);
    bool has_data = read_le64(&extent) < MIN(c->to, a->size);
    attr_seen(call->m, call->node, a);
    if (!has_data && a->size >= c->size_min)
        reply_done(c, a->size);
    else if (c->left_unsent)
        commit_own(c->h, call, step);
    else
        patch(c);
}

static bool is_unblocked(const struct call *c, const struct inode *n) { return !inode_writeback_blocked(n); }

/* cp(1) punches each hole that it has skipped, and other mounts must not see its copy before the close. */
static bool punches_behind_new_value(const struct fallocate_call *c)
{
    const struct handle *h = c->h;
    return !c->size_min && write_buffer_is_value(&h->pending.buffer) && !handle_committing(h) &&
           c->from >= dirty_size(h, 0);
}

/* All earlier writes of this mount that the caller can see come first. */
static void step(struct call *call, enum rgkv_err err, const char *why)
{
    struct fallocate_call *c = (struct fallocate_call *)call;
    struct handle *h = c->h, *other = handle_shared(h, call);
    c->left_unsent = punches_behind_new_value(c);
    if (err) {
        call_reply_err(call, err, why);
    } else if (inode_writeback_blocked(call->node)) {
        park(call, call->node, is_unblocked, step);
    } else if (unfinished_precedes_change(h, false, call, step)) {
        return;
    } else if (other) {
        commit_settle(other, call, step);
    } else if (c->left_unsent && (!h->pending.buffer.fresh || h->hold.number)) {
        call_reply_errno(call, 0); /* Nothing to punch: the value replaces the file, or the hold keeps others out. */
    } else if (!c->left_unsent && handle_is_dirty(h)) {
        commit_own(h, call, step);
    } else if (call->node->orphan) {
        change_orphan(c);
    } else if (h->hold.number) { /* A read would wait for the end of this very hold. */
        patch(c);
    } else {
        struct kv_request q = {.op = KV_GET, .offset = c->from, .length = MIN(c->to - c->from, DATA_BYTES_MAX)};
        q.flags = c->from < c->to ? KV_EXTENT : 0;
        call_ask_node(call, call->node, &q, fetched);
    }
}

/* ---- the call ---- */

static void fallocate_begin(struct fallocate_call *c)
{
    struct call *call = &c->call;
    enum rgkv_err err = commit_take_failure(c->h);
    if (err)
        call_reply_errno(call, rgkv_err_errno(err)); /* The commit has recorded it. */
    else if (lock_file_health(call->m, call->node) == LOCK_LOST)
        call_reply_err(call, RGKV_FENCED, NULL);
    else if (c->from < c->to)
        refresh_before_truncate(call, step);
    else if (c->size_min)
        step(call, RGKV_OK, "");
    else
        call_reply_errno(call, 0);
}

void fs_fallocate(fuse_req_t req, fuse_ino_t ino, int mode, off_t offset, off_t length, struct fuse_file_info *fi)
{
    const int zeroing = FALLOC_FL_PUNCH_HOLE | FALLOC_FL_ZERO_RANGE;
    uint64_t end = (uint64_t)offset + (uint64_t)length;
    if (mode & ~(zeroing | FALLOC_FL_KEEP_SIZE)) {
        fuse_reply_err(req, EOPNOTSUPP);
        return;
    }
    struct fallocate_call *c = ops_begin_node(req, ino, "fallocate", sizeof *c);
    if (!c)
        return;
    if (end > VALUE_BYTES_MAX && !(mode & FALLOC_FL_PUNCH_HOLE)) {
        call_reply_errno(&c->call, EFBIG);
        return;
    }
    c->h = handle_ref(handle_of(fi));
    c->call.release = fallocate_release;
    c->call.changes = true;
    c->call.opened = c->h->opened;
    c->size_min = mode & FALLOC_FL_KEEP_SIZE ? 0 : end;
    if (mode & zeroing) {
        c->from = (uint64_t)offset;
        c->to = MAX(c->from, MIN(end, VALUE_BYTES_MAX));
    }
    fallocate_begin(c);
}
