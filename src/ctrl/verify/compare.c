#include "ctrl/verify/compare.h"

static bool has_digests(const struct verify_reading *r) { return r->state == READING_DONE; }

bool verify_comparable(const struct verify_readings *all)
{
    uint64_t index = 0;
    for (unsigned i = 0; i < all->n; i++) {
        if (!has_digests(&all->of[i]))
            continue;
        if (index && all->of[i].index != index)
            return false;
        index = all->of[i].index;
    }
    return true;
}

static bool end_fits(const struct verify_end *e, const struct verify_check *check)
{
    return e->shards <= check->count && verify_end_digests(e) <= check->count &&
           (e->shards || verify_cursor_cmp(&e->cursor, &check->from) > 0);
}

static int compare_ends(const struct verify_end *a, const struct verify_end *b)
{
    return a->shards == b->shards ? verify_cursor_cmp(&a->cursor, &b->cursor) : a->shards < b->shards ? -1 : 1;
}

/* A difference in one shard shifts the end in a later shard, where the digests would then differ without a reason. So
 * unequal ends leave that later shard to the next check. */
static struct verify_end lowest_end(const struct verify_readings *all, const struct verify_check *check,
                                    enum reading_state state)
{
    const struct verify_end *lowest = NULL;
    bool are_equal = true;
    for (unsigned i = 0; i < all->n; i++) {
        const struct verify_end *e = &all->of[i].range.end;
        if (all->of[i].state != state || !end_fits(e, check))
            continue;
        are_equal &= !lowest || compare_ends(e, lowest) == 0;
        if (!lowest || compare_ends(e, lowest) < 0)
            lowest = e;
    }
    if (!lowest)
        return (struct verify_end){0};
    return are_equal || !lowest->shards ? *lowest : (struct verify_end){lowest->shards};
}

struct verify_end verify_common_end(const struct verify_readings *all, const struct verify_check *check)
{
    struct verify_end end = lowest_end(all, check, READING_DONE);
    if (!verify_end_is_set(&end))
        end = lowest_end(all, check, READING_DAMAGED);
    return check->budget && verify_end_is_set(&end) ? end : (struct verify_end){check->count};
}

/* Counts the members that have the same digest for the shard as member `one`, including itself. */
static unsigned count_equal(const struct verify_readings *all, unsigned one, uint32_t shard)
{
    unsigned n = 0;
    for (unsigned i = 0; i < all->n; i++)
        n += has_digests(&all->of[i]) && all->of[i].digests[shard] == all->of[one].digests[shard];
    return n;
}

/* Returns FAULT_COUNT if nothing speaks against the member. The majority is one of all voters: two equal members of
 * five do not outvote a third one. */
static enum verify_fault judge(const struct verify_readings *all, unsigned one, uint32_t shard)
{
    unsigned compared = 0, largest = 0, equal = count_equal(all, one, shard);
    for (unsigned i = 0; i < all->n; i++) {
        if (!has_digests(&all->of[i]))
            continue;
        compared++;
        largest = MAX(largest, count_equal(all, i, shard));
    }
    if (equal == compared || 2 * equal > all->n)
        return all->of[one].miscounted >> shard & 1 ? FAULT_MISCOUNTED : FAULT_COUNT;
    return 2 * largest > all->n ? FAULT_DIFFERS : FAULT_DISPUTED;
}

static void add(struct verify_command *c, struct verify_verdict verdict)
{
    ASSERT(c->n_verdicts < VERIFY_VERDICTS_MAX);
    c->verdicts[c->n_verdicts++] = verdict;
}

static void compare_member(const struct verify_readings *all, unsigned one, struct verify_command *c)
{
    uint64_t shards[FAULT_COUNT + 1] = {0};
    for (uint32_t s = 0; s < c->count + (c->cursor != NULL); s++)
        shards[judge(all, one, s)] |= UINT64_C(1) << s;
    for (enum verify_fault fault = 0; fault < FAULT_COUNT; fault++)
        if (shards[fault])
            add(c, (struct verify_verdict){all->members[one], fault, .shards = shards[fault]});
}

void verify_compare(const struct verify_readings *all, struct verify_command *c)
{
    bool comparable = verify_comparable(all);
    c->n_verdicts = 0;
    for (unsigned i = 0; i < all->n; i++) {
        if (all->of[i].state == READING_DAMAGED)
            add(c, (struct verify_verdict){all->members[i], FAULT_DAMAGED});
        else if (!has_digests(&all->of[i]) || !comparable)
            add(c, (struct verify_verdict){all->members[i], FAULT_UNCHECKED});
        else
            compare_member(all, i, c);
        if (all->of[i].range.bad_rows)
            add(c, (struct verify_verdict){all->members[i], FAULT_BAD_ROWS, .bad_rows = all->of[i].range.bad_rows});
    }
}
