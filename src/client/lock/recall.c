/* What a mount keeps when another one wants its holdings. Any choice is safe if it covers the locks that programs hold;
 * a good one saves later recalls. */
#include "client/lock/internal.h"

/* Locks this young are probably part of a short transaction. After it the whole file passes on in one step. */
#define RECALL_GRACE_US 50000u
/* With up to so many locks the mount keeps exactly those. With more it cuts out only what is wanted, so that the cost
 * of a recall does not grow with their number. */
#define EXACT_LOCKS_MAX 256u

bool recall_conflicts(const struct claim *c, struct lock_range range)
{
    for (unsigned i = 0; i < c->n_recalls; i++)
        if (lock_ranges_conflict(c->recalls[i], range))
            return true;
    return false;
}

/* Lowering by this range ends the conflict with `recall`. */
static struct lock_range yielded(struct lock_range recall)
{
    return (struct lock_range){recall.first, recall.last, recall.type == LOCK_SHARED ? LOCK_SHARED : LOCK_NONE};
}

/* True if a mapping beside the locks of other mounts needs holdings that conflict with `range`. */
static bool mapping_conflicts(const struct own_file *f, struct lock_range range)
{
    return (f->maps_alone && lock_range_is_mapping(range)) ||
           (f->bars_writers && lock_ranges_conflict(lock_everything(LOCK_SHARED), range));
}

static void keep_for_mapping(const struct own_file *f, struct range_set *keep)
{
    if (f->maps_alone)
        range_set_raise(keep, lock_mapping(LOCK_EXCLUSIVE));
    else if (range_set_has_mapping(keep))
        keep->n--;
    if (f->bars_writers)
        range_set_raise(keep, lock_everything(LOCK_SHARED));
}

/* A cut may split a range of the holdings at both ends. */
static bool may_yield(const struct own_file *f, const struct range_set *holdings, struct lock_range recall)
{
    return holdings->n + 2 <= LOCK_HOLDINGS_MAX && range_set_conflict(holdings, recall) &&
           !lock_table_conflict_any(f->table, recall) && !mapping_conflicts(f, recall);
}

uint64_t recall_due_us(const struct own_file *f)
{
    const struct claim *c = &f->claim;
    bool unanswered = c->must_ack || c->renaming;
    if (!file_has_locks(f))
        return unanswered || c->n_recalls ? 0 : UINT64_MAX;
    if (f->mapped)
        return unanswered ? 0 : UINT64_MAX;
    for (unsigned i = 0; i < c->n_recalls && !unanswered; i++)
        unanswered = may_yield(f, &c->holdings, c->recalls[i]);
    return unanswered ? f->busy_us + RECALL_GRACE_US : UINT64_MAX;
}

/* Locks come ordered by their first position, and only shared ones overlap. */
static bool add_lock(const struct lock *lock, void *arg)
{
    struct range_set *s = arg;
    struct lock_range *before = s->n ? &s->ranges[s->n - 1] : NULL;
    if (before && before->last >= lock->range.first)
        before->last = MAX(before->last, lock->range.last);
    else
        s->ranges[s->n++] = lock->range;
    return true;
}

static void keep_locked(const struct own_file *f, struct range_set *keep)
{
    struct lock_range room[EXACT_LOCKS_MAX];
    struct range_set locked = {.ranges = room};
    ASSERT(lock_table_count(f->table) <= EXACT_LOCKS_MAX);
    lock_table_each(f->table, add_lock, &locked);
    range_set_intersect(keep, &locked);
}

void recall_held(const struct own_file *f, struct range_set *ret_held)
{
    range_set_raise(ret_held, lock_everything(LOCK_EXCLUSIVE));
    if (!f->mapped && lock_table_count(f->table) <= EXACT_LOCKS_MAX)
        keep_locked(f, ret_held);
    keep_for_mapping(f, ret_held);
}

void recall_compact(const struct own_file *f, struct range_set *keep)
{
    unsigned n = 0;
    if (keep->n <= LOCK_HOLDINGS_MAX / 2)
        return;
    for (unsigned i = 0; i < keep->n; i++) {
        struct lock_range range = keep->ranges[i];
        if (lock_table_conflict_any(f->table, (struct lock_range){range.first, range.last, LOCK_EXCLUSIVE}))
            keep->ranges[n++] = range;
    }
    keep->n = n;
    keep_for_mapping(f, keep);
}

/* Mounts that only read may all keep shared holdings, and then need no more requests. */
static bool only_readers(const struct claim *c)
{
    return !c->used_exclusive && !c->renaming && !recall_conflicts(c, lock_everything(LOCK_SHARED));
}

void recall_keep(const struct own_file *f, struct range_set *ret_keep)
{
    const struct claim *c = &f->claim;
    range_set_copy(ret_keep, &c->holdings);
    if (f->mapped || (file_has_locks(f) && c->n_recalls == 0)) /* A rename gains nothing from a part. */
        return;
    if (!file_has_locks(f)) {
        range_set_lower(ret_keep, lock_everything(only_readers(c) ? LOCK_SHARED : LOCK_NONE));
    } else if (lock_table_count(f->table) <= EXACT_LOCKS_MAX) {
        keep_locked(f, ret_keep);
    } else {
        recall_compact(f, ret_keep);
        for (unsigned i = 0; i < c->n_recalls; i++)
            if (may_yield(f, ret_keep, c->recalls[i]))
                range_set_lower(ret_keep, yielded(c->recalls[i]));
    }
    keep_for_mapping(f, ret_keep);
}
