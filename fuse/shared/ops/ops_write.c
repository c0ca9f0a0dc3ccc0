#include <fcntl.h>

#include "fuse/shared/open/attr.h"
#include "fuse/shared/lock/file.h"
#include "fuse/shared/lock/refresh.h"
#include "fuse/shared/lock/sqlite.h"
#include "fuse/shared/open/handle.h"
#include "fuse/shared/ops/ops.h"
#include "fuse/shared/ops/ops_uring.h"
#include "fuse/shared/open/orphan.h"
#include "fuse/shared/open/outdated_writes.h"
#include "fuse/shared/open/refused_pages.h"
#include "fuse/core/call/park.h"
#include "fuse/shared/open/siblings.h"

struct write_call {
    struct call call;              /* node: the file */
    struct handle *h;
    uint64_t offset;
    struct buf data;               /* a copy, since the write may have to wait */
    bool of_map;                   /* the kernel's pages of a map, whatever the file was opened with */
    bool at_end;                   /* O_APPEND as it is by now, for fcntl(2) sets and clears it */
    bool synchronous;              /* O_SYNC, O_DSYNC, RWF_SYNC, RWF_DSYNC or a mount with -o sync */
    bool direct;                   /* O_DIRECT */
};

static void write_release(struct call *call)
{
    struct write_call *c = (struct write_call *)call;
    if (c->of_map && call->number && call->number != EIO) /* After EIO the file is another mount's. */
        refused_pages_add(call->m, c->h->node, c->offset, buf_bytes(&c->data), call->number);
    if (!c->of_map)
        failed_direct_write_ends(&c->h->failed_direct, c->offset + c->data.len, c->direct, call->number != 0);
    buf_release(&c->data);
    c->h->direct.writes--;
    if (call->number)
        ops_uring_write_failed(c->h);
    handle_unref(c->h);
}

static struct write_call *write_new(fuse_req_t req, struct fuse_file_info *fi, off_t off)
{
    struct handle *h = handle_of(fi);
    struct write_call *c = call_begin(h->m, req, "write", sizeof *c);
    c->h = handle_ref(h);
    h->direct.writes++;
    c->call.release = write_release;
    c->call.changes = true;
    c->offset = (uint64_t)off;
    call_node(&c->call, h->node);
    return c;
}

static bool appends(const struct write_call *c) { return c->at_end && !c->of_map; }

static struct bytes data_of(const struct write_call *c) { return buf_bytes(&c->data); }

static void write_reply(struct write_call *c)
{
    c->call.m->stats.write_bytes += c->data.len;
    if (!appends(c))
        refused_pages_written(c->h->node, c->offset, data_of(c));
    call_reply_write(&c->call, c->data.len);
}

static void write_committed(struct call *call, enum rgkv_err err, const char *why)
{
    if (err) {
        dirty_undo(((struct write_call *)call)->h, call);
        call_reply_err(call, err, why);
    } else
        write_reply((struct write_call *)call);
}

static void append_answer(struct write_call *c, const struct client_effect *e)
{
    struct call *call = &c->call;
    if (e->err) {
        bool removed = e->err == RGKV_NOT_FOUND && call->about;
        commit_set_failure(c->h, removed ? RGKV_STALE : e->err); /* a buffered creation must not be sent by the close then */
        call_reply_err(call, removed ? RGKV_STALE : e->err, removed ? "the file was removed or replaced elsewhere" : e->why);
        return;
    }
    commit_appended(c->h);
    close_notice_stored(&c->h->notice, call, c->h->node, e->reply);
    attr_changed(call->m, c->h->node, e->reply, ATTR_APPENDED);
    write_reply(c);
}

static void write_append(struct call *call, enum rgkv_err err, const char *why);

static void write_append_done(struct call *call, const struct client_effect *e)
{
    struct write_call *c = (struct write_call *)call;
    struct mount *m = call->m;
    call->bypasses_buffer = false;
    if (held_retries(call, c->h->node, e))
        write_append(call, RGKV_OK, "");
    else
        append_answer(c, e);
    park_check(m); /* a removal may wait for it */
}

static void write_orphan(struct write_call *c);

static bool is_unblocked(const struct mount *m, const struct inode *n) { return !inode_writeback_blocked(n); }

/* One write, one Append: exactly once, never buffered, the offset is the store's. Beside a removal or a rename it waits, and goes to the
 * orphan or to the new name. */
static void write_append(struct call *call, enum rgkv_err err, const char *why)
{
    struct write_call *c = (struct write_call *)call;
    if (!err && inode_writeback_blocked(c->h->node)) {
        park(call, c->h->node, is_unblocked, write_append);
        return;
    }
    if (!err && c->h->node->orphan) {
        write_orphan(c);
        return;
    }
    if (err) {
        call_reply_err(call, err, why);
        return;
    }
    struct kv_request q = {.op = KV_APPEND, .flags = call->clears_suid ? KV_CLEAR_SUID : 0, .data = data_of(c), .mode = dirty_mode(c->h, call),
                           .uid = c->h->dirty.uid, .gid = c->h->dirty.gid};
    q.flags |= close_notice_flag(call);
    if (handle_has_pending(c->h)) /* The append carries the buffered creation. */
        call->stamp = MIN(call->stamp, c->h->pending.stamp);
    call->bypasses_buffer = true;
    call_ask_node(call, c->h->node, &q, write_append_done);
}

static void write_through(struct call *call, enum rgkv_err err, const char *why);

static void write_through_done(struct call *call, const struct client_effect *e)
{
    struct write_call *c = (struct write_call *)call;
    struct mount *m = call->m;
    direct_replied(c->h, call, c->data.len, e);
    if (held_retries(call, c->h->node, e))
        write_through(call, RGKV_OK, "");
    else if (e->err)
        call_reply_err(call, e->err, e->why);
    else
        write_reply(c);
    park_check(m);
}

/* Bypasses the write buffer (open/direct.h). */
static void write_through(struct call *call, enum rgkv_err err, const char *why)
{
    struct write_call *c = (struct write_call *)call;
    if (err)
        call_reply_err(call, err, why);
    else if (!direct_may_send(call->m, call->node))
        park(call, call->node, direct_may_send, write_through);
    else if (call->node->orphan)
        write_orphan(c);
    else
        direct_send(c->h, call, c->offset, data_of(c), write_through_done);
}

/* Pages of a map come through whichever file the kernel likes: who syncs the map, or reads the file, may have another one. */
static bool commits_at_once(const struct write_call *c, bool is_short)
{
    enum commit_mode mode = c->call.m->options->commit;
    if (sqlite_ends_region(c->h, c->offset, c->data.len))
        return true;
    return c->synchronous || mode == COMMIT_WRITE || appends(c) || c->of_map || handle_contends(c->h) || (is_short && mode == COMMIT_AUTO);
}

/* Frees the buffer of a new value by a multipart upload, because a commit would publish half a file. The write is in
 * the buffer already, so a signal only ends the wait. */
static void write_upload(struct call *call, enum rgkv_err err, const char *why)
{
    struct write_call *c = (struct write_call *)call;
    const struct batch *pending = &c->h->pending;
    if (err && err != RGKV_CANCELLED)
        call_reply_err(call, err, why);
    else if (!err && pending->buffer.n)
        commit_make_room(c->h, call, write_upload);
    else if (!err && pending->upload && multipart_busy(pending->upload))
        multipart_wait(pending->upload, true, call, write_upload);
    else
        write_reply(c);
}

static void write_buffered(struct write_call *c, uint64_t offset, bool only_pages)
{
    struct handle *h = c->h;
    bool is_short = write_buffer_is_short_write(offset, c->data.len), must_send = dirty_exceeds_budget(h);
    bool commits = commits_at_once(c, is_short) || (must_send && !write_buffer_is_value(&h->pending.buffer));
    h->pending.deferred.any |= is_short && !commits;
    h->pending.marked = commits; /* only a write that is answered by the outcome can be taken back */
    commit_schedule(h, &c->call);
    h->pending.only_pages = only_pages;
    if (commits)
        commit_own(h, &c->call, write_committed);
    else if (must_send)
        write_upload(&c->call, RGKV_OK, "");
    else
        write_reply(c);
}

/* O_APPEND behind a truncation that is buffered: both are one Put. */
static uint64_t write_offset(const struct write_call *c)
{
    return appends(c) ? dirty_size(c->h, 0) : c->offset;
}

static void write_to_buffer(struct call *call, enum rgkv_err err, const char *why)
{
    struct write_call *c = (struct write_call *)call;
    struct handle *h = c->h;
    if (err) {
        call_reply_err(call, err, why);
        return;
    }
    dirty_begin_value(h, c->offset);
    bool only_pages = c->of_map && (h->pending.only_pages || !handle_has_pending(h));
    uint64_t offset = write_offset(c);
    err = offset + c->data.len > call_size_max(call) ? RGKV_TOO_LARGE : dirty_write(h, call, offset, data_of(c));
    if (err == RGKV_BUSY)
        commit_make_room(h, call, write_to_buffer);
    else if (err) {
        commit_set_failure(h, handle_has_pending(h) ? err : RGKV_OK); /* a value that is not whole must not be published by the close */
        call_reply_err(call, err, call_has_holes(call) ? "a file holds at most 16 TiB"
                                                       : "a file holds at most 4 GiB until all nodes are upgraded");
    } else
        write_buffered(c, offset, only_pages);
}

static void write_orphan(struct write_call *c)
{
    enum rgkv_err err = orphan_write(c->h->node, c->offset, data_of(c), appends(c));
    if (err)
        call_reply_err(&c->call, err, "a deleted file that is still open can grow to 64 MiB, all of them together to 128 MiB");
    else
        write_reply(c);
}

static void write_begin(struct write_call *c)
{
    struct handle *h = c->h;
    enum rgkv_err err = commit_take_failure(h);
    if (err)
        call_reply_errno(&c->call, rgkv_err_errno(err)); /* of a commit that ran when nobody waited: recorded then */
    else if (lock_file_health(h->m, h->node) == LOCK_LOST)
        call_reply_err(&c->call, RGKV_FENCED, NULL);
    else if (c->of_map && lock_file_delegation(h->m, h->node) == DELEGATION_REFUSED)
        call_reply_err(&c->call, RGKV_IO, "a change through a mapping is lost: another mount has locked the file, too");
    else if (h->node->orphan)
        write_orphan(c);
    else if (c->direct && !appends(c) && direct_writes_through(h, c->offset, c->data.len))
        commit_own(h, &c->call, write_through);
    else if (!appends(c) || (write_buffer_is_value(&h->pending.buffer) && !h->pending.buffer.fresh))
        write_to_buffer(&c->call, RGKV_OK, "");
    else if (handle_is_dirty(h) && !dirty_only_creates(h))
        commit_own(h, &c->call, write_append);
    else
        write_append(&c->call, RGKV_OK, "");
}

static void write_after_retry(struct call *call, enum rgkv_err err, const char *why)
{
    if (err)
        call_reply_err(call, err, why);
    else
        write_begin((struct write_call *)call);
}

void fs_write(fuse_req_t req, fuse_ino_t ino, const char *buf, size_t size, off_t off, struct fuse_file_info *fi)
{
    if (ops_uring_refuses_write(req, size, off, fi))
        return;
    struct write_call *c = write_new(req, fi, off);
    buf_put(&c->data, bytes_of(buf, size));
    c->of_map = fi->writepage;
    if (c->of_map)
        handle_note_mapped(c->h);
    else
        failed_direct_write_begins(&c->h->failed_direct, c->offset, size);
    if (c->of_map || c->h->fresh.buffered) /* Without direct I/O the write also fills pages. */
        refresh_note_pages(c->h);
    c->direct = fi->flags & O_DIRECT && !c->of_map;
    c->at_end = fi->flags & O_APPEND;
    c->synchronous = fi->flags & O_DSYNC; /* O_SYNC has this bit, too */
    c->call.m->stats.writes++;
    c->h->users.writer_files = fi->lock_owner;
    if (appends(c))
        outdate_writes_of_others(c->h->node, c->h, c->h->node->last.size, UINT64_MAX);
    else
        outdate_writes_of_others(c->h->node, c->h, c->offset, c->offset + size);
    if (commit_lacks_space(c->h) && !c->h->commit.reported) /* There may be space again. */
        commit_own(c->h, &c->call, write_after_retry);
    else
        write_begin(c);
}
