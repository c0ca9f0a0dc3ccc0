/* A claim has at most one update in flight, and each update states the whole claim. Holdings shrink in three steps:
 * the mount stops using them, a barrier passes, and the update goes out. From the first step on, statuses that do not
 * answer that update are ignored, because they would bring the holdings back.
 *
 * A rename waits for the claims on its file, and a barrier may wait for a rename. To break that cycle the mount
 * acknowledges the rename's recall during such a barrier, and keeps all holdings. The shard then refuses the rename. */
#include "base/mutant.h"
#include "client/lock/internal.h"

#define SPENT_WANTS_US 5000000u /* About so long their statuses cost less than an update. */
#define REQUESTS_MAX 1024u      /* With this many in flight, updates that no program awaits are postponed. */

static bool has_want(const struct waiter *w) { return w->waits_for == WAITS_FOR_HOLDINGS && !w->err; }

static void refuse_wants(struct locker *l, struct own_file *f, int err, bool only_sent)
{
    for (struct waiter *w = f->waiters; w; w = w->next)
        if (has_want(w) && (w->sent || !only_sent))
            w->err = err;
    own_file_wake(l, f);
}

/* ---- updates ---- */

/* True if the shard's queue lacks a want, or has one that no call waits for. */
static bool wants_differ(const struct own_file *f)
{
    unsigned n = 0, n_open = 0;
    for (const struct waiter *w = f->waiters; w && n < LOCK_WANTS_MAX; w = w->next) {
        if (!has_want(w))
            continue;
        if (!w->sent || w->flags != w->sent_flags)
            return true;
        n++;
        n_open += !w->answered || w->status.state != WANT_GRANTED;
    }
    return n_open < f->claim.n_open_wants;
}

/* A granted want stays in the shard until the next update. Until then the reply to each renewal has the claim's
 * status, which wakes the file. */
static bool must_drop_spent_wants(const struct locker *l, const struct own_file *f)
{
    return f->claim.has_wants && !f->waiters && !f->evicted && l->now_us - f->used_us >= SPENT_WANTS_US &&
           HASH_COUNT(l->requests) < REQUESTS_MAX;
}

static void list_wants(struct own_file *f, struct lock_update *u)
{
    u->n_wants = 0;
    for (struct waiter *w = f->waiters; w; w = w->next) {
        w->sent = has_want(w) && u->n_wants < LOCK_WANTS_MAX;
        w->answered &= w->sent;
        w->sent_flags = w->flags;
        if (w->sent)
            u->wants[u->n_wants++] = (struct lock_want){w->id, w->call.want.range, w->flags};
    }
    /* An opening whose outcome is unknown is repeated until its reply names the session, and that takes a want. */
    if (!f->claim.session && u->n_wants == 0)
        u->wants[u->n_wants++] = (struct lock_want){0, lock_everything(LOCK_SHARED), WANT_TEST};
}

/* Returns the update's serial. */
static uint64_t submit_update(struct locker *l, struct own_file *f, struct range_set keep, struct bytes fence)
{
    struct claim *c = &f->claim;
    struct lock_request *r = lock_request_new(l, REQUEST_UPDATE, KV_LOCK, c->session ? c->session->key.shard : 0);
    struct lock_update u;
    u.ino = f->key.id;
    u.token = r->token = c->session ? c->session->key.token : 0;
    u.serial = r->id;
    u.seen = c->seen;
    u.holdings = keep;
    u.root_epoch = r->root_epoch = l->root_epoch;
    u.host = c->session ? BYTES_EMPTY : buf_bytes(&l->host);
    u.flags = recent_update_flags(f);
    list_wants(f, &u);
    lock_update_put(&r->data, &u);
    if (!c->session) {
        r->kv.flags = KV_IF_INO | (f->temporary ? KV_NAMELESS : 0);
        r->kv.ino = u.ino;
        buf_put(&r->key, buf_bytes(&f->route));
        buf_put(&r->fence, fence);
    }
    r->file = f;
    r->keeps_holdings = keep.n > 0;
    r->repeats = c->due;
    c->n_open_wants = u.n_wants;
    c->has_wants = false;
    c->is_exact = u.flags & UPDATE_EXACT;
    c->in_flight = true;
    l->stats.updates++;
    lock_request_submit(l, r, 0);
    return u.serial;
}

static void send_update(struct locker *l, struct own_file *f, struct bytes fence)
{
    f->claim.serial = submit_update(l, f, f->claim.holdings, fence);
    f->claim.due = false;
}

static bool must_refuse_rename(const struct claim *c) { return c->barrier.awaits_rename && c->renaming; }

/* The claim's own serial stays, so the reply brings no holdings back. */
static void refuse_rename(struct locker *l, struct own_file *f)
{
    struct lock_range all[] = {lock_everything(LOCK_EXCLUSIVE), lock_mapping(LOCK_EXCLUSIVE)};
    unsigned n = range_set_has_mapping(&f->claim.holdings) ? 2 : 1;
    f->claim.seen = f->claim.revision;
    submit_update(l, f, (struct range_set){.ranges = all, .n = n}, BYTES_EMPTY);
}

static bool has_any_want(const struct own_file *f)
{
    for (const struct waiter *w = f->waiters; w; w = w->next)
        if (has_want(w))
            return true;
    return false;
}

/* A new lock is a change like any other: it fails where programs still hold lost locks. An update without wants takes
 * no lock. It repeats an opening whose outcome is unknown, and must be sent all the same. */
static void open_claim(struct locker *l, struct own_file *f)
{
    struct kv_request q = {.op = KV_LOCK};
    if (locker_fence(l, locker_stamp(l), 0, &q) && has_any_want(f))
        refuse_wants(l, f, EIO, false);
    else
        send_update(l, f, q.fence);
}

/* Takes `keep`. */
static void shrink(struct locker *l, struct own_file *f, struct range_set *keep)
{
    struct claim *c = &f->claim;
    bool less = !range_set_equal(keep, &c->holdings);
    range_set_release(&c->holdings);
    c->holdings = *keep;
    c->serial = ++l->last_id;
    c->due = true;
    if (!less || !c->unflushed || MUTANT(early))
        return;
    c->unflushed = false;
    barrier_begin(l, &c->barrier, c->session, f);
}

/* Holdings that were just granted must serve their call before they go back. */
static bool awaits_use(const struct own_file *f)
{
    for (const struct waiter *w = f->waiters; w; w = w->next)
        if (w->waits_for == WAITS_FOR_LEASE || w->waits_for == WAITS_FOR_RETRY)
            return true;
    return false;
}

/* Returns when to end the file's period (recent.c), or UINT64_MAX if none runs. Many requests postpone the end. */
static uint64_t period_end_us(const struct locker *l, const struct own_file *f)
{
    if (!f->recent.end_us)
        return UINT64_MAX;
    return HASH_COUNT(l->requests) < REQUESTS_MAX ? f->recent.end_us
                                                  : MAX(f->recent.end_us, l->now_us + LEASE_RENEW_US);
}

/* Begins an update if the claim needs one. Otherwise it returns the time at which the claim may need one. */
static uint64_t plan_update(struct locker *l, struct own_file *f)
{
    struct claim *c = &f->claim;
    struct range_set keep = {0};
    uint64_t recall_us = awaits_use(f) ? UINT64_MAX : recall_due_us(f);
    if (recall_us <= l->now_us) {
        c->seen = c->revision;
        recall_keep(f, &keep);
    } else if (period_end_us(l, f) <= l->now_us && recent_end_period(l, f, &keep)) {
        recall_compact(f, &keep);
    } else if (wants_differ(f)) {
        range_set_copy(&keep, &c->holdings);
        recall_compact(f, &keep);
    } else if (must_drop_spent_wants(l, f)) {
        range_set_copy(&keep, &c->holdings);
    } else if (!f->evicted || f->waiters || file_has_locks(f)) {
        return MIN(recall_us, period_end_us(l, f));
    }
    shrink(l, f, &keep);
    return UINT64_MAX;
}

uint64_t claim_advance(struct locker *l, struct own_file *f)
{
    struct claim *c = &f->claim;
    uint64_t next_us = UINT64_MAX;
    if (file_is_lost(f) && !file_has_locks(f)) {
        if (f->fence_token)
            f->lost_stamp = f->released_stamp;
        own_session_detach(l, f);
        l->leases_us = 0;
    }
    if (file_is_local(f) || file_is_lost(f) || l->stopping || c->in_flight)
        return UINT64_MAX;
    if (l->now_us < c->retry_us)
        return c->retry_us;
    if (c->barrier.state != BARRIER_NONE) {
        if (must_refuse_rename(c))
            refuse_rename(l, f);
        return UINT64_MAX;
    }
    if (c->session && !c->due)
        next_us = plan_update(l, f);
    if (c->session && c->due && c->barrier.state == BARRIER_NONE)
        send_update(l, f, BYTES_EMPTY);
    else if (!c->session && (c->due || wants_differ(f)))
        open_claim(l, f);
    return next_us;
}

/* ---- statuses ---- */

static void take_want_statuses(struct locker *l, struct own_file *f, const struct lock_status *status)
{
    f->claim.n_open_wants = 0;
    f->claim.has_wants = status->n_wants > 0;
    for (unsigned i = 0; i < status->n_wants; i++) {
        const struct want_status *want = &status->wants[i];
        struct waiter *w;
        f->claim.n_open_wants += want->state != WANT_GRANTED;
        HASH_FIND(hh, l->waiters, &want->id, sizeof(want->id), w);
        if (!w || w->file != f || !w->sent)
            continue;
        if (!w->answered || w->status.state != want->state)
            w->status_us = l->now_us;
        w->answered = true;
        w->status = *want;
    }
}

static void take_status(struct locker *l, struct own_file *f, const struct lock_status *status)
{
    struct claim *c = &f->claim;
    if (status->revision < c->revision)
        return;
    if (c->barrier.state != BARRIER_NONE) {
        c->revision = status->revision;
        c->renaming = status->renaming;
        own_file_wake(l, f);
    }
    if (status->serial != c->serial)
        return;
    for (unsigned i = 0; i < status->holdings.n; i++)
        if (!range_set_covers(&c->holdings, status->holdings.ranges[i])) {
            c->grown = true;
            c->used_exclusive = false;
            recent_begin_period(l, f);
        }
    range_set_copy(&c->holdings, &status->holdings);
    c->revision = status->revision;
    c->must_ack = status->must_ack;
    c->renaming = status->renaming;
    c->n_recalls = status->n_recalls;
    c->recalls = mem_realloc(c->recalls, MAX(c->n_recalls, 1) * sizeof(*c->recalls));
    memcpy(c->recalls, status->recalls, c->n_recalls * sizeof(*c->recalls));
    take_want_statuses(l, f, status);
    own_file_wake(l, f);
}

void claims_take_statuses(struct locker *l, struct bytes statuses)
{
    struct lock_status status;
    for (struct reader r = reader_of(statuses); r.ok && r.rest.len;) {
        lock_status_read(&r, &status);
        struct own_file *f = own_file_find(l, (struct lock_file){.id = status.ino});
        const struct own_session *s = own_session_find(l, status.shard, status.token);
        if (r.ok && f && s && f->claim.session == s && !s->lost)
            take_status(l, f, &status);
        range_set_release(&status.holdings);
    }
}

/* ---- replies ---- */

static void retry_later(struct locker *l, struct claim *c)
{
    c->due = true;
    c->retry_us = l->now_us + LEASE_RENEW_US;
}

static void open_again(struct own_file *f)
{
    for (struct waiter *w = f->waiters; w; w = w->next)
        w->sent = false;
}

static void opened(struct locker *l, const struct lock_request *r, const struct lock_status *status)
{
    struct own_file *f = r->file;
    struct own_session *s = status->token ? own_session_join(l, status, r->root_epoch) : NULL;
    if (!s) {
        open_again(f);
        return;
    }
    f->claim.session = s;
    f->used_us = l->now_us;
    DL_APPEND(s->files, f);
    file_outdate_reports(f);
    take_status(l, f, status);
}

static int refusal_errno(enum rgkv_err err)
{
    if (err == RGKV_FENCED || err == RGKV_OWNED)
        return rgkv_err_errno(err);
    return err == RGKV_NOT_PERMITTED ? EACCES : ENOLCK;
}

static void open_failed(struct locker *l, const struct lock_request *r, enum rgkv_err err)
{
    struct own_file *f = r->file;
    bool unknown = rgkv_err_errno(err) == ETIMEDOUT;
    if (err == RGKV_NOT_FOUND) {
        f->gone = true;
        f->claim.grown = true; /* Another mount may have held a lock until the last claim ended. */
    } else if (err == RGKV_STALE) {
        if (r->root_epoch == l->root_epoch)
            own_session_lose_root(l);
        open_again(f);
    } else if (!unknown) {
        refuse_wants(l, f, refusal_errno(err), true); /* The cause may have ended before a later call began. */
    }
    if (unknown || (r->repeats && !f->gone && err != RGKV_NOT_PERMITTED && err != RGKV_OWNED))
        retry_later(l, &f->claim);
}

static void updated(struct locker *l, const struct lock_request *r, const struct lock_status *status)
{
    struct own_file *f = r->file;
    if (status->token == r->token) {
        take_status(l, f, status);
    } else if (r->keeps_holdings || file_has_locks(f)) {
        own_session_lose(l, f->claim.session); /* The reply is a recorded result from before the loss. */
    } else {
        f->fence_token = 0;
        own_session_detach(l, f);
    }
}

static void update_failed(struct locker *l, struct own_file *f, enum rgkv_err err)
{
    if (err == RGKV_FENCED) {
        own_session_lose(l, f->claim.session);
        return;
    }
    if (err == RGKV_NOT_PERMITTED)
        refuse_wants(l, f, EACCES, false);
    retry_later(l, &f->claim);
}

void claim_replied(struct locker *l, const struct lock_request *r, const struct client_effect *done)
{
    struct own_file *f = r->file;
    const struct own_session *s = f->claim.session;
    f->claim.in_flight = false;
    own_file_wake(l, f);
    if (r->token && (!s || s->lost))
        return;
    if (!r->token)
        f->claim.n_open_wants = 0;
    if (done->err) {
        if (r->token)
            update_failed(l, f, done->err);
        else
            open_failed(l, r, done->err);
        return;
    }
    struct reader reader = reader_of(done->reply->data);
    struct lock_status status;
    lock_status_read(&reader, &status);
    if (!reader.ok)
        retry_later(l, &f->claim);
    else if (r->token)
        updated(l, r, &status);
    else
        opened(l, r, &status);
    range_set_release(&status.holdings);
}
