/* The stored side of growth. Node N listens at hN:1, and group 101 has the nodes 1 to 3 and all shards. */
#include <stdio.h>

#include "ctrl/growth/growth.h"
#include "ctrl/machines/admin.h"
#include "tests/unit/ctrl_world.h"
#include "tests/unit/unit.h"

#define SHARDS 8u

static struct world w;

static const struct growth_step founding = {STEP_FOUND, REASON_BALANCE, 102, 3, 2, {2, 3, 4}, {5, 6}};
static const struct growth_step replacement = {STEP_REPLACE, REASON_BALANCE, 101, .n_nodes = 2, .nodes = {1, 4}};

/* A command that names a machine is for node 1. */
static enum rgkv_err command(const char *text)
{
    struct ctrl_command k = {0};
    struct buf why = {0};
    enum rgkv_err err = machines_parse(bytes_str(text), &k, &why);
    buf_release(&why);
    k.node = 1;
    strcpy(k.addr, "h1:1");
    return err ? err : world_do(&w, k).err;
}

/* The restart shows that the result is stored. */
static enum rgkv_err step(enum growth_action action, struct growth_step s)
{
    enum rgkv_err err =
        world_do(&w, (struct ctrl_command){.op = CTRL_GROWTH_STEP, .growth = {action, ctrl_view(w.c)->version, s}}).err;
    world_restart(&w);
    return err;
}

static unsigned wanted_in(uint64_t gid)
{
    unsigned n = 0;
    for (uint32_t shard = 0; shard < SHARDS; shard++)
        n += world_at(&w, shard)->wanted == gid;
    return n;
}

static const struct ctrl_group *group(uint64_t gid) { return ctrl_view_group(ctrl_view(w.c), gid); }
static bool drains(void) { return machines_record(ctrl_machines(w.c), 1)->drains; }

static int setup(void **state)
{
    world_init(&w, SHARDS);
    world_join(&w, 101, "h1:1 h2:1 h3:1");
    world_bind(&w, 101, 1);
    world_give_wanted(&w);
    assert_int_equal(command("grow on"), RGKV_NOT_PERMITTED);
    world_do(&w, (struct ctrl_command){.op = CTRL_FORMAT, .epoch = FORMAT_GROWTH});
    assert_int_equal(command("grow on"), RGKV_INVALID);
    assert_int_equal(command("copies 3"), RGKV_OK);
    assert_int_equal(command("grow on"), RGKV_OK);
    for (unsigned node = 1; node <= 4; node++) {
        struct ctrl_command k = {.op = CTRL_MACHINES_STEP, .node = node, .machines.action = MACHINES_RECORD};
        snprintf(k.addr, sizeof(k.addr), "h%u:1", node);
        world_do(&w, k);
    }
    return 0;
}

static int teardown(void **state)
{
    world_release(&w);
    return 0;
}

static void a_founded_group_gets_only_the_named_shards_and_only_by_moves(void **state)
{
    assert_int_equal(step(GROWTH_BEGIN, founding), RGKV_OK);
    assert_true(group(102)->founded && group(102)->members[2].node == 4);
    assert_int_equal(wanted_in(102), 2);
    assert_false(ctrl_view_is_holder(ctrl_view(w.c), 102));
}

static void a_stale_second_or_impossible_step_is_refused(void **state)
{
    struct ctrl_command stale = {.op = CTRL_GROWTH_STEP, .growth = {GROWTH_BEGIN, ctrl_view(w.c)->version, founding}};
    assert_int_equal(command("grow off"), RGKV_OK);
    assert_int_equal(world_do(&w, stale).err, RGKV_STALE);
    assert_int_equal(command("grow on"), RGKV_OK);
    assert_int_equal(step(GROWTH_BEGIN, (struct growth_step){STEP_RETIRE, .gid = 101}), RGKV_CONFLICT);
    assert_int_equal(step(GROWTH_BEGIN, founding), RGKV_OK);
    assert_int_equal(step(GROWTH_BEGIN, replacement), RGKV_CONFLICT);
}

static void only_a_member_that_joins_for_balancing_is_paced(void **state)
{
    struct growth_step healing = replacement;
    healing.reason = REASON_DRAIN;
    assert_int_equal(step(GROWTH_BEGIN, healing), RGKV_OK);
    assert_false(group(101)->members[3].paced);
    teardown(state);
    setup(state);
    assert_int_equal(step(GROWTH_BEGIN, replacement), RGKV_OK);
    assert_true(group(101)->members[3].paced);
    assert_int_equal(step(GROWTH_CANCEL, replacement), RGKV_OK);
    assert_false(group(101)->members[3].paced);
}

static void a_new_machine_gets_its_group_beside_a_running_copy(void **state)
{
    const struct growth_step first_group = {STEP_FOUND, REASON_NEW_MACHINE, 102, .n_nodes = 3, .nodes = {2, 3, 4}};
    assert_int_equal(step(GROWTH_BEGIN, replacement), RGKV_OK);
    assert_int_equal(step(GROWTH_BEGIN, first_group), RGKV_OK);
}

static void grow_off_leaves_each_shard_where_it_is(void **state)
{
    step(GROWTH_BEGIN, founding);
    world_give(&w, 5, 102);
    assert_int_equal(command("grow off"), RGKV_OK);
    assert_int_equal(world_at(&w, 5)->wanted, 102);
    assert_int_equal(world_at(&w, 6)->wanted, 101);
}

static void a_cancelled_replacement_keeps_the_old_member(void **state)
{
    step(GROWTH_BEGIN, replacement);
    assert_int_equal(step(GROWTH_CANCEL, replacement), RGKV_OK);
    assert_int_equal(group(101)->members[0].state, CTRL_MEMBER_IN);
    assert_int_equal(group(101)->members[3].state, CTRL_MEMBER_LEAVING);
}

static void no_cancellation_undoes_a_move_by_hand(void **state)
{
    step(GROWTH_BEGIN, founding);
    assert_int_equal(world_move(&w, 5, 999).err, RGKV_NOT_FOUND);
    assert_int_equal(ctrl_growth(w.c)->mode, GROWTH_ON);
    assert_int_equal(world_move(&w, 5, 102).err, RGKV_OK);
    step(GROWTH_CANCEL, founding);
    assert_int_equal(ctrl_growth(w.c)->mode, GROWTH_PAUSED);
    assert_int_equal(world_at(&w, 5)->wanted, 102);
}

static void only_force_ends_a_drain(void **state)
{
    struct growth_step drain = replacement;
    drain.reason = REASON_DRAIN;
    assert_int_equal(command("remove h1"), RGKV_OK);
    step(GROWTH_BEGIN, drain);
    assert_int_equal(command("grow off"), RGKV_OK);
    assert_int_equal(command("remove h1"), RGKV_OK);
    assert_true(drains() && group(101)->members[3].state == CTRL_MEMBER_JOINING);
    assert_int_equal(command("remove h1 force"), RGKV_OK);
    assert_false(drains());
}

static void an_abandoned_group_moves_no_shard_of_the_others(void **state)
{
    step(GROWTH_BEGIN, founding);
    world_give_wanted(&w);
    step(GROWTH_END, founding);
    step(GROWTH_BEGIN, (struct growth_step){STEP_FOUND, REASON_BALANCE, 103, 3, 1, {1, 3, 4}, {1}});
    assert_int_equal(world_do(&w, (struct ctrl_command){.op = CTRL_ABANDON, .gid = 103}).err, RGKV_OK);
    assert_int_equal(wanted_in(101), 6);
    assert_int_equal(wanted_in(102), 2);
}

static void the_last_member_stays_even_if_it_is_joining(void **state)
{
    step(GROWTH_BEGIN, (struct growth_step){STEP_FOUND, .gid = 102, .n_nodes = 1, .nodes = {4}});
    struct ctrl_command k = {.op = CTRL_MACHINES_STEP, .gid = 102, .member = group(102)->members[0].id};
    k.machines = (struct machines_command){MACHINES_GIVE_VOTE, .view_version = ctrl_view(w.c)->version};
    assert_int_equal(world_do(&w, k).err, RGKV_OK);
    assert_int_equal(group(102)->members[0].state, CTRL_MEMBER_JOINING);
    k.op = CTRL_REMOVE_MEMBER;
    assert_int_equal(world_do(&w, k).err, RGKV_INVALID);
    world_restart(&w);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

static void P137_a_drain_runs_beside_a_step_and_either_may_end_first(void **state)
{
    const struct growth_step drain = {STEP_REPLACE, REASON_DRAIN, 101, .n_nodes = 2, .nodes = {1, 4}};
    const struct growth_step next_drain = {STEP_MOVE, REASON_DRAIN, 102, .n_shards = 1};
    assert_int_equal(step(GROWTH_BEGIN, founding), RGKV_OK);
    assert_int_equal(step(GROWTH_BEGIN, drain), RGKV_CONFLICT);
    world_do(&w, (struct ctrl_command){.op = CTRL_FORMAT, .epoch = FORMAT_UPKEEP});
    assert_int_equal(step(GROWTH_BEGIN, replacement), RGKV_CONFLICT);
    assert_int_equal(step(GROWTH_BEGIN, drain), RGKV_OK);
    assert_int_equal(step(GROWTH_BEGIN, next_drain), RGKV_CONFLICT);
    assert_int_equal(ctrl_view(w.c)->balancing_target, 102);
    assert_int_equal(step(GROWTH_END, drain), RGKV_OK);
    assert_true(growth_step_eq(&ctrl_growth(w.c)->running[SLOT_DATA], &founding));

    assert_int_equal(step(GROWTH_BEGIN, next_drain), RGKV_OK);
    assert_int_equal(step(GROWTH_CANCEL, founding), RGKV_OK);
    assert_true(growth_step_eq(&ctrl_growth(w.c)->running[SLOT_DATA], &next_drain));
    assert_int_equal(wanted_in(102), 1);
    assert_int_equal(ctrl_view(w.c)->balancing_target, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(P137_a_drain_runs_beside_a_step_and_either_may_end_first, setup, teardown),
        TEST(a_founded_group_gets_only_the_named_shards_and_only_by_moves),
        TEST(a_stale_second_or_impossible_step_is_refused),
        TEST(only_a_member_that_joins_for_balancing_is_paced),
        TEST(a_new_machine_gets_its_group_beside_a_running_copy),
        TEST(grow_off_leaves_each_shard_where_it_is),
        TEST(a_cancelled_replacement_keeps_the_old_member),
        TEST(no_cancellation_undoes_a_move_by_hand),
        TEST(the_last_member_stays_even_if_it_is_joining),
        TEST(only_force_ends_a_drain),
        TEST(an_abandoned_group_moves_no_shard_of_the_others),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
