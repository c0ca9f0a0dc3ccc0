#include "fuse/shared/open/commit.h"

#include <utlist.h>

#include "fuse/core/call/park.h"
#include "fuse/core/call/sleep.h"
#include "fuse/shared/open/attr.h"
#include "fuse/shared/open/commit_wait.h"
#include "fuse/shared/open/handle.h"
#include "fuse/shared/open/margins.h"
#include "fuse/shared/open/orphan.h"
#include "fuse/shared/open/race.h"

#define FILE_GONE "the file was removed or replaced elsewhere"

/* The background call that carries a commit. */
struct commit_call {
    struct call call;
    struct handle *h;
};

/* ---- committing ---- */

static bool is_in_place(const struct handle *h) { return !h->commit.batch.buffer.whole && !h->commit.batch.upload; }

/* True if the commit is *late*: it waits for space, and its file is closed. A late commit is conditional on the
 * version, so that it cannot damage newer contents. A fresh value is excluded, because it is sent as Put-if-empty. */
static bool is_late(const struct handle *h) { return h->commit.stall && h->released && !h->commit.batch.buffer.fresh; }

static void commit_request(struct handle *h, struct kv_request *ret_q)
{
    struct batch *b = &h->commit.batch;
    bool has_holds = mount_format(h->m) >= FORMAT_HOLDS;
    *ret_q = (struct kv_request){.mode = h->dirty.mode,
                                 .uid = h->dirty.uid,
                                 .gid = h->dirty.gid,
                                 .now_ns = h->commit.stall ? mount_wall_ns() : h->dirty.mtime_ns,
                                 .hold = h->hold.number,
                                 .asks_margin = true};
    if (h->dirty.clear_suid)
        ret_q->flags |= KV_CLEAR_SUID;
    if (is_in_place(h))
        ret_q->flags |= KV_BASE_BEFORE;
    if (b->upload) {
        multipart_request(b->upload, ret_q);
        write_buffer_condition(&b->buffer, ret_q);
    } else
        write_buffer_request(&b->buffer, ret_q);
    if (write_buffer_has_gaps(&b->buffer))
        ret_q->flags |= KV_PUNCH;
    ret_q->acknowledged = batch_may_overdraw(b) && (ret_q->op == KV_PATCH || has_holds);
    if (ret_q->op == KV_PUT && !h->node->ino && has_holds)
        ret_q->parent_ns = h->dirty.parent_ns && !h->commit.stall ? h->dirty.parent_ns : mount_wall_ns();
    if (is_late(h)) {
        ret_q->flags |= KV_IF_VERSION;
        ret_q->version = h->commit.stalled.version;
    }
    deferred_request(&b->deferred, ret_q);
    ret_q->flags |= close_notice_commit_flag(&h->notice, !handle_has_pending(h));
}

/* `r` is NULL if nothing had to be sent. */
static void commit_succeeded(struct handle *h, const struct kv_reply *r)
{
    bool value_follows = write_buffer_is_value(&h->pending.buffer); /* Only the empty file was sent. */
    attr_changed(h->m, h->node, r, is_in_place(h) ? ATTR_IN_PLACE : ATTR_REPLACED);
    write_buffer_release(&h->commit.batch.buffer);
    if (h->commit.batch.upload)
        multipart_free(h->commit.batch.upload);
    h->commit.batch.upload = NULL;
    h->dirty.empty = !value_follows && r && r->has_attr && !r->attr.size; /* The file still has no value. */
    h->dirty.created = false;
    if (handle_is_rdwr(h) && !value_follows)
        h->flags &= ~O_TRUNC;  /* The value exists now, and further writes change it. */
    pin_drop(&h->version.pin); /* The handle reads its own writes. */
    hold_replied(h, false);
}

static void drop_pending(struct handle *h)
{
    h->failed_direct.own_end = 0;
    dirty_drop_upload(h);
    write_buffer_release(&h->pending.buffer);
    h->pending = (struct batch){0};
    pin_drop(&h->version.pin);
    dirty_update_lists(h);
}

void commit_discard_value(struct handle *h)
{
    h->commit.value_discarded = true; /* Later writes would go into the old value. */
    drop_pending(h);
}

void commit_note_loss(struct inode *n, enum rgkv_err err)
{
    bool invites_retry = err == RGKV_CANCELLED || err == RGKV_FULL || is_lack_of_space(err);
    if (handles_include_writer(n))
        n->write_loss = invites_retry ? RGKV_IO : err;
}

/* Records the failure of a new value, and moves the value back to the pending batch. If the value is still pending, the
 * failed commit was only to create the empty file. */
static void value_failed(struct handle *h, enum rgkv_err err)
{
    if (handle_has_pending(h)) {
        write_buffer_release(&h->commit.batch.buffer);
    } else {
        write_buffer_release(&h->pending.buffer);
        h->pending = h->commit.batch;
    }
    h->commit.batch = (struct batch){0};
    bool was_visible = !handle_hides_value(h) && !dirty_only_creates(h);
    h->commit.failed = err;
    h->commit.reported = !waits_omit_writer(h);
    if (err != RGKV_FENCED)
        return;
    if (was_visible) /* A hidden replacement concerns only its own descriptor. */
        commit_note_loss(h->node, err);
    commit_discard_value(h);
}

/* Handles the failure of writes in place. It drops both batches, because a later attempt could overwrite what another
 * writer has stored meanwhile. The exception is a commit without accepted writes that has timed out: nothing is lost
 * then, so the pending writes are kept. */
static void patch_failed(struct handle *h, enum rgkv_err err)
{
    bool has_lost = !write_buffer_empty(&h->commit.batch.buffer);
    write_buffer_release(&h->commit.batch.buffer);
    if (!has_lost && handle_has_pending(h) && (err == RGKV_UNREACHABLE || err == RGKV_UNKNOWN))
        return;
    if (has_lost || handle_has_pending(h))
        commit_note_loss(h->node, err);
    drop_pending(h);
}

static void commit_failed(struct handle *h, enum rgkv_err err)
{
    struct batch *b = &h->commit.batch;
    bool is_ftruncate =
        b->unanswered && b->buffer.whole && !b->buffer.written && !h->dirty.created && !(h->flags & O_TRUNC);
    h->m->stats.commit_failures++;
    if (is_ftruncate) /* The call gets the error, so no later write may empty the file. */
        write_buffer_release(&b->buffer);
    batch_undo(b);
    batch_undo(&h->pending); /* The queued calls get the same error. */
    if (write_buffer_is_value(&b->buffer))
        value_failed(h, err);
    else
        patch_failed(h, err);
}

static void advance_hold(struct handle *h);
static void commit_start(struct handle *h);

static void wake_waiters(struct handle *h, enum rgkv_err err, const char *why)
{
    handle_ref(h);
    h->commit.waking = true;
    wait_end_all(h, true, err, why);
    if (err)
        wait_end_all(h, false, err, why);
    h->commit.waking = false;
    if (err && h->released)
        write_buffer_release(&h->pending.buffer);
    if (err)
        commit_end_hold(h);
    else
        advance_hold(h);
    if (!err && !handle_committing(h) && handle_has_pending(h) && (h->commit.queued || h->released)) {
        commit_start(h);
    } else if (!handle_committing(h) && !dirty_is_blocked(h)) /* The file was unlinked here: nothing is left. */
        wait_end_all(h, false, err, why);
    struct mount *m = h->m;
    handle_unref(h);
    park_check(m);
}

static void commit_send(struct handle *h);

/* Another mount has created the file while its creation was buffered here. Without O_TRUNC its content stays. */
static bool retry_as_patch(struct handle *h, enum rgkv_err err)
{
    if (err != RGKV_VERSION || !h->commit.batch.buffer.whole || !h->commit.batch.buffer.fresh)
        return false;
    write_buffer_lost_race(&h->commit.batch.buffer);
    return true;
}

static void commit_ended(struct handle *h, enum rgkv_err err, const char *why, const struct kv_reply *r)
{
    if (!err)
        commit_succeeded(h, r);
    else
        commit_failed(h, err);
    wake_waiters(h, err, why);
}

static void send_request(struct call *c, enum rgkv_err err, const char *why);

static void commit_finish(struct handle *h, enum rgkv_err err, const char *why, const struct kv_reply *r)
{
    struct call *c = h->commit.call;
    if (err && waits_omit_writer(h))
        call_record(c, rgkv_err_errno(err), why);
    h->commit.call = NULL;
    h->commit.stall = RGKV_OK;
    h->m->shared->background -= 1;
    commit_ended(h, err, why, r);
    if (err && c->node->write_loss)
        call_record(c, rgkv_err_errno(c->node->write_loss), WRITES_LOST);
    call_end(c);
}

/* The reply has the file's attributes, and the bytes that were appended behind the truncated value. */
static void reconcile_done(struct call *c, const struct client_effect *e)
{
    struct handle *h = ((struct commit_call *)c)->h;
    bool done = false;
    if (held_retries(c, h->node, e)) {
        send_request(c, RGKV_OK, "");
        return;
    }
    enum rgkv_err err = e->err == RGKV_NOT_FOUND ? RGKV_STALE : e->err;
    if (!err)
        err = write_buffer_reconcile(&h->commit.batch.buffer, &e->reply->attr, e->reply->data, &done);
    if (err) {
        const char *too_much =
            "while the file was written anew here, others appended more than 1 MiB to it: it was not replaced";
        commit_finish(h, err, err == RGKV_CONFLICT ? too_much : e->why, NULL);
    } else if (done) { /* The stored value is newer than the truncation, and stays. */
        attr_changed(h->m, h->node, e->reply, ATTR_REPLACED);
        commit_finish(h, RGKV_OK, "", NULL);
    } else
        send_request(c, RGKV_OK, "");
}

/* The file has changed since it was truncated here. */
static void reconcile(struct call *c)
{
    struct handle *h = ((struct commit_call *)c)->h;
    call_ask_node(c, h->node,
                  &(struct kv_request){.op = KV_GET,
                                       .offset = h->commit.batch.buffer.truncated.size,
                                       .length = DATA_BYTES_MAX},
                  reconcile_done);
}

/* Passes a lack of space to the calls whose changes are in flight, and commits the rest of the batch without them. */
static void refuse_changes(struct handle *h, enum rgkv_err err, const char *why)
{
    h->m->stats.commit_failures++;
    batch_undo(&h->commit.batch);
    wait_end_each(&h->commit.waiting, wait_has_change, err, why);
    if (write_buffer_empty(&h->commit.batch.buffer))
        commit_finish(h, RGKV_OK, "", NULL);
    else
        send_request(h->commit.call, RGKV_OK, "");
}

static void send_pieces(struct handle *h);

/* Sends a stalled commit again. If the file is unlinked and closed, drops the writes instead, to free its space. */
static void stall_retry(struct call *c, enum rgkv_err err, const char *why)
{
    struct handle *h = ((struct commit_call *)c)->h;
    if (h->node->nameless && h->released && h->node->handles == h && !h->node_next)
        commit_finish(h, h->commit.batch.upload ? RGKV_STALE : RGKV_OK, FILE_GONE, NULL);
    else if (err)
        commit_finish(h, err, why, NULL);
    else
        send_pieces(h);
}

static void restart_timeouts(const struct commit_wait *list)
{
    for (; list; list = list->next)
        list->call->since_us = mount_now_us(list->call->m);
}

/* Makes accepted writes wait for space, and wakes the calls that must not wait with them. */
static void stall(struct handle *h, enum rgkv_err err, const char *why)
{
    if (!h->commit.stall)
        call_record(h->commit.call, rgkv_err_errno(err), "buffered writes wait until there is free space");
    if (!h->commit.stall || !h->released)
        h->commit.stalled = (struct stalled_file){h->node->last.version, h->node->last.size};
    h->commit.stall = err;
    h->dirty.created &= write_buffer_is_value(&h->commit.batch.buffer); /* A Patch is for a file that the store has. */
    call_sleep(h->commit.call, SPACE_RETRY_MS, stall_retry);
    batch_undo(&h->pending);
    restart_timeouts(h->commit.waiting);
    restart_timeouts(h->commit.queued);
    handle_ref(h);
    wait_end_each(&h->commit.waiting, wait_avoids_stall, err, why);
    wait_end_each(&h->commit.queued, wait_avoids_stall, err, why);
    commit_end_hold(h);
    park_check(h->m);
    handle_unref(h);
}

/* Handles every refusal of the batch in flight, or of one of its pieces. */
static void commit_refused(struct handle *h, enum rgkv_err err, const char *why)
{
    const struct batch *b = &h->commit.batch;
    bool may_retry = is_lack_of_space(err) && !(b->upload && multipart_failed(b->upload));
    switch (may_retry ? batch_space_remedy(b) : SPACE_FAIL) {
    case SPACE_UNDO:
        refuse_changes(h, err, why);
        break;
    case SPACE_WAIT:
        stall(h, err, why);
        break;
    case SPACE_FAIL:
        commit_finish(h, err, why, NULL);
        break;
    }
}

/* Handles the STAT after a late commit has found another version of the file. If only the attributes have changed, the
 * commit is sent again. Otherwise its writes are dropped. */
static void late_compared(struct call *c, const struct client_effect *e)
{
    struct handle *h = ((struct commit_call *)c)->h;
    struct stalled_file *was = &h->commit.stalled;
    if (e->err || e->reply->attr.base > was->version || e->reply->attr.size != was->size) {
        commit_finish(h, RGKV_STALE, FILE_GONE, NULL);
        return;
    }
    was->version = e->reply->attr.version;
    send_request(c, RGKV_OK, "");
}

/* Sends a follow-up request if the reply requires one, and then returns true. */
static bool goes_on(struct handle *h, const struct client_effect *e)
{
    struct call *c = h->commit.call;
    const struct batch *b = &h->commit.batch;
    if (race_retries(c, h->node, e, send_request))
        return true;
    if (held_retries(c, h->node, e) || (e->err == RGKV_STALE && b->upload && multipart_recount(b->upload)))
        send_request(c, RGKV_OK, "");
    else if (e->err == RGKV_VERSION && is_late(h))
        call_ask_node(c, h->node, &(struct kv_request){.op = KV_STAT}, late_compared);
    else if (e->err == RGKV_VERSION && b->buffer.whole && !b->buffer.fresh)
        reconcile(c);
    else
        return false;
    return true;
}

static void commit_done(struct call *c, const struct client_effect *e)
{
    struct handle *h = ((struct commit_call *)c)->h;
    const struct batch *b = &h->commit.batch;
    if (goes_on(h, e))
        return;
    h->margin = (struct margin){e->err ? 0 : e->reply->margin_bytes, mount_now_us(h->m)};
    if (!e->err || is_lack_of_space(e->err))
        margins_note(h->m, h->node, e);
    if (!e->err) {
        close_notice_stored(&h->notice, c, h->node, e->reply);
        hold_replied(h, b->unanswered && b->buffer.written && !e->request->fence.len);
    }
    bool again = retry_as_patch(h, e->err);
    bool creates = !h->node->ino && !inode_name_is_stale(h->node) && b->buffer.whole;
    bool gone = e->err == RGKV_NOT_FOUND && !creates; /* A creation can miss only its directory. */
    bool beaten = e->err == RGKV_VERSION; /* Another mount has begun the value, or changed the file, first. */
    if (again && !write_buffer_empty(&b->buffer)) {
        h->commit.call = NULL;
        call_end(c);
        commit_send(h);
        return;
    }
    /* A creation without writes loses nothing if another mount has created the file and removed it again. */
    bool needless = again || (gone && write_buffer_only_creates(&b->buffer));
    const char *cause = e->err == RGKV_STALE && b->upload ? MULTIPART_GONE : e->why;
    char *why = mem_strdup(gone || beaten ? FILE_GONE : cause); /* A waiter's request would free the effect. */
    if (e->err && !needless)
        commit_refused(h, gone || beaten ? RGKV_STALE : e->err, why);
    else
        commit_finish(h, RGKV_OK, why, needless ? NULL : e->reply);
    mem_free(why);
}

static void atime_done(struct call *c, const struct client_effect *e)
{
    struct handle *h = ((struct commit_call *)c)->h;
    char *why = mem_strdup(e->err == RGKV_NOT_FOUND ? FILE_GONE : e->why); /* A request would free the effect. */
    if (!e->err)
        h->commit.batch.deferred.attrs.set &= ~(uint32_t)KV_SET_ATIME;
    send_request(c, e->err == RGKV_NOT_FOUND ? RGKV_STALE : e->err, why);
    mem_free(why);
}

/* Sends the request that changes the value, after all pieces of a multipart upload are acknowledged. */
static void send_request(struct call *c, enum rgkv_err err, const char *why)
{
    struct handle *h = ((struct commit_call *)c)->h;
    struct kv_request q;
    if (err) {
        commit_refused(h, err, why);
        return;
    }
    commit_request(h, &q);
    if (batch_outlasts_timeout(&h->commit.batch))
        call_outlast_timeout(c);
    c->skips_space_wait = q.n_ranges > 0;           /* A refused write is retried separately, and waits there. */
    c->since_us = mount_now_us(h->m);               /* The pieces had timeouts of their own. */
    if (q.op == KV_PATCH && q.set & KV_SET_ATIME) { /* A Put has lost its race, and a Patch has no room for an atime. */
        q = (struct kv_request){.op = KV_SETATTR, .set = KV_SET_ATIME, .atime_ns = q.atime_ns};
        call_ask_node(c, h->node, &q, atime_done);
    } else
        call_ask_node(c, h->node, &q, commit_done);
}

static void send_pieces(struct handle *h)
{
    struct multipart *upload = h->commit.batch.upload;
    if (!upload) {
        send_request(h->commit.call, RGKV_OK, "");
        return;
    }
    multipart_retry(upload);
    multipart_wait(upload, true, h->commit.call, send_request);
}

static void commit_send(struct handle *h)
{
    struct commit_call *c = call_begin(h->m, NULL, h->released ? "release" : "commit", sizeof *c);
    struct batch *b = &h->commit.batch;
    c->h = h;
    c->call.stamp = b->stamp;
    c->call.opened = h->opened;
    call_node(&c->call, h->node);
    h->commit.call = &c->call;
    dirty_update_lists(h);
    if (b->upload)
        multipart_add(b->upload, &b->buffer, batch_may_overdraw(b));
    send_pieces(h);
}

/* True if the commit must open a hold, because it sends a new value that its writer may still extend. */
static bool opens_hold(const struct handle *h)
{
    const struct batch *b = &h->commit.batch;
    return write_buffer_is_value(&b->buffer) && !b->published && !h->released && !h->node->has_hold &&
           hold_suits(h->m, h->flags);
}

/* Sends commit.batch, and makes the queued calls wait for this commit. */
static void commit_launch(struct handle *h)
{
    h->m->stats.commits++;
    h->commit.failed = RGKV_OK; /* This is the retry. */
    h->commit.waiting = h->commit.queued;
    h->commit.queued = NULL;
    struct commit_wait *w;
    DL_FOREACH(h->commit.waiting, w)
        w->in_flight = true;
    if (h->node->orphan) { /* The file was unlinked here, and exists only in memory. */
        enum rgkv_err err = h->commit.batch.upload ? RGKV_TOO_LARGE : orphan_apply(h->node, &h->commit.batch.buffer);
        commit_ended(h, err, rgkv_err_sentence(err), NULL);
        return;
    }
    if (opens_hold(h))
        hold_begin(h, net_client_hold_begin(h->m->client));
    h->m->shared->background += 1;
    commit_send(h);
}

/* Stores the empty file, and leaves its written value pending. */
static void start_creation(struct handle *h, bool published)
{
    const struct batch *value = &h->pending;
    h->commit.batch = (struct batch){.since_us = value->since_us,
                                     .stamp = value->stamp,
                                     .published = published,
                                     .accepted = value->accepted};
    write_buffer_create(&h->commit.batch.buffer, false);
    commit_launch(h);
}

static bool needs_only_creation(const struct handle *h)
{
    const struct commit_wait *w = h->commit.queued;
    while (w && w->only_creation)
        w = w->next;
    return h->commit.queued && !w && h->dirty.created && handle_is_hidden(h) && h->pending.buffer.written;
}

/* True if a commit may start now. Otherwise writeback_unblock, the end of a hold, or wake_waiters starts it later. */
static bool may_start(const struct handle *h) { return !dirty_is_blocked(h) && !h->commit.waking; }

static void commit_start(struct handle *h)
{
    if (!may_start(h))
        return;
    ASSERT(!handle_committing(h) && handle_has_pending(h));
    if (needs_only_creation(h)) {
        start_creation(h, false);
        return;
    }
    dirty_fix_time(h);
    h->commit.batch = h->pending;
    h->pending = (struct batch){0};
    commit_launch(h);
}

/* ---- holds ---- */

static struct handle *resumable_sibling(const struct handle *h)
{
    for (struct handle *s = h->node->dirty; s; s = s->dirty.node_next) {
        bool is_due = s->commit.queued || s->released || (dirty_defers(s) && s->m->options->commit != COMMIT_CLOSE);
        if (s != h && is_due && handle_has_pending(s) && !handle_committing(s) && !s->commit.failed && may_start(s))
            return s;
    }
    return NULL;
}

/* Sends the rest of the value for a hold in HOLD_ENDING, and finishes the hold once that rest is stored. It does not
 * wait for a stalled commit, because the nodes would let the hold expire meanwhile. */
static void advance_hold(struct handle *h)
{
    bool is_sending = handle_committing(h) && h->commit.batch.ends_hold;
    bool has_rest = handle_has_pending(h) && h->pending.ends_hold && !h->commit.failed;
    if (h->hold.state != HOLD_ENDING)
        return;
    if ((is_sending || has_rest) && !h->commit.stall) {
        commit_soon(h);
        return;
    }
    handle_ref(h);
    hold_finish(h);
    for (struct handle *s; (s = resumable_sibling(h));)
        commit_start(s);
    park_check(h->m);
    handle_unref(h);
}

void commit_end_hold(struct handle *h)
{
    if (h->hold.state == HOLD_OPEN) {
        h->hold.state = HOLD_ENDING;
        h->commit.batch.ends_hold = true;
        h->pending.ends_hold = !handle_is_hidden(h);
    }
    advance_hold(h);
}

void commit_publish(struct handle *h)
{
    h->pending.published = true;
    commit_end_hold(h);
}

/* True if the holder could not finish its value while the call waits for it: the call comes from the holder's thread,
 * or the kernel has locked the file for the call. */
static bool blocks_holder(const struct handle *h, const struct call *c)
{
    const struct handle *holder = hold_of(h->node);
    return handle_is_of_thread(holder, c) || c->renames || (c->changes && h->node_id == holder->node_id);
}

/* ---- waiting ---- */

static void wait_begin(struct commit_wait *w)
{
    struct handle *h = w->h;
    if (h->commit.stall && wait_avoids_stall(w))
        wait_end(w, h->commit.stall, "");
    else if (!w->in_flight && dirty_awaits_hold(h) && blocks_holder(h, w->call))
        commit_end_hold(hold_of(h->node));
    else if (!handle_committing(h))
        commit_start(h);
}

static void commit_for(struct handle *h, struct call *c, call_then *then, enum wait_kind kind)
{
    if (handle_is_dirty(h))
        wait_begin(wait_add(h, c, then, handle_committing(h) && !handle_has_pending(h), kind));
    else
        then(c, RGKV_OK, "");
}

static void settle_for(struct handle *h, struct call *c, call_then *then, enum wait_kind kind)
{
    if (!handle_is_hidden(h) || (h->dirty.created && !h->pending.buffer.written)) {
        commit_for(h, c, then, kind);
    } else if (handle_committing(h) || h->dirty.created) {
        struct commit_wait *w = wait_add(h, c, then, handle_committing(h), kind);
        w->only_creation = true;
        wait_begin(w);
    } else {
        then(c, RGKV_OK, "");
    }
}

void commit_own(struct handle *h, struct call *c, call_then *then) { commit_for(h, c, then, WAIT_OWN); }
void commit_change(struct handle *h, struct call *c, call_then *then) { commit_for(h, c, then, WAIT_CHANGE); }
void commit_await(struct handle *h, struct call *c, call_then *then) { commit_for(h, c, then, WAIT_OTHER); }
void commit_settle(struct handle *h, struct call *c, call_then *then) { settle_for(h, c, then, WAIT_OTHER); }
void commit_settle_briefly(struct handle *h, struct call *c, call_then *then) { settle_for(h, c, then, WAIT_BRIEF); }

void commit_give_up(struct handle *h, struct call *c, call_then *then)
{
    call_sleep(c, 1, then);
    call_cancel(h->commit.call);
}

void commit_soon(struct handle *h)
{
    if (!handle_committing(h) && handle_has_pending(h))
        commit_start(h);
}

void commit_creation_soon(struct handle *h)
{
    if (!may_start(h))
        return;
    if (h->pending.buffer.written && !dirty_defers(h)) {
        start_creation(h, true);
    } else {
        h->pending.published = !h->pending.buffer.written;
        commit_start(h);
    }
}

void commit_resume(struct handle *h)
{
    advance_hold(h);
    if (handle_committing(h))
        return; /* The end of that commit serves the queue. */
    if (handle_has_pending(h) && (h->commit.queued || h->released))
        commit_start(h);
    else if (h->commit.queued) /* An orphan has taken the writes, or they were discarded. */
        wait_end_all(h, false, commit_take_failure(h), "");
}

void commit_and_release(struct handle *h)
{
    handle_ref(h);
    h->released = true;
    if (!handles_include_writer(h->node))
        h->node->write_loss = RGKV_OK;
    if (h->commit.failed)
        write_buffer_release(&h->pending.buffer); /* The program or the error log has the error. */
    commit_soon(h);
    commit_end_hold(h);
    park_check(h->m); /* A reader may wait for the writer's next step. */
    handle_unref(h);
}

/* ---- values that are too large for one request ---- */

void commit_upload(struct handle *h, bool accepted, struct call *c, call_then *then)
{
    struct batch *b = &h->pending;
    enum rgkv_err err = b->upload ? multipart_failed(b->upload) : RGKV_OK;
    if (err) {
        then(c, err, multipart_why(b->upload));
        return;
    }
    if (b->upload && !multipart_has_room(b->upload)) {
        multipart_retry(b->upload);
        multipart_wait(b->upload, false, c, then);
        return;
    }
    if (!b->upload)
        b->upload = multipart_new(h->m, h->node, accepted && batch_may_overdraw(b));
    multipart_add(b->upload, &b->buffer, accepted && batch_may_overdraw(b));
    dirty_update_lists(h);
    then(c, RGKV_OK, "");
}

void commit_make_room(struct handle *h, struct call *c, call_then *then)
{
    if (!write_buffer_is_value(&h->pending.buffer))
        commit_own(h, c, then);
    else if (handle_committing(h)) /* The commit in flight only creates the empty file. */
        wait_begin(wait_add(h, c, then, true, WAIT_OWN));
    else
        commit_upload(h, true, c, then);
}

/* ---- outcomes without a commit ---- */

static void changed_in_store(struct handle *h, bool drops_pending)
{
    if (drops_pending)
        write_buffer_release(&h->pending.buffer);
    h->dirty.empty = h->dirty.created = h->dirty.replaces = false;
    h->commit.failed = RGKV_OK;
    pin_drop(&h->version.pin);
    dirty_update_lists(h);
}

void commit_appended(struct handle *h) { changed_in_store(h, dirty_only_creates(h)); }
void commit_cloned(struct handle *h) { changed_in_store(h, true); }

void commit_to_orphan(struct inode *n)
{
    if (!n->last.type && n->handles) {
        const struct dirty *d = &n->handles->dirty;
        n->last = (struct kv_attr){.type = KV_FILE, .mode = d->mode, .uid = d->uid, .gid = d->gid};
    }
    for (struct handle *h = n->handles; h; h = h->node_next) {
        struct write_buffer *b = &h->pending.buffer;
        if (handle_committing(h) || write_buffer_empty(b))
            continue;
        if (b->whole && b->fresh && orphan_size(n))
            write_buffer_lost_race(b); /* Another handle has begun the value. */
        if (h->pending.upload || orphan_apply(n, b))
            commit_note_loss(n, RGKV_TOO_LARGE);
        h->commit.failed = RGKV_OK;
        h->dirty.created = false;
        dirty_apply_attrs(h, &n->last);
        dirty_drop_upload(h);
        write_buffer_release(b);
    }
}

void commit_fail_value(struct handle *h, enum rgkv_err err)
{
    if (!write_buffer_is_value(&h->pending.buffer))
        return;
    h->commit.failed = err;
    h->commit.reported = true;
}

enum rgkv_err commit_take_failure(struct handle *h)
{
    enum rgkv_err err = h->commit.reported && !h->commit.value_discarded ? RGKV_OK : h->commit.failed;
    h->commit.reported = true;
    return h->node->write_loss ? h->node->write_loss : err;
}
