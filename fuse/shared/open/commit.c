#include "fuse/shared/open/commit.h"

#include <utlist.h>

#include "fuse/core/call/park.h"
#include "fuse/core/call/sleep.h"
#include "fuse/shared/open/attr.h"
#include "fuse/shared/open/handle.h"
#include "fuse/shared/open/orphan.h"
#include "fuse/shared/open/race.h"

#define IDLE_US 1000000u
#define IDLE_CHECK_MS 200u
#define FILE_GONE "the file was removed or replaced elsewhere"

enum wait_kind { WAIT_OWN, WAIT_CHANGE, WAIT_OTHER, WAIT_BRIEF }; /* In the order of the functions in commit.h. */

struct commit_wait {
    struct handle *h;
    struct call *call;
    call_then *then;
    bool in_flight; /* In commit.waiting; else in commit.queued. */
    enum wait_kind kind;
    void (*cancel_before)(struct call *c);
    struct commit_wait *prev, *next;
};

/* The background call that carries a commit. */
struct commit_call {
    struct call call;
    struct handle *h;
};

/* ---- waiting ---- */

static struct commit_wait **list_of(struct commit_wait *w)
{
    return w->in_flight ? &w->h->commit.waiting : &w->h->commit.queued;
}

static void wait_end(struct commit_wait *w, enum rgkv_err err, const char *why)
{
    struct call *c = w->call;
    call_then *then = w->then;
    DL_DELETE(*list_of(w), w);
    c->cancel = w->cancel_before;
    c->waits = NULL;
    mem_free(w);
    then(c, err, why);
}

/* Ends the wait of an interrupted call. The commit continues, since it may carry acknowledged writes. A change that
 * cannot be undone must not be repeated, so it does not get EINTR. */
static void wait_cancel(struct call *c)
{
    struct commit_wait *w = c->waits;
    if (w->kind == WAIT_CHANGE && (w->in_flight || w->h->pending.unanswered != 1)) {
        wait_end(w, RGKV_UNKNOWN, "interrupted; the change may or may not be applied");
        return;
    }
    if (w->kind == WAIT_CHANGE)
        batch_undo(&w->h->pending);
    wait_end(w, RGKV_CANCELLED, rgkv_err_sentence(RGKV_CANCELLED));
}

static void wait_add(struct handle *h, struct call *c, call_then *then, bool in_flight, enum wait_kind kind)
{
    struct commit_wait *w = mem_zalloc(sizeof *w);
    *w = (struct commit_wait){
        .h = h, .call = c, .then = then, .in_flight = in_flight, .kind = kind, .cancel_before = c->cancel};
    if (!c->node)
        call_node(c, h->node);
    c->cancel = wait_cancel;
    c->waits = w;
    DL_APPEND(*list_of(w), w);
}

static void wait_end_all(struct handle *h, bool in_flight, enum rgkv_err err, const char *why)
{
    struct commit_wait **list = in_flight ? &h->commit.waiting : &h->commit.queued;
    while (*list)
        wait_end(*list, err, why);
}

/* Ends the waits that `matches` selects. A woken call may change the list, so the search restarts after each. */
static void wait_end_each(struct commit_wait **list, bool (*matches)(const struct commit_wait *w), enum rgkv_err err,
                          const char *why)
{
    for (struct commit_wait *w = *list; w;) {
        bool ends = matches(w);
        if (ends)
            wait_end(w, err, why);
        w = ends ? *list : w->next;
    }
}

static bool has_change(const struct commit_wait *w) { return w->kind == WAIT_CHANGE; }
static bool avoids_stall(const struct commit_wait *w)
{
    return w->kind == WAIT_BRIEF || w->call->changes || w->call->renames;
}

/* ---- committing ---- */

static bool is_in_place(const struct handle *h)
{
    return (!h->commit.batch.buffer.whole && !h->commit.batch.upload) || handle_updates(h);
}

static void commit_request(struct handle *h, struct kv_request *ret_q)
{
    *ret_q = (struct kv_request){.mode = h->dirty.mode,
                                 .uid = h->dirty.uid,
                                 .gid = h->dirty.gid,
                                 .now_ns = h->dirty.mtime_ns};
    if (h->dirty.clear_suid)
        ret_q->flags |= KV_CLEAR_SUID;
    if (is_in_place(h))
        ret_q->flags |= KV_BASE_BEFORE;
    if (h->commit.batch.upload) {
        multipart_request(h->commit.batch.upload, ret_q);
        write_buffer_condition(&h->commit.batch.buffer, ret_q);
    } else
        write_buffer_request(&h->commit.batch.buffer, ret_q);
    if (write_buffer_has_gaps(&h->commit.batch.buffer))
        ret_q->flags |= KV_PUNCH;
    ret_q->asks_margin = true;
    ret_q->acknowledged = ret_q->op == KV_PATCH && !h->commit.batch.unanswered;
    if (h->commit.stall && h->released) { /* The writer is gone, so its late writes must not go into newer contents. */
        ret_q->flags |= KV_IF_VERSION;
        ret_q->version = h->commit.stalled_version;
    }
    deferred_request(&h->commit.batch.deferred, ret_q);
    ret_q->flags |= close_notice_commit_flag(&h->notice, !handle_has_pending(h));
}

/* `r` is NULL if nothing had to be sent. */
static void commit_succeeded(struct handle *h, const struct kv_reply *r)
{
    attr_changed(h->m, h->node, r, is_in_place(h) ? ATTR_IN_PLACE : ATTR_REPLACED);
    write_buffer_release(&h->commit.batch.buffer);
    if (h->commit.batch.upload)
        multipart_free(h->commit.batch.upload);
    h->commit.batch.upload = NULL;
    h->dirty.empty = r && r->has_attr && !r->attr.size; /* A file that was only created still has no value. */
    h->dirty.created = false;
    if (handle_is_rdwr(h))
        h->flags &= ~O_TRUNC;  /* The value exists now, and further writes change it. */
    pin_drop(&h->version.pin); /* The handle reads its own writes. */
}

static bool owned(const struct commit_wait *list)
{
    while (list && list->kind != WAIT_OWN && list->kind != WAIT_CHANGE)
        list = list->next;
    return list != NULL;
}

/* True if no waiter would report a failure to the writer. */
static bool writer_is_absent(const struct handle *h) { return !owned(h->commit.waiting) && !owned(h->commit.queued); }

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

/* Returns the failed value to the pending batch, which is empty: no change is buffered behind a value in flight. */
static void value_failed(struct handle *h, enum rgkv_err err)
{
    ASSERT(!handle_has_pending(h));
    write_buffer_release(&h->pending.buffer);
    h->pending = h->commit.batch;
    h->commit.batch = (struct batch){0};
    bool was_visible = !handle_hides_value(h) && !dirty_only_creates(h);
    h->commit.failed = err;
    h->commit.reported = !writer_is_absent(h);
    if (err != RGKV_FENCED)
        return;
    if (was_visible) /* A hidden replacement concerns only its own descriptor. */
        commit_note_loss(h->node, err);
    commit_discard_value(h);
}

/* Drops both batches. A later attempt could overwrite what another writer has stored meanwhile. */
static void patch_failed(struct handle *h, enum rgkv_err err)
{
    if (!write_buffer_empty(&h->commit.batch.buffer) || handle_has_pending(h))
        commit_note_loss(h->node, err);
    write_buffer_release(&h->commit.batch.buffer);
    drop_pending(h);
}

static void commit_failed(struct handle *h, enum rgkv_err err)
{
    h->m->stats.commit_failures++;
    batch_undo(&h->commit.batch);
    batch_undo(&h->pending); /* The queued calls get the same error. */
    if (write_buffer_is_value(&h->commit.batch.buffer))
        value_failed(h, err);
    else
        patch_failed(h, err);
}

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
    if (!err && !handle_committing(h) && handle_has_pending(h) && (h->commit.queued || h->released)) {
        commit_start(h);
    } else if (!handle_committing(h)) /* The file was unlinked here, so nothing is left to wait for. */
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
    if (err && writer_is_absent(h))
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

/* True if the acknowledged part of the batch in flight is stored even if the unanswered changes are refused. Besides
 * writes in place, that holds for an ftruncate to 0 with O_RDWR, which all programs of this mount may have seen. */
static bool survives_refusal(const struct handle *h)
{
    const struct batch *b = &h->commit.batch;
    if (!write_buffer_is_value(&b->buffer))
        return b->unanswered || b->buffer.resized;
    return b->unanswered && handle_updates(h) && !b->mark.written && !b->upload;
}

/* Passes a lack of space to the calls whose changes are in flight, and commits the rest of the batch without them. */
static void refuse_changes(struct handle *h, enum rgkv_err err, const char *why)
{
    h->m->stats.commit_failures++;
    batch_undo(&h->commit.batch);
    wait_end_each(&h->commit.waiting, has_change, err, why);
    if (write_buffer_empty(&h->commit.batch.buffer))
        commit_finish(h, RGKV_OK, "", NULL);
    else
        send_request(h->commit.call, RGKV_OK, "");
}

/* Sends a stalled commit again. If the file is unlinked and closed, drops the writes instead, to free its space. */
static void stall_retry(struct call *c, enum rgkv_err err, const char *why)
{
    struct handle *h = ((struct commit_call *)c)->h;
    if (h->node->nameless && h->released && h->node->handles == h && !h->node_next)
        commit_finish(h, RGKV_OK, "", NULL);
    else
        send_request(c, err, why);
}

/* Makes acknowledged writes wait for space, and wakes the calls that must not wait with them. */
static void stall(struct handle *h, enum rgkv_err err, const char *why)
{
    if (!h->commit.stall)
        call_record(h->commit.call, rgkv_err_errno(err), "buffered writes wait until there is free space");
    if (!h->commit.stall || !h->released)
        h->commit.stalled_version = h->node->last.version;
    h->commit.stall = err;
    h->dirty.created = false; /* A Patch is for a file that the store has. */
    call_sleep(h->commit.call, SPACE_RETRY_MS, stall_retry);
    batch_undo(&h->pending);
    wait_end_each(&h->commit.waiting, avoids_stall, err, why);
    wait_end_each(&h->commit.queued, avoids_stall, err, why);
    park_check(h->m);
}

static void commit_done(struct call *c, const struct client_effect *e)
{
    struct handle *h = ((struct commit_call *)c)->h;
    struct multipart *upload = h->commit.batch.upload;
    if (race_retries(c, h->node, e, send_request))
        return;
    if (held_retries(c, h->node, e) || (e->err == RGKV_STALE && upload && multipart_recount(upload))) {
        send_request(c, RGKV_OK, "");
        return;
    }
    if (e->err == RGKV_VERSION && h->commit.batch.buffer.whole && !h->commit.batch.buffer.fresh) {
        reconcile(c);
        return;
    }
    h->margin = (struct margin){e->err ? 0 : e->reply->margin_bytes, mount_now_us(h->m)};
    if (!e->err)
        close_notice_stored(&h->notice, c, h->node, e->reply);
    bool again = retry_as_patch(h, e->err);
    bool creates = !h->node->ino && !inode_name_is_stale(h->node) && h->commit.batch.buffer.whole;
    bool gone = e->err == RGKV_NOT_FOUND && !creates; /* A creation can miss only its directory. */
    bool beaten = e->err == RGKV_VERSION; /* Another mount has begun the value, or changed the file, first. */
    enum rgkv_err err = gone || beaten ? RGKV_STALE : e->err;
    if (again && !write_buffer_empty(&h->commit.batch.buffer)) {
        h->commit.call = NULL;
        call_end(c);
        commit_send(h);
        return;
    }
    /* A creation without writes loses nothing if another mount has created the file and removed it again. */
    bool needless = again || (gone && write_buffer_only_creates(&h->commit.batch.buffer));
    const char *cause = e->err == RGKV_STALE && upload ? MULTIPART_GONE : e->why;
    char *why = mem_strdup(gone || beaten ? FILE_GONE : cause); /* A waiter's request would free the effect. */
    if (is_lack_of_space(err) && survives_refusal(h))
        refuse_changes(h, err, why);
    else if (is_lack_of_space(err) && !write_buffer_is_value(&h->commit.batch.buffer))
        stall(h, err, why);
    else
        commit_finish(h, needless ? RGKV_OK : err, why, needless ? NULL : e->reply);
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
        commit_finish(h, err, why, NULL);
        return;
    }
    commit_request(h, &q);
    c->skips_space_wait = q.n_ranges > 0;           /* A refused write is retried separately, and waits there. */
    c->since_us = mount_now_us(h->m);               /* The pieces had timeouts of their own. */
    if (q.op == KV_PATCH && q.set & KV_SET_ATIME) { /* A Put has lost its race, and a Patch has no room for an atime. */
        q = (struct kv_request){.op = KV_SETATTR, .set = KV_SET_ATIME, .atime_ns = q.atime_ns};
        call_ask_node(c, h->node, &q, atime_done);
    } else
        call_ask_node(c, h->node, &q, commit_done);
}

static void commit_send(struct handle *h)
{
    struct commit_call *c = call_begin(h->m, NULL, h->released ? "release" : "commit", sizeof *c);
    c->h = h;
    c->call.stamp = h->commit.batch.stamp;
    c->call.opened = h->opened;
    call_node(&c->call, h->node);
    h->commit.call = &c->call;
    dirty_update_lists(h);
    if (!h->commit.batch.upload) {
        send_request(h->commit.call, RGKV_OK, "");
        return;
    }
    multipart_add(h->commit.batch.upload, &h->commit.batch.buffer);
    multipart_wait(h->commit.batch.upload, true, h->commit.call, send_request);
}

static void commit_start(struct handle *h)
{
    if (dirty_is_blocked(h))
        return; /* writeback_unblock starts it. */
    if (h->commit.waking)
        return; /* wake_waiters starts it when it is done. */
    ASSERT(!handle_committing(h) && handle_has_pending(h));
    h->m->stats.commits++;
    h->commit.failed = RGKV_OK; /* This is the retry. */
    h->commit.batch = h->pending;
    h->pending = (struct batch){0};
    h->commit.waiting = h->commit.queued;
    h->commit.queued = NULL;
    struct commit_wait *w;
    DL_FOREACH(h->commit.waiting, w)
        w->in_flight = true;
    if (h->node->orphan) { /* The file was unlinked here, and exists only in memory. */
        enum rgkv_err err = h->commit.batch.upload ? RGKV_TOO_LARGE : orphan_apply(h->node, &h->commit.batch.buffer);
        commit_ended(h, err, rgkv_err_sentence(err), NULL);
    } else {
        h->m->shared->background += 1;
        commit_send(h);
    }
}

static void commit_for(struct handle *h, struct call *c, call_then *then, enum wait_kind kind)
{
    if (!handle_is_dirty(h)) {
        then(c, RGKV_OK, "");
        return;
    }
    wait_add(h, c, then, handle_committing(h) && !handle_has_pending(h), kind);
    if (h->commit.stall && avoids_stall(c->waits))
        wait_end(c->waits, h->commit.stall, "");
    else if (!handle_committing(h))
        commit_start(h);
}

void commit_own(struct handle *h, struct call *c, call_then *then) { commit_for(h, c, then, WAIT_OWN); }
void commit_change(struct handle *h, struct call *c, call_then *then) { commit_for(h, c, then, WAIT_CHANGE); }
void commit_await(struct handle *h, struct call *c, call_then *then) { commit_for(h, c, then, WAIT_OTHER); }
void commit_await_briefly(struct handle *h, struct call *c, call_then *then) { commit_for(h, c, then, WAIT_BRIEF); }

void commit_soon(struct handle *h)
{
    if (!handle_committing(h))
        commit_start(h);
}

void commit_resume(struct handle *h)
{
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
    if (!handle_committing(h) && handle_has_pending(h))
        commit_start(h);
    handle_unref(h);
}

/* ---- values that are too large for one request ---- */

static void upload_piece(struct handle *h, struct call *c, call_then *then)
{
    enum rgkv_err err = h->pending.upload ? multipart_failed(h->pending.upload) : RGKV_OK;
    if (err) {
        then(c, err, multipart_why(h->pending.upload));
        return;
    }
    if (!h->pending.upload)
        h->pending.upload = multipart_new(h->m, h->node);
    multipart_add(h->pending.upload, &h->pending.buffer);
    dirty_update_lists(h);
    then(c, RGKV_OK, "");
}

void commit_make_room(struct handle *h, struct call *c, call_then *then)
{
    if (!write_buffer_is_value(&h->pending.buffer))
        commit_own(h, c, then);
    else if (h->pending.upload && !multipart_failed(h->pending.upload) && !multipart_has_room(h->pending.upload))
        multipart_wait(h->pending.upload, false, c, then);
    else
        upload_piece(h, c, then);
}

/* ---- the idle timer ---- */

static bool is_idle(const struct handle *h, uint64_t now_us)
{
    bool uploads = h->pending.upload && multipart_busy(h->pending.upload);
    return !handle_committing(h) && !h->commit.failed && h->pending.buffer.written && !uploads &&
           now_us - h->dirty.touched_us >= IDLE_US;
}

static void commit_idle(uv_timer_t *timer)
{
    struct mount *m = timer->data;
    uint64_t now = mount_now_us(m);
    for (struct handle *h = m->shared->dirty, *next; h; h = next) {
        next = h->dirty.next;
        if (is_idle(h, now))
            commit_start(h);
    }
}

void commit_when_idle(struct handle *h)
{
    dirty_update_lists(h);
    if (h->m->shared->dirty && !uv_is_active((uv_handle_t *)&h->m->shared->idle))
        uv_timer_start(&h->m->shared->idle, commit_idle, IDLE_CHECK_MS, IDLE_CHECK_MS);
}

void commit_schedule(struct handle *h, const struct call *c)
{
    users_set_writer(&h->users, call_thread(c));
    h->dirty.mtime_ns = mount_wall_ns();
    h->dirty.touched_us = mount_now_us(h->m);
    h->dirty.clear_suid |= c->clears_suid;
    h->dirty.mode = dirty_mode(h, c);
    deferred_written(&h->pending.deferred);
    h->pending.stamp = MIN(h->pending.stamp, c->stamp);
    if (!h->pending.since_us)
        h->pending.since_us = h->dirty.touched_us;
    h->commit.failed = RGKV_OK;
    commit_when_idle(h);
}

/* ---- outcomes without a commit ---- */

static void changed_in_store(struct handle *h, bool drops_pending)
{
    if (drops_pending)
        write_buffer_release(&h->pending.buffer);
    h->dirty.empty = h->dirty.created = false;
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
