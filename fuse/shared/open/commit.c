#include "fuse/shared/open/commit.h"

#include <utlist.h>

#include "fuse/core/call/park.h"
#include "fuse/shared/open/attr.h"
#include "fuse/shared/open/handle.h"
#include "fuse/shared/open/orphan.h"

#define IDLE_US 1000000u
#define IDLE_CHECK_MS 200u
#define FILE_GONE "the file was removed or replaced elsewhere"

struct commit_wait {
    struct handle *h;
    struct call *call;
    call_then *then;
    bool in_flight; /* In commit.waiting; else in commit.queued. */
    bool owns;      /* The call came through `h`, and so reports a failure. */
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

/* The commit continues, since it may carry writes that were acknowledged. A write whose data is in flight must not be
 * repeated, so it does not get EINTR. */
static void wait_cancel(struct call *c)
{
    struct commit_wait *w = c->waits;
    bool sent = w->in_flight && w->h->commit.batch.marked && w->h->commit.batch.marker == c;
    if (sent) {
        w->h->commit.batch.marker = NULL;
        wait_end(w, RGKV_UNKNOWN, "interrupted; the change may or may not be applied");
    } else
        wait_end(w, RGKV_CANCELLED, rgkv_err_sentence(RGKV_CANCELLED));
}

static void wait_add(struct handle *h, struct call *c, call_then *then, bool in_flight, bool owns)
{
    struct commit_wait *w = mem_zalloc(sizeof *w);
    *w = (struct commit_wait){
        .h = h, .call = c, .then = then, .in_flight = in_flight, .owns = owns, .cancel_before = c->cancel};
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
        ret_q->flags |= attr_in_place_flag(h->commit.call);
    if (h->commit.batch.upload) {
        multipart_request(h->commit.batch.upload, ret_q);
        write_buffer_condition(&h->commit.batch.buffer, ret_q);
    } else
        write_buffer_request(&h->commit.batch.buffer, ret_q);
    if (write_buffer_has_gaps(&h->commit.batch.buffer) && call_has_holes(h->commit.call))
        ret_q->flags |= KV_PUNCH;
    deferred_request(&h->commit.batch.deferred, ret_q);
    ret_q->flags |= close_notice_commit_flag(&h->notice, h->commit.call, !handle_has_pending(h));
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
    while (list && !list->owns)
        list = list->next;
    return list != NULL;
}

/* True if no waiter would report a failure to the writer. */
static bool writer_is_absent(const struct handle *h) { return !owned(h->commit.waiting) && !owned(h->commit.queued); }

/* Ranges that may have been written are not sent again, since another writer may have changed them meanwhile. A whole
 * value is sent again: it replaces whatever is there. */
static bool may_be_done(const struct handle *h, enum rgkv_err err)
{
    return err == RGKV_UNKNOWN && !h->commit.batch.buffer.whole && !h->commit.batch.upload;
}

/* Further writes of a new value would go into the old one. */
void commit_discard(struct handle *h)
{
    const struct write_buffer *b = &h->pending.buffer;
    h->commit.writes_discarded = true;
    h->failed_direct.own_end = 0;
    h->commit.value_discarded |= write_buffer_is_value(b) && !handle_updates(h);
    dirty_drop_upload(h);
    write_buffer_release(&h->pending.buffer);
    h->pending = (struct batch){0};
    pin_drop(&h->version.pin);
    dirty_update_lists(h);
}

void commit_discard_outdated(struct handle *h)
{
    if (h->pending.outdated && handle_has_pending(h) && !write_buffer_is_value(&h->pending.buffer))
        commit_discard(h);
}

/* The writes of the failed batch return to the pending one, and its deferred changes with them. */
static void restore_deferred(struct handle *h)
{
    struct deferred earlier = h->commit.batch.deferred;
    earlier.any |= dirty_defers(h);
    if (handle_has_pending(h))
        deferred_written(&earlier);
    h->pending.deferred = earlier;
}

/* The kernel may send newer contents of a refused page through another handle, and a retry would overwrite them. */
static void drop_refused_pages(struct batch *b)
{
    if (b->only_pages && !write_buffer_is_value(&b->buffer))
        write_buffer_release(&b->buffer);
    b->only_pages = false;
}

/* ftruncate gets the error, so a retry must not change the size. */
static void drop_truncation(struct write_buffer *b) { b->resized &= write_buffer_is_value(b); }

static void commit_failed(struct handle *h, enum rgkv_err err)
{
    h->m->stats.commit_failures++;
    if (h->commit.batch.marked)
        write_buffer_undo(&h->commit.batch.buffer, &h->commit.batch.mark);
    dirty_undo(h, NULL); /* A queued write gets the same error. */
    drop_refused_pages(&h->commit.batch);
    drop_refused_pages(&h->pending);
    drop_truncation(&h->commit.batch.buffer);
    drop_truncation(&h->pending.buffer);
    restore_deferred(h);
    if (h->pending.buffer.whole)
        multipart_abandon(h->commit.batch.upload); /* A new value has begun. */
    else
        h->pending.upload = h->commit.batch.upload;
    h->commit.batch.upload = NULL;
    h->pending.stamp = handle_has_pending(h) ? MIN(h->pending.stamp, h->commit.batch.stamp) : h->commit.batch.stamp;
    enum rgkv_err merged =
        may_be_done(h, err) ? RGKV_OK : write_buffer_prepend(&h->pending.buffer, &h->commit.batch.buffer);
    write_buffer_release(&h->commit.batch.buffer);
    h->pending.since_us = handle_has_pending(h) ? h->commit.batch.since_us : 0;
    h->commit.failed = merged ? merged : err;
    h->commit.reported = !writer_is_absent(h);
    h->pending.outdated |= h->commit.batch.outdated;
    if (err == RGKV_FENCED)
        commit_discard(h);
    else
        commit_discard_outdated(h);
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
    if ((err != RGKV_VERSION && err != RGKV_EXISTS) || !h->commit.batch.buffer.whole || !h->commit.batch.buffer.fresh)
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
    h->m->shared->background -= 1;
    commit_ended(h, err, why, r);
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
    if (e->err == RGKV_NOT_FOUND && !h->node->ino) { /* Another mount has created and removed it. */
        h->commit.batch.buffer.truncated.expected = 0;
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

static void commit_done(struct call *c, const struct client_effect *e)
{
    struct handle *h = ((struct commit_call *)c)->h;
    struct multipart *upload = h->commit.batch.upload;
    if (held_retries(c, h->node, e) || (e->err == RGKV_STALE && upload && multipart_recount(upload))) {
        send_request(c, RGKV_OK, "");
        return;
    }
    if (e->err == RGKV_VERSION && !h->commit.batch.buffer.fresh && !h->commit.batch.upload) {
        reconcile(c);
        return;
    }
    if (!e->err)
        close_notice_stored(&h->notice, c, h->node, e->reply);
    bool again = retry_as_patch(h, e->err);
    bool gone = e->err == RGKV_NOT_FOUND && (h->node->ino || !h->commit.batch.buffer.whole);
    bool beaten = e->err == RGKV_VERSION; /* Another mount has begun the value first. */
    enum rgkv_err err = gone || beaten ? RGKV_STALE : e->err;
    if (again && !write_buffer_empty(&h->commit.batch.buffer)) {
        h->commit.call = NULL;
        call_end(c);
        commit_send(h);
        return;
    }
    /* A creation without writes loses nothing if another mount has created the file and removed it again. */
    bool needless = again || (gone && write_buffer_only_creates(&h->commit.batch.buffer));
    char *why = mem_strdup(gone ? FILE_GONE : e->why); /* A waiter's request would free the effect. */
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

static void commit_for(struct handle *h, struct call *c, call_then *then, bool owns)
{
    if (!handle_is_dirty(h)) {
        then(c, RGKV_OK, "");
        return;
    }
    wait_add(h, c, then, handle_committing(h) && !handle_has_pending(h), owns);
    if (!handle_committing(h))
        commit_start(h);
}

void commit_own(struct handle *h, struct call *c, call_then *then) { commit_for(h, c, then, true); }
void commit_await(struct handle *h, struct call *c, call_then *then) { commit_for(h, c, then, false); }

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
    else if (h->commit.writes_discarded)
        wait_end_all(h, false, h->commit.failed, "");
    else if (h->commit.queued) /* The orphan has taken the writes, or had no room for them. */
        wait_end_all(h, false, commit_take_failure(h), "");
}

void commit_and_release(struct handle *h)
{
    handle_ref(h);
    h->released = true;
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
        then(c, err, rgkv_err_sentence(err));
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
    else if (handle_committing(h))
        wait_add(h, c, then, true, true); /* Only one value is in flight at a time. */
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
    h->pending.only_pages = false;
    h->pending.stamp = MIN(h->pending.stamp, c->stamp);
    if (!h->pending.since_us)
        h->pending.since_us = h->dirty.touched_us;
    h->commit.failed = RGKV_OK;
    h->commit.writes_discarded = false;
    commit_when_idle(h);
}

/* ---- outcomes without a commit ---- */

static void changed_in_store(struct handle *h, bool drop_pending)
{
    if (drop_pending)
        write_buffer_release(&h->pending.buffer);
    h->dirty.empty = h->dirty.created = false;
    h->commit.failed = RGKV_OK;
    pin_drop(&h->version.pin);
    dirty_update_lists(h);
}

void commit_appended(struct handle *h) { changed_in_store(h, dirty_only_creates(h)); }
void commit_cloned(struct handle *h) { changed_in_store(h, true); }

void commit_truncated(struct handle *h, uint64_t size)
{
    write_buffer_cut(&h->pending.buffer, size);
    pin_drop(&h->version.pin);
    if (!handle_is_dirty(h) && commit_lacks_space(h))
        changed_in_store(h, true);
}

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
            write_buffer_lost_race(b); /* Another mount has begun the value. */
        h->commit.failed = h->pending.upload ? RGKV_TOO_LARGE : orphan_apply(n, b);
        h->commit.reported = h->dirty.created = false;
        dirty_apply_attrs(h, &n->last);
        dirty_drop_upload(h);
        write_buffer_release(b);
    }
}

void commit_set_failure(struct handle *h, enum rgkv_err err)
{
    h->commit.failed = err;
    h->commit.reported = true;
}

bool commit_keeps_refused_writes(const struct handle *h)
{
    bool has_dropped_writes = h->commit.writes_discarded || h->commit.value_discarded || h->node->orphan;
    return (h->commit.failed == RGKV_NO_SPACE || h->commit.failed == RGKV_QUOTA) && !has_dropped_writes &&
           !write_buffer_is_value(&h->pending.buffer);
}

bool commit_lacks_space(const struct handle *h) { return commit_keeps_refused_writes(h) && !h->node->refused; }

bool commit_postpones_failure(struct handle *h, enum rgkv_err err)
{
    bool postpones = err == h->commit.failed && commit_lacks_space(h);
    h->commit.reported &= !postpones;
    return postpones;
}

enum rgkv_err commit_take_failure(struct handle *h)
{
    enum rgkv_err err = h->commit.reported && !h->commit.value_discarded ? RGKV_OK : h->commit.failed;
    h->commit.reported = true;
    return err;
}
