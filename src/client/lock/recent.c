/* Keeps a claim's holdings close to the locks that programs really use. A mount that does not answer cannot give
 * holdings back, so any recall ends its session and all its locks in the directory. Unused holdings could therefore
 * cost the mount its locks without a real conflict.
 *
 * The mount asks for exactly the positions of each lock, and keeps them after the unlock, so that repeating a lock
 * needs no request. Time is divided into *periods*. At the end of each, the mount gives back the positions that no
 * program has held in it.
 *
 * A program that keeps locking new positions, such as the records of a table, would need a request for each. Its file
 * is *busy*: the mount accepts all that the shard can grant, until a whole period has passed with few such calls. */
#include "base/mutant.h"
#include "client/lock/internal.h"

#define PERIOD_US (LOCK_RECENT_US / 2) /* A lock that ends in one period keeps its positions through the next. */
/* A file is busy after this number of calls, or of exclusive locks, for new positions in one period. The limits are
 * above the 15 or so calls with which QEMU opens an image, and the 3 exclusive locks of SQLite's first transaction. */
#define BUSY_CALLS 32u
#define BUSY_EXCLUSIVE_LOCKS 4u

static bool is_busy(const struct recent *r)
{
    return r->n_misses >= BUSY_CALLS || r->n_exclusive_misses >= BUSY_EXCLUSIVE_LOCKS;
}

uint8_t recent_update_flags(const struct own_file *f)
{
    bool is_exact = !is_busy(&f->recent) && !f->recent.was_busy && !MUTANT(lock_expands);
    bool stays = !f->evicted && !f->claim.renaming;
    return (is_exact ? UPDATE_EXACT : 0) | (stays ? UPDATE_STAYS : 0);
}

void recent_begin_period(const struct locker *l, struct own_file *f)
{
    if (!f->recent.end_us)
        f->recent.end_us = l->now_us + PERIOD_US;
}

void recent_note_call(const struct locker *l, struct own_file *f, const struct lock_call *c)
{
    struct recent *r = &f->recent;
    struct lock_range need = lock_call_need(c);
    if (file_is_local(f) || is_busy(r))
        return;
    if (!range_set_covers(&r->used, need) || !range_set_covers(&f->claim.holdings, need)) {
        r->n_misses++;
        r->n_exclusive_misses += c->kind != LOCK_CALL_TEST && need.type == LOCK_EXCLUSIVE;
    }
    recent_begin_period(l, f);
}

/* A busy period gives nothing back, so its positions need not be noted. That bounds the size of the set. */
void recent_note_grant(struct own_file *f, const struct lock_call *c)
{
    struct recent *r = &f->recent;
    if (!file_is_local(f) && !is_busy(r) && !range_set_covers(&r->used, lock_call_need(c)))
        range_set_raise(&r->used, lock_call_need(c));
}

/* Adds the positions that programs hold, and those that the shard has granted to calls that still wait. */
static void add_current_use(const struct own_file *f, struct range_set *to)
{
    struct range_set held = {0};
    recall_held(f, &held);
    for (unsigned i = 0; i < held.n; i++)
        range_set_raise(to, held.ranges[i]);
    range_set_release(&held);
    for (const struct waiter *w = f->waiters; w; w = w->next)
        if (range_set_covers(&f->claim.holdings, lock_call_need(&w->call)))
            range_set_raise(to, lock_call_need(&w->call));
}

bool recent_end_period(const struct locker *l, struct own_file *f, struct range_set *ret_keep)
{
    struct recent *r = &f->recent;
    struct range_set current = {0};
    add_current_use(f, &current);
    add_current_use(f, &r->used);
    range_set_copy(ret_keep, &f->claim.holdings);
    if (!is_busy(r) && !MUTANT(lock_hoards))
        range_set_intersect(ret_keep, &r->used);

    /* Periods continue until nothing is left to give back. */
    bool is_final = !is_busy(r) && !f->waiters && range_set_equal(&r->used, &current);
    uint64_t end_us = is_final ? 0 : l->now_us + PERIOD_US;
    range_set_release(&r->used);
    *r = (struct recent){.used = current, .was_busy = is_busy(r), .end_us = end_us};

    bool becomes_exact = recent_update_flags(f) & UPDATE_EXACT && !f->claim.is_exact;
    if (becomes_exact || !range_set_equal(ret_keep, &f->claim.holdings))
        return true;
    range_set_release(ret_keep);
    return false;
}
