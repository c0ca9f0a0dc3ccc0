/* A lock is granted when no program of this mount holds a conflicting one, the claim's holdings cover it, the lease is
 * fresh, and no other mount has waited for it for longer.
 *
 * Among the programs of one mount Linux's order holds: a new lock that conflicts with no held one goes first. Between
 * mounts that would let overlapping readers starve a writer, so a call queues behind earlier wants. It overtakes them
 * after LOCK_TRY_US, and at once if its owner has a lock on the file, because they may be waiting for this very
 * program.
 *
 * Programs such as SQLite never wait, but try again after a pause, and a busy mount would always be faster. So the want
 * of a refused call stays in the queue for a while, as a reservation. Its holdings then wait for the retry. */
#include "client/lock/internal.h"

#define RESERVATION_US 500000u /* In the queue. */
#define RETRY_WAIT_US 150000u  /* After the grant. SQLite pauses for at most 100 ms. */

static bool is_flock(const struct lock *lock) { return lock->range.first == LOCK_FLOCK; }

static bool is_map(const struct lock_call *c) { return c->kind == LOCK_CALL_MAP || c->kind == LOCK_CALL_MAP_BESIDE; }

static bool can_deadlock(const struct lock_call *c) { return c->kind == LOCK_CALL_WAIT && !is_flock(&c->want); }

/* The lock for which the owner of `held` waits, or NULL. */
static const struct lock *blocker_of(const struct locker *l, const struct lock *held)
{
    const struct waiter *w;
    HASH_FIND(by_owner, l->waiters_by_owner, &held->owner, sizeof(held->owner), w);
    return w ? lock_table_conflict(w->file->table, &w->call.want) : NULL;
}

/* Follows the chain of waiting owners. The steps are bounded, because the chain may run into another cycle: an owner
 * with several threads may wait for several locks. */
static bool closes_cycle(const struct locker *l, const struct lock *want, const struct lock *other)
{
    for (unsigned left = HASH_CNT(by_owner, l->waiters_by_owner); other && left; left--) {
        other = blocker_of(l, other);
        if (other && other->owner == want->owner)
            return true;
    }
    return false;
}

/* The cycle must lead from `from` back to `owner`. Pid 0 stands for any process of another pid namespace. */
static bool cycle_has_pid(const struct locker *l, const struct lock *from, uint64_t owner, uint32_t pid)
{
    while (from->owner != owner && from->pid != pid)
        from = blocker_of(l, from);
    return pid && from->owner != owner;
}

/* A cycle through an OFD lock is no deadlock, because any thread can release that lock. A request of the kernel does
 * not mark such locks. But POSIX locks have one owner for each process, so two owners with one pid reveal them. */
static bool is_deadlock(const struct locker *l, const struct lock *want, const struct lock *other)
{
    if (!closes_cycle(l, want, other) || cycle_has_pid(l, other, want->owner, want->pid))
        return false;
    for (const struct lock *held = other; held->owner != want->owner; held = blocker_of(l, held))
        if (cycle_has_pid(l, blocker_of(l, held), want->owner, held->pid))
            return false;
    return true;
}

static bool is_full(const struct locker *l) { return l->stats.held + 2 > LOCKS_HELD_MAX; }

/* Each session with locks takes room in every fence. */
static bool has_too_many_sessions(const struct locker *l, const struct own_session *s)
{
    if (s->dir == LOCK_ROOT || s->n_locks)
        return false;
    return l->n_with_locks >= LOCK_SESSIONS_MAX || (!s->fencing && l->n_fencing >= 2 * LOCK_SESSIONS_MAX);
}

static void set_lock(struct locker *l, struct own_file *f, struct lock want)
{
    unsigned before = lock_table_count(f->table);
    bool weakens = want.range.type != LOCK_EXCLUSIVE && before && lock_table_own(f->table, &want);
    want.since_us = l->now_us;
    lock_table_set(f->table, &want);
    own_file_count(l, f, before, weakens);
    recent_begin_period(l, f);
}

static int grant(struct locker *l, const struct waiter *w, struct lock_result *r)
{
    struct own_file *f = w->file;
    struct claim *c = &f->claim;
    if (w->call.kind == LOCK_CALL_TEST)
        return 0;
    if (!is_map(&w->call)) {
        if (c->session && has_too_many_sessions(l, c->session))
            return ENOLCK;
        set_lock(l, f, w->call.want);
        c->used_exclusive |= w->call.want.range.type == LOCK_EXCLUSIVE;
    }
    if (f->reservation && lock_ranges_overlap(f->reservation->call.want.range, w->call.want.range))
        f->reservation->reserved_until_us = 0;
    recent_note_grant(f, &w->call);
    f->mapped |= w->call.mapped;
    f->bars_writers |= w->call.kind == LOCK_CALL_MAP_BESIDE;
    r->from_cluster = c->grown;
    c->grown = false;
    return 0;
}

/* ---- decisions. Each returns the call's errno, or EINPROGRESS. ---- */

static int meet_conflict(const struct waiter *w, struct lock conflict, struct lock_result *r)
{
    if (w->call.kind == LOCK_CALL_TEST)
        r->conflict = conflict;
    if (lock_range_is_mapping(w->call.want.range))
        return EINPROGRESS;
    w->file->map_refused |= w->call.kind == LOCK_CALL_MAP_BESIDE;
    return w->call.kind == LOCK_CALL_TEST ? 0 : w->call.kind == LOCK_CALL_WAIT ? EINPROGRESS : EAGAIN;
}

static bool has_state(const struct waiter *w, enum want_state state) { return w->answered && w->status.state == state; }

static bool has_waited(const struct locker *l, const struct waiter *w, enum want_state state)
{
    return has_state(w, state) && l->now_us - w->status_us >= LOCK_TRY_US;
}

static int wait_for_holdings(struct locker *l, struct waiter *w, struct lock_result *r)
{
    struct lock_range range = w->call.want.range;
    w->waits_for = WAITS_FOR_HOLDINGS;
    if (has_state(w, WANT_DENIED))
        return EACCES;
    if (has_state(w, WANT_TOO_MANY))
        return ENOLCK;
    if (has_state(w, WANT_BLOCKED))
        return meet_conflict(w, (struct lock){.range = w->status.conflict}, r);
    /* The holder does not reply, so it may hold anything. But a refusal would lose the changes of a mapping. */
    if (has_waited(l, w, WANT_RECALLING) && w->call.kind != LOCK_CALL_MAP_BESIDE)
        return meet_conflict(w, (struct lock){.range = {range.first, range.last, LOCK_EXCLUSIVE}}, r);
    return has_state(w, WANT_GRANTED) && w->call.kind == LOCK_CALL_TEST ? 0 : EINPROGRESS;
}

static uint8_t want_flags(const struct locker *l, const struct waiter *w)
{
    const struct lock_call *c = &w->call;
    if (c->kind == LOCK_CALL_TEST)
        return WANT_TEST | WANT_OVERTAKES;
    bool reserved = w->file->reservation && w->file->reservation->waits_for == WAITS_FOR_RETRY;
    bool overtakes = reserved || w->flags & WANT_OVERTAKES || has_waited(l, w, WANT_QUEUED) || w->file->mapped ||
                     is_map(c) || lock_table_has_owner(w->file->table, c->want.owner);
    return (overtakes ? WANT_OVERTAKES : 0) | (c->mapped ? WANT_WHOLE : 0);
}

static int decide_in_cluster(struct locker *l, struct waiter *w, struct lock_result *r)
{
    struct claim *c = &w->file->claim;
    struct lock_range need = lock_call_need(&w->call);
    bool covered = range_set_covers(&c->holdings, need), contended = recall_conflicts(c, need);
    if (!covered || contended)
        w->flags = want_flags(l, w);
    if (!covered || (contended && !(w->flags & WANT_OVERTAKES) && !has_state(w, WANT_GRANTED)))
        return wait_for_holdings(l, w, r);
    if (own_session_is_trusted(l, c->session))
        return grant(l, w, r);
    w->waits_for = WAITS_FOR_LEASE;
    c->session->awaited = true;
    return EINPROGRESS;
}

/* The call wants LOCK_MAPPING first, and then shared holdings of everything. While the mount has those, no other one
 * changes the file under a lock, so a dirty page overwrites nothing. */
static int map_beside(struct locker *l, struct waiter *w, struct lock_result *r)
{
    struct own_file *f = w->file;
    struct lock_range *want = &w->call.want.range;
    f->maps_alone = range_set_has_mapping(&f->claim.holdings);
    if (lock_range_is_mapping(*want) == f->maps_alone) {
        *want = f->maps_alone ? lock_everything(LOCK_SHARED) : lock_mapping(LOCK_EXCLUSIVE);
        w->sent = w->answered = false;
    }
    return decide_in_cluster(l, w, r);
}

/* The fence of the opening request is not enough: it may be older than the lost lock, and no directory covers a removed
 * file. */
static bool meets_lost_locks(const struct locker *l, const struct own_file *f)
{
    return (file_is_lost(f) && file_has_locks(f)) || l->n_lost_in_root ||
           (f->claim.session && own_session_follows_lost_locks(l, f->claim.session));
}

/* Runs at each decision, because the other programs may unlock while the call waits. */
static void choose_type(struct waiter *w)
{
    struct lock *want = &w->call.want;
    want->range.type = LOCK_EXCLUSIVE;
    if (lock_table_conflict(w->file->table, want))
        want->range.type = LOCK_SHARED;
}

static int decide(struct locker *l, struct waiter *w, struct lock_result *r)
{
    struct own_file *f = w->file;
    const struct lock_call *c = &w->call;
    bool maps = is_map(c);
    if (w->err)
        return w->err;
    if (maps && !file_has_locks(f))
        return 0;
    if (f->gone && !c->removed_here && !maps)
        return ESTALE;
    if (!file_is_local(f) && meets_lost_locks(l, f))
        return EIO;
    if (c->shared_fallback)
        choose_type(w);
    const struct lock *other = maps ? NULL : lock_table_conflict(f->table, &c->want);
    if (other) {
        w->waits_for = WAITS_FOR_PROGRAM;
        w->flags = 0;
        return can_deadlock(c) && is_deadlock(l, &c->want, other) ? EDEADLK : meet_conflict(w, *other, r);
    }
    if (!maps && c->kind != LOCK_CALL_TEST && is_full(l))
        return ENOLCK;
    if (file_is_local(f))
        return grant(l, w, r);
    return c->kind == LOCK_CALL_MAP_BESIDE ? map_beside(l, w, r) : decide_in_cluster(l, w, r);
}

/* ---- waiting calls ---- */

struct waiter *lock_call_find(const struct locker *l, uint64_t id)
{
    struct waiter *w;
    HASH_FIND(hh, l->waiters, &id, sizeof(id), w);
    return w && w != w->file->reservation ? w : NULL;
}

void lock_call_forget(struct locker *l, struct waiter *w)
{
    DL_DELETE(w->file->waiters, w);
    file_outdate_reports(w->file);
    HASH_DELETE(hh, l->waiters, w);
    if (can_deadlock(&w->call))
        HASH_DELETE(by_owner, l->waiters_by_owner, w);
    if (w == w->file->reservation)
        w->file->reservation = NULL;
    else
        l->stats.waiting--;
    own_file_wake(l, w->file);
    mem_free(w);
}

static uint64_t time_limit_us(const struct locker *l, const struct waiter *w)
{
    return w->call.kind != LOCK_CALL_WAIT && l->timeout_us ? w->began_us + l->timeout_us : UINT64_MAX;
}

/* A short timeout may end while the cluster replies, and the call waits for another mount. */
static int time_out(const struct locker *l, const struct waiter *w, struct lock_result *r)
{
    struct lock_range range = w->call.want.range;
    bool contested = has_state(w, WANT_QUEUED) || has_state(w, WANT_RECALLING);
    if (!contested || l->now_us - w->status_us >= 2 * LOCK_TRY_US || w->call.kind == LOCK_CALL_MAP_BESIDE)
        return EHOSTDOWN;
    return meet_conflict(w, (struct lock){.range = {range.first, range.last, LOCK_EXCLUSIVE}}, r);
}

static uint64_t next_work_us(const struct locker *l, const struct waiter *w)
{
    bool timed = has_state(w, WANT_QUEUED) || has_state(w, WANT_RECALLING);
    uint64_t at_us = w->status_us + LOCK_TRY_US;
    return MIN(time_limit_us(l, w), timed && at_us > l->now_us ? at_us : UINT64_MAX);
}

/* A reservation behind shared locks would only delay the other mount's readers. */
static void end_call(struct locker *l, struct waiter *w, const struct lock_result *r)
{
    struct own_file *f = w->file;
    bool reserves = r->err == EAGAIN && w->call.kind == LOCK_CALL_TRY && w->waits_for == WAITS_FOR_HOLDINGS &&
                    has_state(w, WANT_BLOCKED) && w->status.conflict.type == LOCK_EXCLUSIVE;
    effect_push(l, &(struct locker_effect){.kind = LOCKER_DONE, .tag = w->call.tag, .result = *r});
    if (reserves && !f->reservation) {
        f->reservation = w;
        l->stats.waiting--;
        own_file_wake(l, f);
    }
    if (reserves && f->reservation->waits_for == WAITS_FOR_HOLDINGS)
        f->reservation->reserved_until_us = l->now_us + RESERVATION_US;
    if (f->reservation != w)
        lock_call_forget(l, w);
}

static uint64_t advance_reservation(struct locker *l, struct waiter *w)
{
    if (w->waits_for == WAITS_FOR_HOLDINGS && has_state(w, WANT_GRANTED) && w->reserved_until_us) {
        w->waits_for = WAITS_FOR_RETRY;
        w->reserved_until_us = l->now_us + RETRY_WAIT_US;
    }
    if (l->now_us < w->reserved_until_us && !w->err && !file_is_lost(w->file))
        return w->reserved_until_us;
    lock_call_forget(l, w);
    return UINT64_MAX;
}

/* A call that ends wakes the file again, because its lock may be a downgrade that frees earlier waiters. */
uint64_t lock_calls_advance(struct locker *l, struct own_file *f)
{
    uint64_t next_us = UINT64_MAX;
    for (struct waiter *w = f->waiters, *next; w; w = next) {
        struct lock_result r = {0};
        next = w->next;
        if (w == f->reservation) {
            uint64_t end_us = advance_reservation(l, w);
            next_us = MIN(next_us, end_us);
            continue;
        }
        r.err = decide(l, w, &r);
        if (r.err == EINPROGRESS && l->now_us < time_limit_us(l, w)) {
            next_us = MIN(next_us, next_work_us(l, w));
            continue;
        }
        r.err = r.err == EINPROGRESS ? time_out(l, w, &r) : r.err;
        end_call(l, w, &r);
    }
    return next_us;
}

/* ---- new calls ---- */

static void without_lock(struct locker *l, struct own_file *f, const struct lock_call *c, struct lock_result *r)
{
    const struct lock *own = lock_table_own(f->table, &c->want);
    if (own && c->kind == LOCK_CALL_TEST)
        r->conflict = *own;
    else if (own && is_full(l) && lock_table_splits(f->table, &c->want))
        r->err = ENOLCK;
    else if (own)
        set_lock(l, f, c->want);
}

/* As on Linux, flock(2) releases the old lock before it takes one of another type. */
static void release_other_type(struct locker *l, struct own_file *f, struct lock want)
{
    const struct lock *own = lock_table_own(f->table, &want);
    if (!own || own->range.type == want.range.type)
        return;
    want.range.type = LOCK_NONE;
    set_lock(l, f, want);
}

uint64_t lock_call_begin(struct locker *l, struct own_file *f, const struct lock_call *c, struct lock_result *ret_r)
{
    struct waiter call = {.file = f, .call = *c, .began_us = l->now_us};
    *ret_r = (struct lock_result){0};
    call.call.key = BYTES_EMPTY;
    call.call.mapped = c->kind == LOCK_CALL_MAP || (c->mapped && !is_map(c) && c->kind != LOCK_CALL_TEST);
    if (is_map(c))
        call.call.want = (struct lock){.range = lock_everything(LOCK_EXCLUSIVE)};
    if (c->kind == LOCK_CALL_MAP_BESIDE)
        call.call.want.range = lock_mapping(LOCK_EXCLUSIVE);
    if (call.call.want.range.type == LOCK_NONE) {
        without_lock(l, f, c, ret_r);
        return 0;
    }
    if (is_flock(&call.call.want) && c->kind != LOCK_CALL_TEST)
        release_other_type(l, f, c->want);
    recent_note_call(l, f, &call.call);
    int err = decide(l, &call, ret_r);
    if (err != EINPROGRESS) {
        ret_r->err = err;
        return 0;
    }
    struct waiter *w = mem_alloc(sizeof(*w));
    *w = call;
    w->id = ++l->last_id;
    DL_APPEND(f->waiters, w);
    file_outdate_reports(f);
    HASH_ADD(hh, l->waiters, id, sizeof(w->id), w);
    if (can_deadlock(c))
        HASH_ADD(by_owner, l->waiters_by_owner, call.want.owner, sizeof(w->call.want.owner), w);
    l->stats.waiting++;
    buf_set(&f->route, c->key);
    f->temporary = c->temporary;
    return w->id;
}
