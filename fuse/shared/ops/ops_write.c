#include <fcntl.h>

#include "fuse/shared/open/attr.h"
#include "fuse/shared/lock/file.h"
#include "fuse/shared/lock/flush.h"
#include "fuse/shared/lock/lanes.h"
#include "fuse/shared/lock/map_lock.h"
#include "fuse/shared/lock/refresh.h"
#include "fuse/shared/open/handle.h"
#include "fuse/shared/ops/ops.h"
#include "fuse/shared/ops/ops_uring.h"
#include "fuse/shared/ops/write_call.h"
#include "fuse/shared/open/mapping.h"
#include "fuse/shared/open/orphan.h"
#include "fuse/shared/open/race.h"
#include "fuse/shared/open/refused_pages.h"
#include "fuse/core/call/failed_write.h"
#include "fuse/core/call/park.h"
#include "fuse/core/call/sleep.h"
#include "fuse/shared/open/commit_timer.h"
#include "fuse/shared/open/margins.h"
#include "fuse/shared/open/siblings.h"
#include "fuse/shared/open/unfinished.h"

static void write_release(struct call *call)
{
    struct write_call *c = (struct write_call *)call;
    if (!c->of_map)
        failed_direct_write_ends(&c->h->failed_direct, c->offset + c->data.len, c->direct || c->h->uring.written, call->number != 0);
    else if (call->number == EIO && c->h->node->write_loss != RGKV_IO) /* Another mount's data wins: keep no copy. */
        commit_note_loss(c->h->node, RGKV_FENCED);
    else if (call->number)
        refused_pages_add(call->m, c->h->node, c->offset, buf_bytes(&c->data), call->number);
    buf_release(&c->data);
    c->h->direct.writes--;
    park_check(call->m); /* A reader may wait for the writer's next step. */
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
    c->call.opened = h->opened;
    c->offset = (uint64_t)off;
    call_node(&c->call, h->node);
    return c;
}

static bool appends(const struct write_call *c) { return c->at_end && !c->of_map; }

static struct bytes data_of(const struct write_call *c) { return buf_bytes(&c->data); }

static void write_reply(struct write_call *c)
{
    uint64_t *kernel_size = inode_kernel_size(c->h->node, c->h->node_id);
    *kernel_size = MAX(*kernel_size, c->offset + c->data.len);
    c->call.m->stats.write_bytes += c->data.len;
    if (!c->of_map)
        mapping_note_change(c->h->node, c->offset, c->offset + c->data.len);
    if (!appends(c))
        refused_pages_written(c->h->node, c->offset, data_of(c));
    call_reply_write(&c->call, c->data.len);
}

static void pages_dropped(struct call *call) { call_reply_errno(call, rgkv_err_errno(((struct write_call *)call)->refusal)); }

/* Answers with an error. Without direct I/O the kernel must first drop the refused bytes from its pages. */
static void write_fail(struct write_call *c, enum rgkv_err err, const char *why)
{
    if (!is_lack_of_space(err) || !c->h->fresh.buffered || c->direct || c->of_map) {
        call_reply_err(&c->call, err, why);
        return;
    }
    c->refusal = err;
    call_record(&c->call, rgkv_err_errno(err), *why ? why : rgkv_err_sentence(err));
    failed_write_drop_pages(lane_notifier(c->call.m, c->h->node), &c->call, c->h->node_id, c->offset, c->data.len, pages_dropped);
}

static void write_begin(struct call *call, enum rgkv_err err, const char *why);

/* True if the write-back of a mapping goes on waiting for disk space. The wait has a limit, because its program cannot
 * be killed meanwhile. Once a page is refused, the file's other pages do not wait. */
static bool page_waits(const struct write_call *c)
{
    return c->of_map && !refused_pages_errno(c->h->node) && mount_now_us(c->call.m) - c->call.started_us < SPACE_WAIT_US;
}

/* Answers a write that has waited for the store. A commit may be refused because of other writes in it, so a write in
 * place is then retried in its own request. */
static void write_ended(struct call *call, enum rgkv_err err, const char *why)
{
    struct write_call *c = (struct write_call *)call;
    if (is_lack_of_space(err) && !c->alone && !write_buffer_is_value(&c->h->pending.buffer)) {
        c->alone = true;
        write_begin(call, RGKV_OK, "");
    } else if (err == RGKV_NO_SPACE && page_waits(c)) {
        call->since_us = mount_now_us(call->m); /* The cluster has answered, so the time-out restarts. */
        call_sleep(call, SPACE_RETRY_MS, write_begin);
    } else if (err)
        write_fail(c, err, why);
    else
        write_reply(c);
}

static void append_answer(struct write_call *c, const struct client_effect *e)
{
    struct call *call = &c->call;
    if (e->err) {
        bool removed = e->err == RGKV_NOT_FOUND && (call->about || inode_name_is_stale(c->h->node));
        commit_fail_value(c->h, removed ? RGKV_STALE : e->err); /* a buffered creation must not be sent by the close then */
        write_fail(c, removed ? RGKV_STALE : e->err, removed ? "the file was removed or replaced elsewhere" : e->why);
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
    else if (!race_retries(call, c->h->node, e, write_append))
        append_answer(c, e);
    park_check(m); /* a removal may wait for it */
}

static void write_orphan(struct write_call *c);

static bool is_unblocked(const struct call *c, const struct inode *n) { return !inode_writeback_blocked(n); }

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
        write_fail(c, err, why);
        return;
    }
    struct kv_request q = {.op = KV_APPEND, .flags = call->clears_suid ? KV_CLEAR_SUID : 0, .data = data_of(c), .mode = dirty_mode(c->h, call),
                           .uid = c->h->dirty.uid, .gid = c->h->dirty.gid};
    q.flags |= KV_UNCLOSED;
    q.hold = c->h->hold.number;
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
    else
        write_ended(call, e->err, e->why);
    park_check(m);
}

/* Bypasses the write buffer (open/direct.h). */
static void write_through(struct call *call, enum rgkv_err err, const char *why)
{
    struct write_call *c = (struct write_call *)call;
    c->alone = true;
    if (err)
        write_ended(call, err, why);
    else if (!direct_may_send(call, call->node))
        park(call, call->node, direct_may_send, write_through);
    else if (call->node->orphan)
        write_orphan(c);
    else
        direct_send(c->h, call, c->offset, data_of(c), write_through_done);
}

/* True if a short write may be buffered. That is not so in a visible new value of a program that uses locks, not even
 * with -o commit=close: that file may be the journal of a locked one, and a late refusal would prevent the rollback.
 *
 * The write is always buffered while another descriptor with the same node id holds the file. It would otherwise wait
 * for the hold with the kernel's inode lock taken, and the holder needs that lock to finish. */
static bool defers_short_write(struct handle *h)
{
    if (dirty_awaits_hold(h) && hold_of(h->node)->node_id == h->node_id)
        return true;
    if (h->m->options->commit != COMMIT_CLOSE)
        return hold_may_buffer(h) && !refresh_opener_uses_locks(h);
    bool is_visible_value = write_buffer_is_value(&h->pending.buffer) && !handle_hides_value(h);
    return !(is_visible_value && refresh_opener_uses_locks(h));
}

/* True if the write must wait for its commit. */
static bool commits_at_once(const struct write_call *c, bool is_short)
{
    struct handle *h = c->h;
    bool is_behind_unanswered = handle_has_pending(h) && h->pending.unanswered;
    bool contends = handle_contends(h) && !handle_hides_value(h) && h->hold.state != HOLD_OPEN;
    return c->synchronous || h->m->options->commit == COMMIT_WRITE || appends(c) || contends ||
           (is_short && !defers_short_write(h)) || is_behind_unanswered;
}

/* Fails a write to a new value. The value now lacks a part, so it is marked as failed and is not stored. A signal does
 * not fail the value, because programs repeat an interrupted write. */
static void value_write_failed(struct write_call *c, enum rgkv_err err, const char *why)
{
    if (err != RGKV_CANCELLED || c->call.timed_out)
        commit_fail_value(c->h, err == RGKV_CANCELLED ? RGKV_UNKNOWN : err);
    write_fail(c, err, why);
}

/* Sends the buffer of a new value as a multipart upload, because a commit would publish half a file. The write is in
 * the buffer already, so a signal only ends the wait. */
static void write_upload(struct call *call, enum rgkv_err err, const char *why)
{
    struct write_call *c = (struct write_call *)call;
    const struct batch *pending = &c->h->pending;
    if (err && (err != RGKV_CANCELLED || call->timed_out)) {
        value_write_failed(c, err, why);
    } else if (!err && write_buffer_is_value(&pending->buffer) && pending->buffer.n) {
        commit_upload(c->h, c->fits, call, write_upload);
    } else if (!err && pending->upload && !multipart_is_stored(pending->upload)) {
        multipart_wait(pending->upload, true, call, write_upload);
    } else {
        write_reply(c);
    }
}

static void write_buffered(struct write_call *c, bool is_short, bool commits)
{
    struct handle *h = c->h;
    bool uploads = write_buffer_is_value(&h->pending.buffer) && (!c->fits || dirty_exceeds_budget(h));
    h->pending.deferred.any |= is_short && !commits;
    commit_schedule(h, &c->call);
    if (commits)
        commit_change(h, &c->call, write_ended);
    else if (uploads)
        write_upload(&c->call, RGKV_OK, "");
    else
        write_reply(c);
}

/* An append is buffered only if fcntl(2) has set O_APPEND during a new value. */
static uint64_t write_offset(const struct write_call *c)
{
    return appends(c) ? dirty_size(c->h, 0) : c->offset;
}

/* True if a write may become a part of a new value, whose errors a later call reports. False for a locked or mapped
 * file, whose program needs each write's own result, except during a hidden replacement. */
static bool may_write_value(const struct handle *h)
{
    const struct write_buffer *b = &h->pending.buffer;
    bool is_replacement = write_buffer_is_value(b) && !b->fresh && !handle_updates(h);
    bool is_mapped = h->may_be_mapped && !h->fresh.buffered; /* With -o cache=S the flag is only an assumption. */
    return is_replacement || (!is_mapped && lock_file_health(h->m, h->node) == LOCK_UNLOCKED);
}

/* True if a pending value must be stored before this write in place. A mere truncation goes with the write instead, so
 * that other mounts do not see an empty file in between. */
static bool follows_value(const struct write_call *c)
{
    const struct write_buffer *b = &c->h->pending.buffer;
    return write_buffer_is_value(b) && !may_write_value(c->h) &&
           (b->written || b->fresh || c->offset + c->data.len > DATA_BYTES_MAX);
}

static void write_probed(struct call *call, const struct client_effect *e)
{
    margins_note(call->m, call->node, e);
    if (e->err && e->err != RGKV_NOT_FOUND)
        value_write_failed((struct write_call *)call, e->err, e->why);
    else
        write_begin(call, RGKV_OK, "");
}

/* Sends a probe for the margin of a new value, which costs less than an upload. Returns false if no probe is sent,
 * usually because the mount has a recent margin. */
static bool write_probes(struct write_call *c)
{
    struct key k;
    if (c->probed || c->h->pending.upload || !margins_write_probes(c->call.m, c->h->node) || tree_key(c->h->node, &k))
        return false;
    const struct kv_request q = margins_probe(key_bytes_of(&k));
    c->probed = true;
    call_ask(&c->call, &q, write_probed);
    return true;
}

/* Adds the write to the pending batch, and decides whether it is acknowledged before its commit. */
static void write_to_buffer(struct write_call *c)
{
    struct call *call = &c->call;
    struct handle *h = c->h;
    h->dirty.empty &= may_write_value(h);
    dirty_begin_value(h, c->offset);
    bool is_value = write_buffer_is_value(&h->pending.buffer);
    uint64_t offset = write_offset(c);
    bool is_short = write_buffer_is_short_write(offset, c->data.len);
    bool commits = commits_at_once(c, is_short) || (is_value && !may_write_value(h));
    if (is_value && !commits && write_probes(c))
        return;
    c->fits = dirty_may_buffer(h, offset, c->data.len);
    /* A database repeats a refused write, so the refusal must not fail its earlier writes to a new file. */
    bool may_be_repeated = is_value && h->pending.buffer.fresh && handle_is_rdwr(h);
    if (!c->fits && may_be_repeated && h->pending.accepted) {
        commit_own(h, call, write_begin);
        return;
    }
    commits |= !c->fits && (!is_value || may_be_repeated || (is_short && !dirty_awaits_hold(h)));
    enum rgkv_err err = offset + c->data.len > VALUE_BYTES_MAX ? RGKV_TOO_LARGE : dirty_write(h, offset, data_of(c), commits);
    if (err == RGKV_BUSY)
        commit_make_room(h, call, write_begin);
    else if (err) {
        commit_fail_value(h, err);
        call_reply_err(call, err, "a file holds at most 16 TiB");
    } else
        write_buffered(c, is_short, commits);
}

static void write_orphan(struct write_call *c)
{
    enum rgkv_err err = orphan_write(c->h->node, c->offset, data_of(c), appends(c));
    if (err)
        call_reply_err(&c->call, err, "a deleted file that is still open can grow to 64 MiB, all of them together to 128 MiB");
    else
        write_reply(c);
}

/* Stores the pages of a mapping. The kernel's size includes the buffered writes, so those are committed first. */
static void write_pages(struct call *call, enum rgkv_err err, const char *why)
{
    struct write_call *c = (struct write_call *)call;
    struct handle *earlier = handle_unpublished(call->node, call);
    if (err)
        write_ended(call, err, why);
    else if (earlier)
        commit_settle(earlier, call, write_pages);
    else
        write_back_pages(c, write_ended);
}

/* Chooses the path of a write. A write that has waited for another commit begins here again. */
static void write_begin(struct call *call, enum rgkv_err err, const char *why)
{
    struct write_call *c = (struct write_call *)call;
    struct handle *h = c->h;
    enum rgkv_err earlier = err ? RGKV_OK : commit_take_failure(h);
    if (earlier)
        commit_fail_value(h, earlier);
    if (err && write_buffer_is_value(&h->pending.buffer))
        value_write_failed(c, err, why);
    else if (err)
        write_ended(call, err, why);
    else if (earlier)
        call_reply_errno(call, rgkv_err_errno(earlier)); /* The commit has recorded it. */
    else if (lock_file_health(h->m, h->node) == LOCK_LOST)
        call_reply_err(&c->call, RGKV_FENCED, NULL);
    else if (c->of_map && lock_file_delegation(h->m, h->node) == DELEGATION_REFUSED)
        call_reply_err(&c->call, RGKV_IO, "a change through a mapping is lost: another mount has locked the file, too");
    else if (h->node->orphan)
        write_orphan(c);
    else if (unfinished_precedes_change(h, appends(c), call, write_begin))
        return;
    else if (c->of_map)
        commit_own(h, call, write_pages);
    else if (!appends(c) && (c->alone || (c->direct && direct_writes_through(h, c->offset, c->data.len))))
        commit_own(h, &c->call, write_through);
    else if (follows_value(c))
        commit_own(h, call, write_begin);
    else if (!appends(c) || (write_buffer_is_value(&h->pending.buffer) && !h->pending.buffer.fresh))
        write_to_buffer(c);
    else if (handle_is_dirty(h) && !dirty_only_creates(h))
        commit_own(h, &c->call, write_append);
    else
        write_append(&c->call, RGKV_OK, "");
}

void fs_write(fuse_req_t req, fuse_ino_t ino, const char *buf, size_t size, off_t off, struct fuse_file_info *fi)
{
    if (ops_uring_refuses_write(req, size, off, fi))
        return;
    struct write_call *c = write_new(req, fi, off);
    buf_put(&c->data, bytes_of(buf, size));
    c->of_map = fi->writepage;
    if (c->of_map) {
        handle_note_mapped(c->h);
        c->call.stamp = lock_flush_pages_stamp(c->call.m, c->h->node);
    } else {
        failed_direct_write_begins(&c->h->failed_direct, c->offset, size);
        mapping_note_change(c->h->node, c->offset, c->offset + size);
    }
    map_lock_note_change(c->h);
    if (c->of_map || c->h->fresh.buffered) /* Without direct I/O the write also fills pages. */
        refresh_note_pages(c->h);
    c->direct = fi->flags & O_DIRECT && !c->of_map;
    c->at_end = fi->flags & O_APPEND;
    c->synchronous = fi->flags & O_DSYNC; /* O_SYNC has this bit, too */
    c->call.m->stats.writes++;
    c->h->users.writer_files = fi->lock_owner;
    write_begin(&c->call, RGKV_OK, "");
}
