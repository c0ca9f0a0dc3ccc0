/* A move that cannot fit does not begin (P103). Group 1 on node 1 holds all shards. Group 2 is on nodes 2 and 3, and
 * the follower on node 3 has the small disk. */
#include "ctrl/plan/plan_room.h"
#include "tests/unit/ctrl_world.h"
#include "tests/unit/unit.h"

#define MIB (UINT64_C(1) << 20)
#define SHARDS 3u
#define EMPTY_SHARD 2u
#define SHARD_BYTES (800 * MIB)

static struct fixture {
    struct world w;
    struct ctrl_plan *plan;
    uint64_t now_us, log_bytes, arrived_bytes;
    bool commands_are_in_flight, destination_has_restarted;
} t;

static void report(uint64_t node, uint64_t free_bytes)
{
    const struct ctrl_group *g = ctrl_view_group(ctrl_view(t.w.c), MIN(node, 2));
    struct ctrl_report_shard shards[SHARDS];
    struct ctrl_report_replica r = {g->gid, g->incarnation, g->members[node == 3].id, .leader = node != 3};
    r.disk_bytes = t.log_bytes;
    r.has_sizes = node == 1 || !t.destination_has_restarted;
    r.shards = shards;
    for (uint32_t s = 0; s < SHARDS; s++) {
        const struct ctrl_shard *at = world_at(&t.w, s);
        if (node == 1)
            shards[r.n_shards++] = (struct ctrl_report_shard){s, KV_SERVING, at->epoch, .bytes = MIB * MIB,
                                                              .table_bytes = s == EMPTY_SHARD ? 0 : SHARD_BYTES};
        else if (node == 2 && at->target)
            shards[r.n_shards++] = (struct ctrl_report_shard){s, KV_IMPORTING, at->epoch, .bytes = t.arrived_bytes};
    }
    struct ctrl_report all = {node, .disk_free = free_bytes, .disk_total = 4000 * MIB, .n_replicas = 1, .replicas = &r};
    ctrl_plan_report(t.plan, &all, t.now_us);
}

/* Counts the commands of that kind in a round in which node 3 has so many MiB free. */
static unsigned proposed(enum ctrl_op op, uint64_t free_mib)
{
    struct ctrl_command out[16];
    unsigned count = 0;
    t.now_us += 100000;
    for (uint64_t node = 1; node <= 3; node++)
        report(node, (node == 3 ? free_mib : 3000) * MIB);
    for (unsigned i = 0, n = ctrl_plan_next(t.plan, t.w.c, t.now_us, out, ARRAY_LEN(out)); i < n; i++) {
        count += out[i].op == op;
        if (out[i].op == op && !t.commands_are_in_flight)
            assert_int_equal(world_do(&t.w, out[i]).err, RGKV_OK);
    }
    return count;
}

/* Shard 0 is wanted in group 2. */
static int setup(void **state)
{
    t = (struct fixture){.plan = ctrl_plan_new(0)};
    world_init(&t.w, SHARDS);
    world_join(&t.w, 1, "a:1");
    world_bind(&t.w, 1, 1);
    world_give_wanted(&t.w);
    world_join(&t.w, 2, "b:1 c:1");
    world_bind(&t.w, 2, 2);
    for (uint32_t s = 0; s < SHARDS; s++)
        world_move(&t.w, s, s ? 1 : 2);
    return 0;
}

static int teardown(void **state)
{
    ctrl_plan_free(t.plan);
    world_release(&t.w);
    return 0;
}

static void a_move_begins_when_the_named_node_has_got_the_named_bytes(void **state)
{
    assert_int_equal(proposed(CTRL_PREPARE, 800), 0);
    struct plan_shortfall missing = plan_move_shortfall(t.plan, ctrl_view(t.w.c), 0, t.now_us);
    assert_int_equal(missing.node, 3);
    assert_int_equal(proposed(CTRL_PREPARE, 799 + missing.bytes / MIB), 0);
    assert_int_equal(proposed(CTRL_PREPARE, 800 + missing.bytes / MIB), 1);
}

static void proposed_and_running_moves_count_together(void **state)
{
    world_move(&t.w, 1, 2);
    t.commands_are_in_flight = true;
    assert_int_equal(proposed(CTRL_PREPARE, 1500), 1);
    assert_int_equal(proposed(CTRL_PREPARE, 1500), 0);
    world_shard(&t.w, CTRL_PREPARE, 0, world_at(&t.w, 0)->epoch, 2);
    assert_int_equal(proposed(CTRL_PREPARE, 1500), 0);
    assert_int_equal(plan_incoming_bytes(t.plan, ctrl_view(t.w.c), 3, t.now_us), SHARD_BYTES);
    assert_int_equal(proposed(CTRL_PREPARE, 2000), 1);
}

static void an_empty_shard_needs_no_room(void **state)
{
    world_move(&t.w, EMPTY_SHARD, 2);
    assert_int_equal(proposed(CTRL_PREPARE, 1), 1);
    assert_int_equal(world_at(&t.w, EMPTY_SHARD)->target, 2);
    assert_int_equal(proposed(CTRL_ABORT, 1), 0);
}

static void a_move_gives_way_to_other_data_but_not_to_its_own(void **state)
{
    assert_int_equal(proposed(CTRL_PREPARE, 1000), 1);
    t.arrived_bytes = 500 * MIB;
    assert_int_equal(proposed(CTRL_ABORT, 500), 0);
    assert_int_equal(proposed(CTRL_ABORT, 350), 1);
    t.now_us += BACKOFF_US_MAX;
    assert_int_equal(proposed(CTRL_PREPARE, 850), 0);
}

/* The free space lacks the arrived rows, which the destination has not measured yet. */
static void P137_a_restart_does_not_count_the_arrived_rows_twice(void **state)
{
    assert_int_equal(proposed(CTRL_PREPARE, 1000), 1);
    t.destination_has_restarted = true;
    assert_int_equal(proposed(CTRL_ABORT, 500), 0);
}

static void the_log_of_an_aborted_copy_does_not_block_the_next_attempt(void **state)
{
    t.log_bytes = 80 * MIB;
    assert_int_equal(proposed(CTRL_PREPARE, 1010 - 80), 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_move_begins_when_the_named_node_has_got_the_named_bytes, setup, teardown),
        cmocka_unit_test_setup_teardown(proposed_and_running_moves_count_together, setup, teardown),
        cmocka_unit_test_setup_teardown(an_empty_shard_needs_no_room, setup, teardown),
        cmocka_unit_test_setup_teardown(P137_a_restart_does_not_count_the_arrived_rows_twice, setup, teardown),
        cmocka_unit_test_setup_teardown(a_move_gives_way_to_other_data_but_not_to_its_own, setup, teardown),
        cmocka_unit_test_setup_teardown(the_log_of_an_aborted_copy_does_not_block_the_next_attempt, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
