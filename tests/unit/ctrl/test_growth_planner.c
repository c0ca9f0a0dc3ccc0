/* The planner of growth on random fleets. A cluster begins with `copies` machines and one group. Its directories grow
 * at very different rates, and new ones appear in random shards. Whenever a disk is 80 % full, the next machine
 * connects. After the last one, writing goes on until a disk is full. Each step ends before the next write. */
#include <stdio.h>
#include <stdlib.h>

#include "base/array.h"
#include "base/capacity.h"
#include "base/prng.h"
#include "ctrl/growth/planner.h"
#include "tests/unit/unit.h"

#define GIB (UINT64_C(1) << 30)
#define SHARDS 256u
#define MACHINES_MAX 30u
#define STEPS_MAX 2000u /* Without a write between them. */

static struct fixture {
    struct layout l;
    struct prng random;
    double rates[SHARDS];
    uint64_t copied_bytes;
} t;

static void connect_disk(uint64_t size_bytes, unsigned machine)
{
    unsigned at = t.l.n_disks;
    t.l.disks = array_insert(t.l.disks, &t.l.n_disks, sizeof(*t.l.disks), at);
    t.l.disks[at] = (struct layout_disk){at + 1,
                                         machine,
                                         USE_ALL,
                                         true,
                                         .size_bytes = size_bytes,
                                         size_bytes / 20 * 19,
                                         .free_bytes = UINT64_MAX,
                                         .writable_bytes = UINT64_MAX};
}

static void connect_machine(uint64_t size_bytes) { connect_disk(size_bytes, t.l.n_disks); }

static void begin(unsigned copies, const uint64_t *sizes)
{
    layout_release(&t.l);
    t = (struct fixture){.l.copies = copies, .random = t.random};
    for (unsigned i = 0; i < copies; i++)
        connect_machine(sizes ? sizes[i] : 100 * GIB);
    layout_add_group(&t.l,
                     (struct layout_group){101, copies, {0, 1, 2, 3, 4}, .is_measured = true, .takes_shards = true});
    for (uint16_t shard = 0; shard < SHARDS; shard++)
        layout_add_shard(&t.l, (struct layout_shard){shard, .is_empty = true});
}

static int teardown(void **state)
{
    layout_release(&t.l);
    return 0;
}

static void grow_shard(struct layout_shard *s, uint64_t bytes)
{
    t.l.groups[s->group].n_empty -= s->is_empty;
    s->is_empty = false;
    s->bytes += bytes;
    layout_add_bytes(&t.l, s->group, (int64_t)bytes);
}

static void fill_shards(unsigned count, uint64_t bytes)
{
    for (unsigned i = 0; i < count; i++)
        grow_shard(&t.l.shards[i], bytes);
}

/* ---- steps, each with its checks ---- */

/* `drained` is the group from which a drain moves a shard, or NULL. Its disks may use their reserve (P136). */
static void receive(const struct layout_disk *d, uint64_t bytes, const struct layout_group *drained)
{
    bool has_reserve = drained && layout_group_has_disk(drained, (unsigned)(d - t.l.disks));
    assert_true(d->used_bytes + bytes <= (has_reserve ? d->size_bytes : d->limit_bytes) && d->is_healthy &&
                !layout_disk_drains(d));
    t.copied_bytes += bytes;
}

static void check_room(const struct growth_step *step)
{
    uint64_t bytes = 0;
    ARRAY_FOR_EACH(const struct layout_shard, s, t.l.shards, t.l.n_shards)
        for (unsigned i = 0; i < step->n_shards; i++)
            bytes += s->number == step->shards[i] ? s->bytes : 0;
    const struct layout_group *drained = NULL;
    ARRAY_FOR_EACH(const struct layout_shard, s, t.l.shards, t.l.n_shards)
        if (step->reason == REASON_DRAIN && s->number == step->shards[0])
            drained = &t.l.groups[s->group];
    for (unsigned i = 0; step->kind == STEP_FOUND && i < step->n_nodes; i++)
        receive(layout_disk(&t.l, step->nodes[i]), bytes, drained);
    ARRAY_FOR_EACH(const struct layout_group, g, t.l.groups, t.l.n_groups) {
        if (g->gid == step->gid && step->kind == STEP_REPLACE)
            receive(layout_disk(&t.l, step->nodes[1]), g->bytes, NULL);
        for (unsigned i = 0; g->gid == step->gid && step->kind == STEP_MOVE && i < g->n; i++)
            receive(&t.l.disks[g->disks[i]], bytes, drained);
        assert_false(g->gid == step->gid && step->kind == STEP_RETIRE && g->n_shards);
    }
}

static void check_copies(void)
{
    ARRAY_FOR_EACH(const struct layout_group, g, t.l.groups, t.l.n_groups) {
        uint64_t machines = 0;
        for (unsigned i = 0; i < g->n; i++)
            machines |= UINT64_C(1) << t.l.disks[g->disks[i]].machine;
        assert_int_equal(__builtin_popcountll(machines), t.l.copies);
    }
}

static bool take(struct growth_step step)
{
    if (!step.kind)
        return false;
    check_room(&step);
    layout_apply(&t.l, &step);
    check_copies();
    return true;
}

static unsigned settle(void)
{
    unsigned steps = 0;
    layout_sort_shards(&t.l);
    while (take(planner_drain(&t.l)) || take(planner_new_machine(&t.l)) || take(planner_balance(&t.l)) ||
           take(planner_empty_shards(&t.l)))
        assert_true(++steps < STEPS_MAX);
    return steps;
}

/* ---- random fleets ---- */

/* About log-normal with a sigma of 1.2, as a product of random factors. */
static double random_rate(void)
{
    double rate = 1;
    for (unsigned i = 0; i < 36; i++)
        rate *= prng_chance(&t.random, 1, 2) ? 1.2214 : 1 / 1.2214;
    return rate;
}

static uint64_t stored_bytes(void)
{
    uint64_t bytes = 0;
    ARRAY_FOR_EACH(const struct layout_shard, s, t.l.shards, t.l.n_shards)
        bytes += s->bytes;
    return bytes;
}

static double largest_fill(void)
{
    double fill = 0;
    ARRAY_FOR_EACH(const struct layout_disk, d, t.l.disks, t.l.n_disks)
        fill = MAX(fill, (double)d->used_bytes / (double)d->size_bytes);
    return fill;
}

/* Writes 1 / `parts` of the capacity. False: a disk would overflow, and nothing is written. */
static bool write_part(unsigned parts)
{
    double sum = 0, of_disk[MACHINES_MAX] = {0};
    ARRAY_FOR_EACH(const struct layout_shard, s, t.l.shards, t.l.n_shards) {
        sum += t.rates[s->number];
        for (unsigned i = 0; i < t.l.copies; i++)
            of_disk[t.l.groups[s->group].disks[i]] += t.rates[s->number];
    }
    double unit = (double)layout_capacity_bytes(&t.l, 0) / parts / sum;
    for (unsigned i = 0; i < t.l.n_disks; i++)
        if ((double)t.l.disks[i].used_bytes + unit * of_disk[i] > (double)t.l.disks[i].size_bytes)
            return false;
    ARRAY_FOR_EACH(struct layout_shard, s, t.l.shards, t.l.n_shards)
        if (t.rates[s->number] > 0)
            grow_shard(s, (uint64_t)(unit * t.rates[s->number]));
    return true;
}

/* Of all connects. The least that gives the same fills is what the disks have gained. */
struct connect_costs {
    uint64_t copied_bytes, least_bytes;
};

static void connect_and_settle(uint64_t size_bytes, struct connect_costs *c)
{
    uint64_t before[MACHINES_MAX] = {0};
    for (unsigned i = 0; i < t.l.n_disks; i++)
        before[i] = t.l.disks[i].used_bytes;
    connect_machine(size_bytes);
    t.copied_bytes = 0;
    settle();
    c->copied_bytes += t.copied_bytes;
    for (unsigned i = 0; i < t.l.n_disks; i++)
        c->least_bytes += t.l.disks[i].used_bytes - MIN(t.l.disks[i].used_bytes, before[i]);
}

/* Stops when `share` of the final capacity is stored, or when a disk is full. */
static struct connect_costs grow_fleet(unsigned copies, unsigned machines, uint64_t seed, double share)
{
    static const unsigned choices_gib[] = {500, 1000, 1000, 2000, 2000, 4000};
    uint64_t sizes[MACHINES_MAX] = {0};
    struct connect_costs costs = {0};
    prng_init(&t.random, seed);
    for (unsigned i = 0; i < machines; i++)
        sizes[i] = choices_gib[prng_below(&t.random, ARRAY_LEN(choices_gib))] * GIB;
    begin(copies, sizes);
    while (t.l.n_disks < machines)
        connect_machine(sizes[t.l.n_disks]);
    const double capacity = (double)layout_capacity_bytes(&t.l, 0);
    begin(copies, sizes);
    for (unsigned directories = 0; t.l.n_disks < machines || (double)stored_bytes() < share * capacity;) {
        for (; directories < 12 + 5 * machines * (double)stored_bytes() / capacity; directories++) {
            double rate = random_rate();
            t.rates[prng_below(&t.random, SHARDS)] += rate;
        }
        bool fits = write_part(100);
        settle();
        if (t.l.n_disks < machines && (!fits || largest_fill() > 0.8))
            connect_and_settle(sizes[t.l.n_disks], &costs);
        else if (!fits)
            break;
    }
    return costs;
}

static int ascending(const void *a, const void *b)
{
    return (*(const double *)a > *(const double *)b) - (*(const double *)a < *(const double *)b);
}

static void check_fleets(unsigned copies, unsigned machines, unsigned fleets, double usable_min)
{
    double usable[201], copied[201];
    fleets = getenv("RGKVFS_FULL") ? ARRAY_LEN(usable) : fleets;
    for (unsigned seed = 0; seed < fleets; seed++) {
        struct connect_costs costs = grow_fleet(copies, machines, seed, 1);
        usable[seed] = (double)stored_bytes() / (double)layout_capacity_bytes(&t.l, 0);
        copied[seed] = costs.least_bytes ? (double)costs.copied_bytes / (double)costs.least_bytes : 1;
        ARRAY_FOR_EACH(const struct layout_disk, d, t.l.disks, t.l.n_disks)
            assert_true(d->n_groups <= PLANNER_GROUPS_PER_DISK_MAX);
    }
    qsort(usable, fleets, sizeof(*usable), ascending);
    qsort(copied, fleets, sizeof(*copied), ascending);
    printf("%u copies on %u machines: %.0f %% usable (worst tenth %.0f %%); connects copy %.2f times the least (worst "
           "tenth %.2f)\n",
           copies, machines, 100 * usable[fleets / 2], 100 * usable[fleets / 10], copied[fleets / 2],
           copied[fleets - 1 - fleets / 10]);
    assert_true(usable[fleets / 2] >= usable_min);
    assert_true(copied[fleets / 2] <= 2);
}

static void the_median_fleet_uses_85_percent_and_copies_at_most_twice_the_least(void **state)
{
    for (unsigned machines = 4; machines <= 12; machines++)
        check_fleets(3, machines, machines < 8 ? 31 : 9, 0.85);
}

static void thirty_machines_add_room(void **state) { check_fleets(3, 30, 1, 0.85); }
static void five_copies_grow_too(void **state) { check_fleets(5, 8, 11, 0.85); }

static void grown_fleets_with_enough_bytes_heal_without_a_spare(void **state)
{
    unsigned possible = 0, healed = 0;
    for (unsigned seed = 0; seed < 90; seed++) {
        grow_fleet(3, 4 + seed % 9, seed, 0.55);
        t.l.disks[prng_below(&t.random, t.l.n_disks)].use = USE_DEAD;
        unsigned large_disks = 0;
        ARRAY_FOR_EACH(const struct layout_disk, d, t.l.disks, t.l.n_disks)
            large_disks += d->use == USE_ALL && d->limit_bytes > t.l.shards[0].bytes;
        if (large_disks < 3 || stored_bytes() > layout_capacity_bytes(&t.l, 0) / 10 * 9)
            continue;
        while (take(planner_drain(&t.l))) {
        }
        possible++;
        healed += planner_try_drains(&t.l) == 0;
    }
    printf("%u of %u fleets heal\n", healed, possible);
    assert_true(possible > 50 && healed == possible);
}

/* The largest size of a directory on the three largest disks, if the other data could be cut anywhere. */
static double directory_bytes_max(uint64_t other_bytes)
{
    double sizes[MACHINES_MAX];
    const unsigned n = t.l.n_disks;
    for (unsigned i = 0; i < n; i++)
        sizes[i] = (double)t.l.disks[i].size_bytes;
    qsort(sizes, n, sizeof(*sizes), ascending);
    for (uint64_t bytes = (uint64_t)sizes[n - 3];; bytes -= bytes / 100) {
        uint64_t left[MACHINES_MAX];
        for (unsigned i = 0; i < n; i++)
            left[i] = (uint64_t)sizes[i] - (i >= n - 3 ? bytes : 0);
        if (capacity_bytes(left, n, 3) >= other_bytes)
            return (double)bytes;
    }
}

/* Only one directory grows, until a disk is full. Returns its size as a part of the largest possible size. */
static double grow_one_directory(unsigned machines, uint64_t seed)
{
    grow_fleet(3, machines, seed, 0.4);
    ARRAY_FOR_EACH(struct layout_shard, s, t.l.shards, t.l.n_shards) {
        layout_add_bytes(&t.l, s->group, -(int64_t)(s->bytes / 2));
        s->bytes -= s->bytes / 2;
    }
    const struct layout_shard grower = t.l.shards[prng_below(&t.random, 10)];
    const uint64_t other_bytes = stored_bytes() - grower.bytes;
    memset(t.rates, 0, sizeof(t.rates));
    t.rates[grower.number] = 1;
    while (write_part(400))
        settle();
    return (double)(stored_bytes() - other_bytes) / directory_bytes_max(other_bytes);
}

static void a_directory_that_grows_gets_the_largest_disks(void **state)
{
    double reached[450];
    const unsigned fleets = getenv("RGKVFS_FULL") ? ARRAY_LEN(reached) : 27;
    for (unsigned seed = 0; seed < fleets; seed++)
        reached[seed] = grow_one_directory(4 + seed % 9, seed);
    qsort(reached, fleets, sizeof(*reached), ascending);
    printf("one directory reaches %.0f %% of the most (worst tenth %.0f %%)\n", 100 * reached[fleets / 2],
           100 * reached[fleets / 10]);
    assert_true(reached[fleets / 10] >= 0.8);
}

static void a_fleet_shrinks_back_to_one_group(void **state)
{
    for (uint64_t seed = 0; seed < 10; seed++) {
        grow_fleet(3, 12, seed, 0.5);
        ARRAY_FOR_EACH(struct layout_shard, s, t.l.shards, t.l.n_shards) {
            layout_add_bytes(&t.l, s->group, -(int64_t)(s->bytes - s->bytes / 25));
            s->bytes /= 25;
        }
        for (unsigned disk = 0; disk < 9; disk++) {
            t.l.disks[disk].use = USE_LEAVING;
            settle();
            assert_int_equal(t.l.disks[disk].n_groups, 0);
        }
        assert_int_equal(t.l.n_groups, 1);
    }
}

/* ---- single cases ---- */

static void three_machines_keep_one_group(void **state)
{
    begin(3, (uint64_t[]){100 * GIB, 200 * GIB, 900 * GIB});
    fill_shards(9, 10 * GIB);
    assert_int_equal(settle(), 0);
}

static void an_empty_cluster_gives_each_new_machine_a_group_and_copies_no_data(void **state)
{
    begin(3, NULL);
    fill_shards(3, 10 * GIB);
    while (t.l.n_disks < MACHINES_MAX) {
        connect_machine(100 * GIB);
        settle();
        const struct layout_group *newest = &t.l.groups[t.l.n_groups - 1];
        assert_true(layout_group_has_disk(newest, t.l.n_disks - 1) && newest->n_empty);
    }
    assert_int_equal(t.copied_bytes, 0);
}

static void a_fourth_machine_relieves_three_that_are_90_percent_full(void **state)
{
    begin(3, NULL);
    fill_shards(30, 3 * GIB);
    connect_machine(100 * GIB);
    settle();
    assert_true(largest_fill() < 0.73);
}

static void disks_without_room_for_a_second_copy_are_named(void **state)
{
    begin(3, NULL);
    fill_shards(4, 20 * GIB);
    assert_int_equal(planner_blockage(&t.l).node, 0);
    connect_machine(100 * GIB);
    settle();
    struct blockage b = planner_blockage(&t.l);
    assert_in_range(b.node, 1, 3);
    assert_in_range(b.missing_bytes, 5 * GIB, 8 * GIB);
    for (unsigned i = 0; i < 3; i++)
        t.l.disks[i].limit_bytes += b.missing_bytes;
    assert_int_equal(planner_blockage(&t.l).node, 0);
    settle();
    assert_true(t.l.disks[3].used_bytes >= 40 * GIB);
}

/* Adds a group with one directory. `index` is that of a shard that is still empty. */
static void add_directory(unsigned index, const uint64_t nodes[3], uint64_t bytes)
{
    layout_apply(&t.l, &(struct growth_step){STEP_FOUND, .gid = layout_next_gid(&t.l), .n_nodes = 3,
                                             .nodes = {nodes[0], nodes[1], nodes[2]}, .n_shards = 1,
                                             .shards = {t.l.shards[index].number}});
    grow_shard(&t.l.shards[index], bytes);
}

static void small_groups_make_way_for_a_directory_that_outgrows_its_disk(void **state)
{
    begin(3, (uint64_t[]){100 * GIB, 400 * GIB, 400 * GIB});
    fill_shards(1, 80 * GIB);
    connect_machine(130 * GIB);
    connect_machine(90 * GIB);
    add_directory(1, (uint64_t[]){2, 3, 4}, 30 * GIB);
    add_directory(2, (uint64_t[]){2, 3, 4}, 25 * GIB);
    add_directory(3, (uint64_t[]){2, 3, 5}, 30 * GIB);
    settle();
    assert_true(layout_group_has_disk(&t.l.groups[0], 3));
    assert_true(largest_fill() < 0.7);
}

static void evictions_for_room_to_grow_spare_the_outgrown_disk(void **state)
{
    begin(3, (uint64_t[]){105 * GIB, 900 * GIB, 900 * GIB});
    fill_shards(1, 75 * GIB);
    connect_machine(121 * GIB);
    add_directory(1, (uint64_t[]){2, 3, 4}, 23 * GIB);
    assert_int_equal(planner_balance(&t.l).gid, 101);
    connect_machine(50 * GIB);
    const struct growth_step eviction = planner_balance(&t.l);
    assert_true(eviction.gid == 102 && eviction.nodes[1] == 5);
}

static void a_large_directory_goes_to_smaller_disks_if_two_share_a_full_one(void **state)
{
    begin(3, NULL);
    fill_shards(2, 46 * GIB);
    for (unsigned i = 0; i < 3; i++)
        connect_machine(60 * GIB);
    settle();
    assert_true(largest_fill() < 0.8);
}

static void a_full_group_gives_up_its_empty_shards(void **state)
{
    begin(3, NULL);
    fill_shards(1, 96 * GIB);
    for (unsigned i = 0; i < 3; i++)
        connect_machine(50 * GIB);
    settle();
    assert_int_equal(t.l.groups[0].n_shards, 1);
}

static void two_disks_of_one_machine_get_no_two_copies(void **state)
{
    begin(3, NULL);
    fill_shards(20, 4 * GIB);
    connect_disk(1000 * GIB, 3);
    connect_disk(1000 * GIB, 3);
    assert_true(settle() > 0);
}

static void a_spare_gets_only_the_copies_of_a_drain(void **state)
{
    begin(3, NULL);
    fill_shards(20, 4 * GIB);
    connect_machine(100 * GIB);
    t.l.disks[3].use = USE_SPARE;
    assert_int_equal(settle(), 0);
    t.l.disks[0].use = USE_DEAD;
    assert_int_equal(settle(), 1);
}

static void a_slow_disk_gets_only_the_copies_of_a_drain(void **state)
{
    begin(3, NULL);
    fill_shards(20, 4 * GIB);
    connect_machine(100 * GIB);
    t.l.disks[3].is_slow = true;
    assert_int_equal(settle(), 0);
    t.l.disks[0].use = USE_DEAD;
    assert_int_equal(settle(), 1);
}

static void shards_leave_a_group_that_cannot_get_five_members(void **state)
{
    begin(3, NULL);
    fill_shards(6, 5 * GIB);
    for (unsigned i = 0; i < 4; i++)
        connect_machine(20 * GIB);
    t.l.copies = 5;
    for (struct growth_step step; (step = planner_balance(&t.l)).kind;)
        layout_apply(&t.l, &step);
    assert_true(t.l.groups[0].bytes < GIB);
}

static void a_group_that_fits_nowhere_drains_shard_by_shard(void **state)
{
    begin(3, NULL);
    fill_shards(12, 5 * GIB);
    connect_machine(40 * GIB);
    connect_machine(40 * GIB);
    t.l.disks[0].use = USE_DEAD;
    while (take(planner_drain(&t.l))) {
    }
    assert_int_equal(t.l.disks[0].n_groups, 0);
}

static uint64_t missing_beside(uint64_t more_bytes)
{
    begin(3, NULL);
    fill_shards(1, 60 * GIB);
    t.l.disks[0].use = USE_DEAD;
    assert_true(planner_try_drains(&t.l) == UINT64_MAX);
    connect_machine(40 * GIB);
    t.l.disks[3].limit_bytes += more_bytes;
    return planner_try_drains(&t.l);
}

static void the_missing_bytes_are_just_enough(void **state)
{
    uint64_t missing = missing_beside(0);
    assert_in_range(missing, 22 * GIB, 27 * GIB);
    assert_int_equal(missing_beside(missing - 1), 1);
    assert_int_equal(missing_beside(missing), 0);
}

#define TEST(name) cmocka_unit_test_teardown(name, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(the_median_fleet_uses_85_percent_and_copies_at_most_twice_the_least),
        TEST(thirty_machines_add_room),
        TEST(five_copies_grow_too),
        TEST(grown_fleets_with_enough_bytes_heal_without_a_spare),
        TEST(a_directory_that_grows_gets_the_largest_disks),
        TEST(a_fleet_shrinks_back_to_one_group),
        TEST(three_machines_keep_one_group),
        TEST(an_empty_cluster_gives_each_new_machine_a_group_and_copies_no_data),
        TEST(a_fourth_machine_relieves_three_that_are_90_percent_full),
        TEST(disks_without_room_for_a_second_copy_are_named),
        TEST(small_groups_make_way_for_a_directory_that_outgrows_its_disk),
        TEST(evictions_for_room_to_grow_spare_the_outgrown_disk),
        TEST(a_large_directory_goes_to_smaller_disks_if_two_share_a_full_one),
        TEST(a_full_group_gives_up_its_empty_shards),
        TEST(two_disks_of_one_machine_get_no_two_copies),
        TEST(a_spare_gets_only_the_copies_of_a_drain),
        TEST(a_slow_disk_gets_only_the_copies_of_a_drain),
        TEST(shards_leave_a_group_that_cannot_get_five_members),
        TEST(a_group_that_fits_nowhere_drains_shard_by_shard),
        TEST(the_missing_bytes_are_just_enough),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
