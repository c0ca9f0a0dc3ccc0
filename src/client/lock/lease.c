/* The mount's side of the lease (P42). One request renews all its sessions in a group. A confirmation counts from the
 * time when the request was first submitted, because the leader may have read any copy of it. */
#include "base/mutant.h"
#include "client/lock/internal.h"

#define RENEW_TIMEOUT_US 2000000u
#define RENEW_AGAIN_US 20000u /* After SESSION_UNCONFIRMED, while a call waits: a move takes about so long. */

static bool is_renewable(const struct own_session *s) { return !s->lost && s->close == CLOSE_NONE && !s->renewing; }

static uint64_t holder_of(const struct locker *l, const struct own_session *s)
{
    const struct ctrl_view *view = client_view(l->engine);
    return view && s->key.shard < view->nshards ? view->shards[s->key.shard].holder : 0;
}

/* ---- renewals ---- */

struct reports {
    struct buf bytes;
    unsigned left;
    uint64_t ino, now_us;
};

static bool report(struct reports *to, const struct lock *lock, bool waiting, uint64_t since_us)
{
    if (to->left == 0)
        return false;
    to->left--;
    lock_report_put(&to->bytes, &(struct lock_report){to->ino, lock->range, waiting, lock->pid, to->now_us - since_us});
    return true;
}

static bool report_held(const struct lock *lock, void *arg) { return report(arg, lock, false, lock->since_us); }

static void put_renewal(struct buf *out, const struct own_session *s, struct reports *reports)
{
    buf_clear(&reports->bytes);
    for (const struct own_file *f = s->files; f && reports->left; f = f->next) {
        reports->ino = f->key.id;
        lock_table_each(f->table, report_held, reports);
        for (const struct waiter *w = f->waiters; w; w = w->next)
            if (w->call.kind == LOCK_CALL_WAIT)
                report(reports, &w->call.want, true, w->began_us);
    }
    lock_renewal_put(out, &(struct lock_renewal){(uint32_t)s->key.shard, s->key.token, s->n_locks,
                                                 buf_bytes(&reports->bytes)});
}

static bool is_renewed_with(const struct locker *l, const struct own_session *s, const struct own_session *due)
{
    return is_renewable(s) && holder_of(l, s) == holder_of(l, due);
}

/* 0: the reports have to be sent. */
static uint64_t unchanged_hash(const struct locker *l, const struct own_session *due)
{
    for (const struct own_session *s = l->sessions; s; s = s->hh.next)
        if (is_renewed_with(l, s, due) && (s->reported.outdated || s->reported.hash != due->reported.hash))
            return 0;
    return due->reported.hash;
}

static void renew_group(struct locker *l, const struct own_session *due)
{
    struct lock_request *r = lock_request_new(l, REQUEST_RENEW, KV_LOCK_RENEW, (uint32_t)due->key.shard);
    r->kv.reports_hash = unchanged_hash(l, due);
    struct reports reports = {.left = r->kv.reports_hash ? 0 : LOCK_REPORTS_MAX, .now_us = l->now_us};
    for (struct own_session *s = l->sessions; s; s = s->hh.next) {
        if (!is_renewed_with(l, s, due))
            continue;
        s->renewing = true;
        s->renew_us = l->now_us + LEASE_RENEW_US;
        s->reported = (struct reported){0};
        put_renewal(&r->data, s, &reports);
    }
    buf_release(&reports.bytes);
    l->stats.renewals++;
    lock_request_submit(l, r, RENEW_TIMEOUT_US);
}

static void confirm(struct locker *l, struct own_session *s, uint64_t sent_us)
{
    s->confirmed = true;
    s->confirmed_us = MUTANT(retry) ? l->now_us : sent_us;
    for (struct own_file *f = s->files; f && s->awaited; f = f->next)
        if (f->waiters)
            own_file_wake(l, f);
    s->awaited = false;
}

/* A new leader lacks the reports that the renewal has left out, and gets them at once. */
static void note_reports(struct locker *l, struct own_session *s, const struct lock_request *r, uint64_t hash)
{
    s->reported.hash = hash;
    if (r->kv.reports_hash && !hash)
        s->renew_us = l->now_us;
}

struct bytes lease_renewed(struct locker *l, const struct lock_request *r, const struct client_effect *done)
{
    struct reader asked = reader_of(buf_bytes(&r->data));
    struct reader reply = reader_of(done->err ? BYTES_EMPTY : done->reply->data);
    while (asked.rest.len) {
        struct lock_renewal renewal;
        lock_renewal_read(&asked, &renewal);
        struct own_session *s = own_session_find(l, renewal.shard, renewal.token);
        uint8_t verdict = read_u8(&reply);
        s->renewing = false;
        if (reply.ok && verdict == SESSION_CONFIRMED) {
            confirm(l, s, r->sent_us);
            note_reports(l, s, r, done->reply->attr.version);
        } else if (reply.ok && verdict == SESSION_LOST) {
            own_session_lose(l, s);
        } else if (reply.ok && s->awaited) {
            s->renew_us = MIN(s->renew_us, l->now_us + RENEW_AGAIN_US);
        }
    }
    l->leases_us = 0;
    return reply.rest;
}

/* ---- the end of a session ---- */

/* A lost session in the root may still exist, because the mount gives up all of them when one is lost. */
static bool must_close(const struct locker *l, const struct own_session *s)
{
    if (s->lost)
        return s->dir == LOCK_ROOT && !s->files;
    return l->stopping || (!s->files && l->now_us - s->used_us >= LOCK_IDLE_US);
}

static void close_advance(struct locker *l, struct own_session *s)
{
    if (s->close == CLOSE_NONE && must_close(l, s)) {
        s->close = CLOSE_FLUSHING;
        barrier_begin(l, &s->barrier, s, NULL);
    }
    if (s->close != CLOSE_FLUSHING || s->barrier.state != BARRIER_NONE || l->now_us < s->close_us)
        return;
    struct lock_request *r = lock_request_new(l, REQUEST_CLOSE, KV_LOCK_CLOSE, (uint32_t)s->key.shard);
    r->session = s;
    s->close = CLOSE_SENT;
    lock_target_put(&r->data, &(struct lock_target){.client = client_id(l->engine), .token = s->key.token});
    lock_request_submit(l, r, 0);
}

void lease_closed(struct locker *l, struct own_session *s, enum rgkv_err err)
{
    s->close = err && !l->stopping ? CLOSE_FLUSHING : CLOSE_DONE;
    s->close_us = l->now_us + LEASE_RENEW_US;
    s->ended_id = ++l->last_id;
    l->leases_us = 0;
    while (s->files)
        own_session_detach(l, s->files);
}

static bool has_ended(const struct locker *l, const struct own_session *s)
{
    bool over = s->close == CLOSE_DONE || (s->lost && s->close == CLOSE_NONE && s->dir != LOCK_ROOT);
    return over && !s->files && !s->fencing && !s->renewing &&
           !lock_request_precedes(l, s->ended_id, (uint32_t)s->key.shard);
}

void lease_advance(struct locker *l)
{
    uint64_t next_us = l->sessions ? l->now_us + LEASE_RENEW_US : UINT64_MAX;
    for (struct own_session *s = l->sessions, *next; s; s = next) {
        next = s->hh.next;
        close_advance(l, s);
        if (is_renewable(s) && l->now_us >= s->renew_us)
            renew_group(l, s);
        if (is_renewable(s))
            next_us = MIN(next_us, s->renew_us);
        if (has_ended(l, s))
            own_session_free(l, s);
    }
    l->leases_us = next_us;
}
