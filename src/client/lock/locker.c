#include "client/lock/internal.h"

#define IDLE_FILES_MAX 4096u /* Unused claims that a mount keeps. */

struct locker *locker_new(const struct locker_options *o)
{
    struct locker *l = mem_zalloc(sizeof(*l));
    l->engine = o->engine;
    l->timeout_us = o->timeout_us;
    l->root_epoch = l->stamp = l->oldest_stamp = 1;
    l->leases_us = l->sweep_us = UINT64_MAX;
    buf_put(&l->host, bytes_of(o->host, MIN(strlen(o->host), LOCK_HOST_BYTES_MAX)));
    return l;
}

void locker_set_timeout(struct locker *l, uint64_t timeout_us) { l->timeout_us = timeout_us; }

void locker_free(struct locker *l)
{
    struct locker_effect e;
    if (!l)
        return;
    while (l->waiters)
        lock_call_forget(l, l->waiters);
    while (l->files)
        own_file_free(l, l->files);
    while (l->sessions)
        own_session_free(l, l->sessions);
    while (l->requests)
        lock_request_free(lock_request_take(l, l->requests->id));
    for (struct unsettled *u = l->unsettled, *next; u; u = next) {
        next = u->next;
        mem_free(u);
    }
    while (effect_pop(l, &e))
        continue;
    timers_release(&l->timers);
    buf_release(&l->host);
    buf_release(&l->fence);
    mem_free(l);
}

/* ---- work that inputs have made due ---- */

static bool is_unused(const struct own_file *f) { return !f->waiters && !file_has_locks(f); }

/* After a loss the file is remembered while writes to it may be unsent. */
static bool may_forget(const struct locker *l, const struct own_file *f)
{
    const struct claim *c = &f->claim;
    bool fences = (f->fence_token ? f->released_stamp : f->lost_stamp) >= l->oldest_stamp;
    return is_unused(f) && !c->session && !c->in_flight && (!c->due || l->stopping) && !fences;
}

/* The calls come first and settle, so that the claim is updated with all their wants. */
static void advance_file(struct locker *l, struct own_file *f)
{
    uint64_t next_us = lock_calls_advance(l, f);
    if (f->woken)
        return;
    uint64_t claim_us = claim_advance(l, f);
    own_file_set_unused(l, f, is_unused(f));
    if (!f->woken && may_forget(l, f))
        own_file_free(l, f);
    else
        timer_set(&l->timers, &f->timer, MIN(next_us, claim_us));
}

static void advance(struct locker *l)
{
    while (l->woken) {
        struct own_file *f = l->woken;
        l->woken = f->next_woken;
        f->woken = false;
        advance_file(l, f);
    }
    if (l->leases_us <= l->now_us)
        lease_advance(l);
    if (l->sweep_us == UINT64_MAX && l->sessions)
        l->sweep_us = l->now_us + LEASE_RENEW_US;
}

static void evict_files(struct locker *l)
{
    unsigned n_idle = l->n_unused;
    for (struct own_file *f = l->unused; f; f = f->next_unused) {
        f->evicted |= n_idle-- > IDLE_FILES_MAX || l->now_us - f->used_us >= LOCK_IDLE_US;
        if (f->evicted || !f->claim.session)
            own_file_wake(l, f);
    }
}

static void request_drain(struct locker *l)
{
    const struct own_session *s = l->fencing;
    while (s && s->n_locks)
        s = s->next;
    if (s)
        effect_push(l, &(struct locker_effect){.kind = LOCKER_DRAIN});
}

static void sweep(struct locker *l)
{
    l->sweep_us = UINT64_MAX;
    evict_files(l);
    barriers_advance(l);
    request_drain(l);
}

static void set_time(struct locker *l, uint64_t now_us) { l->now_us = MAX(l->now_us, now_us); }

void locker_tick(struct locker *l, uint64_t now_us)
{
    set_time(l, now_us);
    for (struct timer *t; (t = timers_first(&l->timers)) && t->due_us <= l->now_us;) {
        timer_clear(&l->timers, t);
        own_file_wake(l, CONTAINER_OF(t, own_file, timer));
    }
    if (l->sweep_us <= l->now_us)
        sweep(l);
    advance(l);
}

uint64_t locker_deadline_us(const struct locker *l)
{
    const struct timer *t = timers_first(&l->timers);
    return MIN(t ? t->due_us : UINT64_MAX, MIN(l->leases_us, l->sweep_us));
}

/* ---- the calls of programs ---- */

uint64_t locker_call(struct locker *l, const struct lock_call *c, uint64_t now_us, struct lock_result *ret_r)
{
    struct own_file *f = own_file_find(l, c->file);
    ASSERT(!l->stopping);
    set_time(l, now_us);
    if (!f)
        f = own_file_new(l, c->file);
    uint64_t id = lock_call_begin(l, f, c, ret_r);
    own_file_wake(l, f);
    advance(l);
    return id;
}

bool locker_cancel(struct locker *l, uint64_t id, uint64_t now_us)
{
    struct waiter *w = lock_call_find(l, id);
    if (!w)
        return false;
    set_time(l, now_us);
    lock_call_forget(l, w);
    advance(l);
    return true;
}

static void release(struct locker *l, struct lock_file file, void (*unlock)(struct lock_table *t, uint64_t whose),
                    uint64_t whose)
{
    struct own_file *f = own_file_find(l, file);
    if (!f)
        return;
    unsigned before = lock_table_count(f->table);
    unlock(f->table, whose);
    if (lock_table_count(f->table) == before)
        return;
    own_file_count(l, f, before, true);
    recent_begin_period(l, f);
    advance(l);
}

void locker_closed(struct locker *l, struct lock_file file, uint64_t owner, uint64_t now_us)
{
    set_time(l, now_us);
    release(l, file, lock_table_close, owner);
}

void locker_released(struct locker *l, struct lock_file file, uint64_t handle, uint64_t now_us)
{
    set_time(l, now_us);
    release(l, file, lock_table_release, handle);
}

void locker_stop(struct locker *l, uint64_t now_us)
{
    ASSERT(l->stats.waiting == 0);
    while (l->waiters)
        lock_call_forget(l, l->waiters);
    set_time(l, now_us);
    l->stopping = true;
    l->leases_us = 0;
    for (struct own_file *f = l->files; f; f = f->hh.next) {
        unsigned before = lock_table_count(f->table);
        lock_table_free(f->table);
        f->table = lock_table_new();
        own_file_count(l, f, before, true);
    }
    advance(l);
}

bool locker_is_idle(const struct locker *l)
{
    for (const struct own_session *s = l->sessions; s; s = s->hh.next)
        if (s->close != CLOSE_DONE && (!s->lost || s->dir == LOCK_ROOT))
            return false;
    return !l->requests;
}

/* ---- effects and their results ---- */

bool locker_next(struct locker *l, struct locker_effect *ret_e) { return effect_pop(l, ret_e); }

void locker_replied(struct locker *l, uint64_t id, const struct client_effect *done, uint64_t now_us)
{
    struct lock_request *r = lock_request_take(l, id);
    set_time(l, now_us);
    switch (r->kind) {
    case REQUEST_UPDATE:
        claim_replied(l, r, done);
        if (l->unsettled)
            barriers_advance(l);
        break;
    case REQUEST_RENEW:
        claims_take_statuses(l, lease_renewed(l, r, done));
        break;
    case REQUEST_CLOSE:
        lease_closed(l, r->session, done->err);
        break;
    case REQUEST_SETTLE:
        barrier_settled(l, r->unsettled, done->err);
        break;
    case REQUEST_LOST: /* A failure needs no retry, because the lease then runs out instead. */
        break;
    }
    lock_request_free(r);
    advance(l);
}

void locker_fenced_done(struct locker *l, const struct client_effect *done, uint64_t now_us)
{
    set_time(l, now_us);
    if (rgkv_err_errno(done->err) == ETIMEDOUT)
        barrier_note_unknown(l, done);
}

void locker_flushed(struct locker *l, uint64_t id, uint64_t now_us)
{
    set_time(l, now_us);
    barrier_flushed(l, id);
    advance(l);
}

void locker_flush_awaits_rename(struct locker *l, uint64_t id, uint64_t now_us)
{
    set_time(l, now_us);
    barrier_note_rename(l, id);
    advance(l);
}

void locker_drained(struct locker *l, uint64_t oldest_stamp)
{
    l->oldest_stamp = oldest_stamp;
    fencing_prune(l);
}

void locker_notice(struct locker *l, struct bytes statuses, uint64_t now_us)
{
    set_time(l, now_us);
    claims_take_statuses(l, statuses);
    advance(l);
}

/* ---- what is known ---- */

enum lock_health locker_health(const struct locker *l, struct lock_file file, uint64_t *ret_confirmed_us)
{
    const struct own_file *f = own_file_find(l, file);
    if (!f || !file_has_locks(f))
        return LOCK_UNLOCKED;
    if (file_is_local(f))
        return LOCK_LOCAL;
    if (file_is_lost(f))
        return LOCK_LOST;
    *ret_confirmed_us = f->claim.session->confirmed_us;
    return LOCK_LEASED;
}

enum lock_delegation locker_delegation(const struct locker *l, struct lock_file file)
{
    const struct own_file *f = own_file_find(l, file);
    if (!f || !file_has_locks(f) || file_is_local(f))
        return DELEGATION_NEEDLESS;
    if (f->mapped)
        return DELEGATION_HELD;
    if (f->bars_writers)
        return DELEGATION_SHARED;
    return f->map_refused ? DELEGATION_REFUSED : DELEGATION_MISSING;
}

bool locker_holds_exclusive(const struct locker *l, struct lock_file file, uint64_t first, uint64_t last)
{
    const struct own_file *f = own_file_find(l, file);
    return f && lock_table_conflict_any(f->table, (struct lock_range){first, last, LOCK_SHARED});
}

bool locker_has_owner(const struct locker *l, struct lock_file file, uint64_t owner)
{
    const struct own_file *f = own_file_find(l, file);
    return f && lock_table_has_owner(f->table, owner);
}

bool locker_downgrades(const struct locker *l, struct lock_file file, const struct lock *want)
{
    const struct own_file *f = own_file_find(l, file);
    return f && want->range.type == LOCK_SHARED && lock_table_conflict_any(f->table, want->range) &&
           !lock_table_conflict(f->table, want);
}

void locker_stats(const struct locker *l, struct locker_stats *ret_s)
{
    *ret_s = l->stats;
    ret_s->sessions = HASH_COUNT(l->sessions);
}
