/* The rules by which the claims of one file gain and lose holdings. */
#include "kv/lock/locks.h"

static bool is_test(const struct lock_want *w) { return w->flags & WANT_TEST; }

/* Takes `holdings`. False: they are too many, and the claim keeps what it has. */
static bool holdings_replace(struct claim *c, struct range_set *holdings)
{
    bool fits = holdings->n <= LOCK_HOLDINGS_MAX;
    if (fits)
        range_set_copy(&c->head.holdings, holdings); /* A copy has no spare room. */
    range_set_release(holdings);
    return fits;
}

/* False: the holdings would be too many. */
static bool holdings_raise(struct claim *c, struct lock_range range, uint64_t revision)
{
    struct range_set raised = {0};
    if (range_set_covers(&c->head.holdings, range))
        return true;
    range_set_copy(&raised, &c->head.holdings);
    range_set_raise(&raised, range);
    if (!holdings_replace(c, &raised))
        return false;
    c->gained = revision;
    c->dirty = true;
    return true;
}

/* ---- an update ---- */

/* A want that changes in more than WANT_OVERTAKES is a new one, because its grant would not cover it. */
static bool is_same_want(const struct lock_want *a, const struct lock_want *b)
{
    return a->id == b->id && a->range.first == b->range.first && a->range.last == b->range.last &&
           a->range.type == b->range.type && ((a->flags ^ b->flags) & ~WANT_OVERTAKES) == 0;
}

static void wants_replace(struct claim *c, const struct lock_update *u, uint64_t revision)
{
    const unsigned n = u->n_wants;
    struct claim_want *wants = n ? mem_alloc(n * sizeof(*wants)) : NULL;
    for (unsigned i = 0, old = 0; i < n; i++) {
        while (old < c->n_wants && c->wants[old].want.id < u->wants[i].id)
            old++;
        bool known = old < c->n_wants && is_same_want(&c->wants[old].want, &u->wants[i]);
        wants[i] = known ? c->wants[old] : (struct claim_want){.ticket = revision, .state = WANT_QUEUED};
        wants[i].want = u->wants[i];
    }
    mem_free(c->wants);
    c->wants = wants;
    c->n_wants = n;
}

static void wants_refuse(struct claim *c)
{
    unsigned n_waiting = c->file->n_waiters - c->head.n_waiting;
    for (unsigned i = 0; i < c->n_wants; i++) {
        struct claim_want *w = &c->wants[i];
        if (!want_waits(w))
            continue;
        if (c->shared_only && !is_test(&w->want) && lock_want_range(&w->want).type == LOCK_EXCLUSIVE)
            w->state = WANT_DENIED;
        else if (n_waiting++ >= FILE_QUEUE_MAX)
            w->state = WANT_TOO_MANY;
    }
}

/* The mount may not know of a grant yet, so a granted want keeps its positions while the mount lists it. */
static void holdings_shrink(struct claim *c, const struct range_set *keep)
{
    struct range_set kept = {0};
    range_set_copy(&kept, keep);
    for (unsigned i = 0; i < c->n_wants; i++)
        if (c->wants[i].state == WANT_GRANTED && !is_test(&c->wants[i].want))
            range_set_raise(&kept, lock_want_range(&c->wants[i].want));
    range_set_intersect(&kept, &c->head.holdings);
    holdings_replace(c, &kept);
}

void claim_update(struct claim *c, const struct lock_update *u, bool shared_only, uint64_t revision)
{
    c->serial = u->serial;
    c->seen = MAX(c->seen, MIN(u->seen, revision - 1)); /* No status of a later revision exists. */
    c->shared_only = shared_only;
    c->is_exact = u->flags & UPDATE_EXACT;
    c->dirty = true;
    wants_replace(c, u, revision);
    wants_refuse(c);
    holdings_shrink(c, &u->holdings);
}

/* ---- grants ---- */

static bool others_conflict(const struct claim *c, struct lock_range range)
{
    const struct locked_file *f = c->file;
    for (unsigned i = 0; i < f->n_claims; i++)
        if (f->claims[i] != c && range_set_conflict(&f->claims[i]->head.holdings, range))
            return true;
    return false;
}

/* A test takes nothing from earlier wants, so it need not wait for them. */
static bool waits_in_line(const struct locked_file *f, const struct waiter *w)
{
    if (w->entry->want.flags & (WANT_OVERTAKES | WANT_TEST))
        return false;
    for (const struct waiter *earlier = f->queue; earlier != w; earlier++) {
        const struct lock_want *want = &earlier->entry->want;
        if (earlier->claim != w->claim && want_waits(earlier->entry) && !is_test(want) &&
            lock_ranges_conflict(lock_want_range(want), lock_want_range(&w->entry->want)))
            return true;
    }
    return false;
}

static bool exclusive_want_waits(const struct locked_file *f)
{
    for (unsigned i = 0; i < f->n_waiters; i++)
        if (want_waits(f->queue[i].entry) && lock_want_range(&f->queue[i].entry->want).type == LOCK_EXCLUSIVE)
            return true;
    return false;
}

static struct lock_range delegation_of(const struct claim *c)
{
    return lock_everything(c->shared_only ? LOCK_SHARED : LOCK_EXCLUSIVE);
}

/* Returns the positions to grant for a want. Unless the claim is exact, they are as many as the other claims allow, so
 * that the mount's next locks need no request. */
static struct lock_range expanded(const struct claim *c, struct lock_range range)
{
    struct lock_range all_shared = lock_everything(LOCK_SHARED);
    if (c->is_exact || lock_range_is_mapping(range))
        return range;
    if (!others_conflict(c, lock_everything(LOCK_EXCLUSIVE)))
        return delegation_of(c);
    if (range.type == LOCK_SHARED && !others_conflict(c, all_shared) && !exclusive_want_waits(c->file))
        return all_shared;
    return range;
}

void queue_grant(struct locked_file *f, uint64_t revision)
{
    for (unsigned i = 0; i < f->n_waiters; i++) {
        struct claim *c = f->queue[i].claim;
        struct claim_want *w = f->queue[i].entry;
        struct lock_range range = lock_want_range(&w->want);
        if (others_conflict(c, range) || waits_in_line(f, &f->queue[i]))
            continue;
        bool fits =
            is_test(&w->want) || holdings_raise(c, expanded(c, range), revision) || holdings_raise(c, range, revision);
        w->state = fits ? WANT_GRANTED : WANT_TOO_MANY;
        c->dirty = true;
    }
}

void claim_delegate_if_alone(struct claim *c, uint64_t revision)
{
    if (c->file->n_claims == 1 && c->head.holdings.n && !c->is_exact && !c->holder->session.ending)
        holdings_raise(c, delegation_of(c), revision);
}
