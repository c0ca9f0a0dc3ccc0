/* P136: drains end if the copies fit. The planner is compared with an exhaustive search of all sequences of steps on
 * small fleets. On larger fleets, each drain must end up to a given fill. RGKVFS_FULL=1 tries ten times as many. */
#include <stdio.h>
#include <stdlib.h>

#include "base/array.h"
#include "base/disk_marks.h"
#include "base/prng.h"
#include "ctrl/growth/forecast.h"
#include "ctrl/growth/planner.h"
#include "tests/unit/unit.h"

#define GIB (UINT64_C(1) << 30)
#define DISK_BYTES (1000 * GIB)
#define COPIES 3u

static struct layout l;
static struct prng dice;

static unsigned below(unsigned n) { return (unsigned)prng_below(&dice, n); }
static unsigned scaled(unsigned fleets) { return getenv("RGKVFS_FULL") ? 10 * fleets : fleets; }

static int teardown(void **state)
{
    layout_release(&l);
    return 0;
}

/* ---- fleets. Disk 0 is dead. A set of disks is a mask of bits. ---- */

static void begin(uint64_t seed, unsigned disks, bool are_equal)
{
    layout_release(&l);
    prng_init(&dice, seed);
    l = (struct layout){COPIES, .disks = mem_zalloc(disks * sizeof(*l.disks)), .n_disks = disks};
    for (unsigned i = 0; i < disks; i++) {
        uint64_t bytes = are_equal ? DISK_BYTES : DISK_BYTES / 2 * (1 + below(4));
        l.disks[i] = (struct layout_disk){
            i + 1,     i, i ? USE_ALL : USE_DEAD, i > 0, .size_bytes = bytes, bytes / 20 * 19, .free_bytes = UINT64_MAX,
            UINT64_MAX};
    }
}

static unsigned disks_of(const struct layout_group *g)
{
    unsigned disks = 0;
    for (unsigned i = 0; i < g->n; i++)
        disks |= 1u << g->disks[i];
    return disks;
}

static void add_shard(unsigned disks, uint64_t bytes)
{
    struct layout_group g = {101 + l.n_groups, .is_measured = true, .takes_shards = !(disks & 1)};
    unsigned group = 0;
    while (group < l.n_groups && disks_of(&l.groups[group]) != disks)
        group++;
    for (; disks; disks &= disks - 1)
        g.disks[g.n++] = (unsigned)__builtin_ctz(disks);
    if (group == l.n_groups)
        layout_add_group(&l, g);
    layout_add_shard(&l, (struct layout_shard){(uint16_t)l.n_shards, group, bytes});
}

/* The three disks with the most room. Equal disks stay in the triples in which they were connected. */
static unsigned roomiest_disks(void)
{
    unsigned disks = 0;
    for (unsigned n = 0; n < COPIES; n++) {
        unsigned best = (unsigned)__builtin_ctz(~disks);
        for (unsigned i = best; i < l.n_disks; i++)
            if (!(disks >> i & 1) && layout_room_bytes(&l.disks[i]) > layout_room_bytes(&l.disks[best]))
                best = i;
        disks |= 1u << best;
    }
    return disks;
}

/* Stores `percent` of what the survivors could hold, in shards whose sizes differ by up to the factor `spread`.
 * False: a disk has overflowed. */
static bool fill(unsigned shards, unsigned spread, unsigned percent)
{
    uint64_t weights[NSHARDS_MAX], sum = 0, bytes = layout_capacity_bytes(&l, 0) / 20 * 19 / 100 * percent;
    for (unsigned i = 0; i < shards; i++)
        sum += weights[i] = 100 + below(100 * (spread - 1) + 1);
    for (unsigned i = 0; i < shards; i++)
        add_shard(roomiest_disks(), bytes / sum * weights[i]);
    layout_sort_shards(&l);
    ARRAY_FOR_EACH(const struct layout_disk, d, l.disks, l.n_disks)
        if (d->used_bytes > d->limit_bytes)
            return false;
    return l.disks[0].n_groups > 0;
}

/* Release 0.14.0 moved shards to the other triple while they fitted. True if that leaves the drain stuck. */
static bool drain_as_0_14_0(void)
{
    ARRAY_FOR_EACH(const struct layout_shard, s, l.shards, l.n_shards) {
        uint64_t room_bytes = layout_room_bytes(&l.disks[3]);
        if (!s->group && disk_copy_bytes(l.groups[0].bytes) > room_bytes && disk_move_bytes(s->bytes) <= room_bytes)
            layout_apply(&l, &(struct growth_step){STEP_MOVE, .gid = 102, .n_shards = 1, .shards = {s->number}});
    }
    return disk_copy_bytes(l.groups[0].bytes) > layout_room_bytes(&l.disks[3]);
}

/* ---- the rules of a step, without the planner's code ---- */

static bool takes_member(unsigned disk, uint64_t used_bytes, uint64_t bytes)
{
    return l.disks[disk].use == USE_ALL && used_bytes + disk_copy_bytes(bytes) <= l.disks[disk].limit_bytes;
}

static bool takes_shard(unsigned disk, uint64_t used_bytes, uint64_t bytes, bool holds_shard)
{
    const struct layout_disk *d = &l.disks[disk];
    return d->use == USE_ALL && used_bytes + disk_move_bytes(bytes) <= (holds_shard ? d->size_bytes : d->limit_bytes);
}

static void take(const struct growth_step *step)
{
    struct layout before = layout_copy(&l);
    layout_apply(&l, step);
    struct layout_group *g = layout_group(&l, step->gid);
    g->takes_shards = layout_draining_disk(&l, g) == LAYOUT_NO_DISK;
    assert_int_equal(__builtin_popcount(disks_of(g)), COPIES);
    if (step->kind == STEP_REPLACE)
        assert_true(takes_member((unsigned)step->nodes[1] - 1, before.disks[step->nodes[1] - 1].used_bytes, g->bytes));
    ARRAY_FOR_EACH(const struct layout_shard, s, before.shards, before.n_shards)
        for (unsigned i = 0; step->n_shards && s->number == step->shards[0] && i < g->n; i++)
            assert_true(takes_shard(g->disks[i], before.disks[g->disks[i]].used_bytes, s->bytes,
                                    layout_group_has_disk(&before.groups[s->group], g->disks[i])));
    layout_release(&before);
}

static bool can_heal(void)
{
    struct layout trial = layout_copy(&l);
    uint64_t missing_bytes = planner_try_drains(&trial);
    layout_release(&trial);
    return !missing_bytes;
}

/* Takes the planner's steps, one round at a time. A forecast of success must come true. */
static bool heals(void)
{
    bool is_promised = can_heal(), is_healed = true;
    unsigned steps = 0;
    for (struct growth_step step; (step = planner_drain(&l)).kind; take(&step))
        assert_true(++steps < 10 * l.n_shards);
    ARRAY_FOR_EACH(const struct layout_disk, d, l.disks, l.n_disks)
        is_healed &= d->use == USE_ALL || !d->n_groups;
    assert_true(is_healed || !is_promised);
    return is_healed;
}

/* ---- the exhaustive search, for up to 8 disks and 8 shards ---- */

#define SEARCH_MAX 8u
#define SEEN_SLOTS (1u << 21)

/* A group is named by its first shard. Two groups may have the same disks. */
struct placement {
    uint8_t disks[SEARCH_MAX], group[SEARCH_MAX];
};

static struct {
    struct placement *queue;
    unsigned n, cap, *slots; /* A slot holds an index of the queue plus 1. */
    bool is_healed;
} search;

static void visit(struct placement p)
{
    const struct placement named = p;
    uint64_t hash = 0, all_disks = 0;
    for (unsigned i = 0; i < l.n_shards; i++) {
        p.group[i] = (uint8_t)((const uint8_t *)memchr(named.group, named.group[i], SEARCH_MAX) - named.group);
        hash = (hash + p.disks[i] + UINT64_C(256) * p.group[i]) * UINT64_C(0x9e3779b97f4a7c15);
        all_disks |= p.disks[i];
    }
    for (hash >>= 32; search.slots[hash % SEEN_SLOTS]; hash++)
        if (!memcmp(&search.queue[search.slots[hash % SEEN_SLOTS] - 1], &p, sizeof(p)))
            return;
    assert_true(search.n < SEEN_SLOTS / 2);
    ARRAY_RESERVE_ONE(search.queue, search.n, search.cap);
    search.queue[search.n++] = p;
    search.slots[hash % SEEN_SLOTS] = search.n;
    search.is_healed |= !(all_disks & 1);
}

/* In a group with the dead disk, only that disk is replaced. */
static void visit_replacements(struct placement p, unsigned group, const uint64_t *used)
{
    const unsigned disks = p.disks[group];
    uint64_t bytes = 0;
    for (unsigned i = 0; i < l.n_shards; i++)
        bytes += p.group[i] == group ? l.shards[i].bytes : 0;
    for (unsigned old = 0; old < (disks & 1 ? 1 : l.n_disks); old++)
        for (unsigned disk = 0; disks >> old & 1 && disk < l.n_disks; disk++) {
            if (disks >> disk & 1 || !takes_member(disk, used[disk], bytes))
                continue;
            for (unsigned i = 0; i < l.n_shards; i++)
                p.disks[i] = p.group[i] == group ? (uint8_t)(disks ^ 1u << old ^ 1u << disk) : p.disks[i];
            visit(p);
        }
}

/* The shard gets a group of its own. Joining a group would need the same room, and only tie the shards together. */
static void visit_moves(struct placement p, unsigned shard, const uint64_t *used)
{
    unsigned roomy = 0;
    for (unsigned disk = 0; disk < l.n_disks; disk++)
        roomy |= (unsigned)takes_shard(disk, used[disk], l.shards[shard].bytes, p.disks[shard] >> disk & 1) << disk;
    p.group[shard] = UINT8_MAX;
    for (unsigned disks = roomy; disks; disks = (disks - 1) & roomy) {
        p.disks[shard] = (uint8_t)disks;
        if (__builtin_popcount(disks) == COPIES)
            visit(p);
    }
}

static void visit_neighbours(struct placement p)
{
    uint64_t used[SEARCH_MAX] = {0};
    for (unsigned i = 0; i < l.n_shards; i++)
        for (unsigned disk = 0; disk < l.n_disks; disk++)
            used[disk] += p.disks[i] >> disk & 1 ? l.shards[i].bytes : 0;
    for (unsigned i = 0; i < l.n_shards; i++) {
        if (p.group[i] == i)
            visit_replacements(p, i, used);
        visit_moves(p, i, used);
    }
}

static struct placement present_placement(void)
{
    struct placement p = {0};
    for (unsigned i = 0; i < l.n_shards; i++) {
        p.group[i] = (uint8_t)l.shards[i].group;
        p.disks[i] = (uint8_t)disks_of(&l.groups[p.group[i]]);
    }
    return p;
}

static bool some_steps_heal(struct placement start)
{
    search = (typeof(search)){.slots = mem_zalloc(SEEN_SLOTS * sizeof(*search.slots))};
    visit(start);
    for (unsigned i = 0; i < search.n && !search.is_healed; i++)
        visit_neighbours(search.queue[i]);
    mem_free(search.queue);
    mem_free(search.slots);
    return search.is_healed;
}

/* The search runs only where the planner fails, because take() has checked the planner's own steps. */
static void compare_with_search(bool are_equal)
{
    unsigned fleets = 0, healed = 0, missed = 0;
    for (unsigned seed = 0; fleets < scaled(300); seed++) {
        begin(seed, are_equal ? 6 : 4 + seed % 3, are_equal);
        const unsigned shards = 4 + below(5), percent = 60 + below(31);
        if (!fill(shards, 8, percent))
            continue;
        const struct placement start = present_placement();
        fleets++;
        if (heals())
            healed++;
        else
            missed += some_steps_heal(start);
    }
    printf("of %u fleets, the search heals %u, and the planner %u\n", fleets, healed + missed, healed);
    assert_true(healed > fleets / 4 && missed <= healed / 200);
}

static void unequal_disks_heal_if_any_steps_can(void **state) { compare_with_search(false); }
static void two_triples_of_equal_disks_heal_if_any_steps_can(void **state) { compare_with_search(true); }

/* ---- larger fleets ---- */

static void equal_disks_in_triples_heal_up_to_90_percent(void **state)
{
    for (unsigned seed = 0; seed < scaled(96); seed++) {
        begin(seed, 6 + 3 * (seed % 3), true);
        const unsigned shards = l.n_disks * (4 + below(5)), spread = 1 + below(8);
        assert_true(fill(shards, spread, 60 + 10 * (seed % 4)) && heals());
    }
}

static void unequal_disks_heal_up_to_90_percent(void **state)
{
    for (unsigned seed = 0; seed < scaled(108); seed++) {
        begin(seed, 4 + seed % 9, false);
        assert_true(!fill(8 * l.n_disks, 8, 60 + 10 * (seed % 4)) || heals());
    }
}

static void a_dead_and_a_leaving_disk_of_one_group_drain(void **state)
{
    for (unsigned seed = 0; seed < scaled(10); seed++) {
        begin(seed, 9, true);
        l.disks[1].use = USE_LEAVING;
        assert_true(fill(60, 4, 90) && heals());
    }
}

/* Each new group needs one of the three full disks. With few large shards, none may fit there even for a while. */
static void fleets_that_0_14_0_left_stuck_heal_if_a_shard_can_move(void **state)
{
    unsigned stuck = 0, immovable = 0, healed = 0;
    for (unsigned seed = 0; seed < scaled(124); seed++) {
        bool can_move = false;
        begin(seed, 6, true);
        const unsigned shards = 14 + below(50), spread = 1 + below(8);
        if (!fill(shards, spread, 60 + seed % 31) || !drain_as_0_14_0())
            continue;
        ARRAY_FOR_EACH(const struct layout_shard, s, l.shards, l.n_shards)
            can_move |= takes_shard(3, l.disks[3].used_bytes, s->bytes, s->group == 1);
        stuck++;
        immovable += !can_move;
        healed += heals();
    }
    printf("of %u stuck fleets, %u heal, and %u allow no step\n", stuck, healed, immovable);
    assert_true(healed > scaled(100) && healed + immovable == stuck);
}

/* ---- single cases ---- */

static void the_plan_survives_sizes_that_change_in_each_round(void **state)
{
    for (unsigned seed = 0, steps = 0; seed < scaled(30); seed++, steps = 0) {
        begin(seed, 6, true);
        fill(24, 4, 88);
        for (struct growth_step step; (step = planner_drain(&l)).kind; layout_sort_shards(&l)) {
            take(&step);
            assert_true(++steps < 2 * l.n_shards);
            ARRAY_FOR_EACH(struct layout_shard, s, l.shards, l.n_shards) {
                int64_t change = (int64_t)s->bytes / 1000 * ((int)below(21) - 10);
                s->bytes += (uint64_t)change;
                layout_add_bytes(&l, s->group, change);
            }
        }
        assert_int_equal(l.disks[0].n_groups, 0);
    }
}

static void space_that_returns_late_leads_into_no_dead_end(void **state)
{
    for (unsigned seed = 0; seed < scaled(100); seed++) {
        begin(seed, 5 + seed % 2, false);
        for (bool fits = fill(5, 8, 88) && can_heal(); fits && l.disks[0].n_groups;) {
            ARRAY_FOR_EACH(struct layout_disk, d, l.disks, l.n_disks)
                d->free_bytes = d->writable_bytes = below(3) ? UINT64_MAX : below(500) * GIB;
            const struct growth_step step = planner_drain(&l);
            if (step.kind)
                take(&step);
            assert_true(can_heal());
        }
    }
}

/* The large group fits only on disk 3, and the small group fits on disk 3 or 4. */
static void a_busy_group_and_deleted_data_delay_only_their_own_steps(void **state)
{
    begin(0, 5, true);
    l.disks[4].limit_bytes = l.disks[4].size_bytes = 250 * GIB;
    l.disks[4].free_bytes = 0;
    l.disks[3].limit_bytes = l.disks[3].size_bytes = 800 * GIB;
    add_shard(07, 700 * GIB);
    layout_add_group(&l, (struct layout_group){102, COPIES, {0, 1, 2}, .is_measured = true});
    layout_add_shard(&l, (struct layout_shard){1, 1, 200 * GIB});
    l.groups[0].is_busy = true;
    l.disks[3].free_bytes = 0;
    assert_int_equal(planner_drain(&l).kind, STEP_NONE);
    l.disks[4].free_bytes = UINT64_MAX;
    const struct growth_step step = planner_drain(&l);
    assert_true(step.gid == 102 && step.nodes[1] == 5);
}

static void no_data_moves_to_make_room_that_would_not_suffice(void **state)
{
    begin(0, 6, true);
    add_shard(07, 900 * GIB);
    add_shard(070, 500 * GIB);
    add_shard(070, 10 * GIB);
    assert_int_equal(planner_drain(&l).kind, STEP_NONE);
}

static void the_forecast_counts_the_steps_that_follow(void **state)
{
    begin(0, 6, true);
    fill(30, 4, 70);
    const struct steps_forecast all = forecast_steps(&l, true), drains = forecast_steps(&l, false);
    uint64_t steps = 0, bytes = 0;
    for (struct growth_step s; (s = planner_drain(&l)).kind; take(&s), steps++)
        bytes += layout_step_bytes(&l, &s);
    assert_true(steps == drains.steps && bytes == drains.bytes && steps == all.drain_steps && bytes == all.drain_bytes);
    for (struct growth_step s; (s = planner_balance(&l)).kind; take(&s), steps++)
        bytes += layout_step_bytes(&l, &s);
    assert_true(steps == all.steps && bytes == all.bytes && steps > drains.steps && !all.is_partial);
}

#define TEST(name) cmocka_unit_test_teardown(name, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(unequal_disks_heal_if_any_steps_can),
        TEST(two_triples_of_equal_disks_heal_if_any_steps_can),
        TEST(equal_disks_in_triples_heal_up_to_90_percent),
        TEST(unequal_disks_heal_up_to_90_percent),
        TEST(a_dead_and_a_leaving_disk_of_one_group_drain),
        TEST(fleets_that_0_14_0_left_stuck_heal_if_a_shard_can_move),
        TEST(the_plan_survives_sizes_that_change_in_each_round),
        TEST(space_that_returns_late_leads_into_no_dead_end),
        TEST(a_busy_group_and_deleted_data_delay_only_their_own_steps),
        TEST(no_data_moves_to_make_room_that_would_not_suffice),
        TEST(the_forecast_counts_the_steps_that_follow),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
