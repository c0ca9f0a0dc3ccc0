/* The notices of growth. Node N listens at hN:1, group 101 has the nodes 1 to 3 and all shards, and node 4 is empty. */
#include <stdio.h>

#include "ctrl/growth/input.h"
#include "ctrl/growth/outlook.h"
#include "ctrl/machines/admin.h"
#include "ctrl/machines/internal.h"
#include "ctrl/plan/plan_state.h"
#include "ctrl/status/small_disks.h"
#include "ctrl/text/text.h"
#include "tests/unit/ctrl_world.h"
#include "tests/unit/unit.h"

#define GIB (UINT64_C(1) << 30)
#define SHARDS 4u
#define NODES 4u
#define JOINER 1003u

static struct fixture {
    struct world w;
    struct ctrl_plan *plan;
    uint64_t now_us;
    uint64_t shard_gib[SHARDS], fourth_disk_gib; /* The other disks have 100 GiB. */
    struct progress copy;                        /* Of the member that joins on node 4. */
    uint64_t written_bytes;                      /* Each report adds these to the copy's total. */
    unsigned silent_node, damaged_node;
    bool wants_to_cancel; /* The planner has proposed to cancel a step. */
    struct buf text;
} f;

static unsigned report_copy(struct ctrl_report_replica *leader, struct ctrl_report_metric metrics[3])
{
    f.copy.total_bytes += f.written_bytes;
    leader->members[leader->n_members++] = (struct ctrl_report_member){JOINER, false, f.silent_node != NODES, 1};
    metrics[0] = (struct ctrl_report_metric){1, CTRL_METRIC_CATCH_UP_DONE, JOINER, f.copy.done_bytes};
    metrics[1] = (struct ctrl_report_metric){1, CTRL_METRIC_CATCH_UP_TOTAL, JOINER, f.copy.total_bytes};
    metrics[2] = (struct ctrl_report_metric){1, CTRL_METRIC_CATCH_UP_RATE, JOINER, f.copy.bytes_per_second};
    return 3;
}

static void report(unsigned node)
{
    struct ctrl_report_shard shards[SHARDS];
    struct ctrl_report_metric metrics[3];
    static const struct ctrl_report_directory largest = {DIRECTORY_LARGEST, .used_bytes = GIB, .name = "films"};
    struct ctrl_report_replica replica = {.gid = 101,
                                          .incarnation = 1,
                                          .member = 999 + node,
                                          .term = 2,
                                          .leader = node == 1,
                                          .leader_member = 1000,
                                          .has_sizes = true,
                                          .shards = shards,
                                          .n_shards = SHARDS};
    struct ctrl_report r = {.node = node,
                            .view = ctrl_view(f.w.c)->version,
                            .replicas = &replica,
                            .n_replicas = node < NODES,
                            .metrics = metrics,
                            .format = FORMAT_NEWEST};
    for (uint32_t i = 0; i < SHARDS; i++) {
        shards[i] = (struct ctrl_report_shard){.shard = i,
                                               .epoch = world_at(&f.w, i)->epoch,
                                               .state = KV_SERVING,
                                               .keys = f.shard_gib[i],
                                               .table_bytes = f.shard_gib[i] * GIB};
        replica.table_bytes += shards[i].table_bytes;
    }
    for (unsigned i = 0; replica.leader && i < 3; i++)
        replica.members[replica.n_members++] = (struct ctrl_report_member){1000 + i, true, true};
    replica.directories = &largest;
    replica.n_directories = replica.leader;
    if (replica.leader && f.copy.total_bytes)
        r.n_metrics += report_copy(&replica, metrics + r.n_metrics);
    if (node == f.damaged_node)
        replica.disk_flags = DISK_DAMAGED;
    r.disk_total = (node < NODES ? 100 : f.fourth_disk_gib) * GIB;
    r.disk_free = r.disk_total - r.n_replicas * replica.table_bytes;
    snprintf(r.addr, sizeof(r.addr), "h%u:1", node);
    ctrl_plan_report(f.plan, &r, f.now_us);
    machines_probe_replied(f.plan, node, f.now_us);
}

/* Lets four seconds pass. The planner's commands are not applied. */
static void expect(bool wanted, const char *words)
{
    struct ctrl_command proposed[16];
    for (unsigned i = 0; i < 8; i++) {
        f.now_us += 500000;
        for (unsigned node = 1; node <= NODES; node++)
            if (node != f.silent_node)
                report(node);
        for (unsigned k = ctrl_plan_next(f.plan, f.w.c, f.now_us, proposed, ARRAY_LEN(proposed)); k-- > 0;)
            f.wants_to_cancel |= proposed[k].op == CTRL_GROWTH_STEP && proposed[k].growth.action == GROWTH_CANCEL;
    }
    buf_clear(&f.text);
    ctrl_print_status(ctrl_view(f.w.c), f.plan, f.now_us, &f.text);
    if ((strstr(buf_string(&f.text), words) != NULL) != wanted)
        fail_msg("\"%s\" is %s in\n%s", words, wanted ? "missing" : "wrong", buf_string(&f.text));
}

/* A command that names a machine is for node 1. */
static void command(const char *text)
{
    struct ctrl_command k = {0};
    assert_int_equal(machines_parse(bytes_str(text), &k, &f.text), RGKV_OK);
    k.node = 1;
    strcpy(k.addr, "h1:1");
    assert_int_equal(world_do(&f.w, k).err, RGKV_OK);
}

static int setup(void **state)
{
    f = (struct fixture){.plan = ctrl_plan_new(0), .fourth_disk_gib = 50};
    world_init(&f.w, SHARDS);
    world_join(&f.w, 101, "h1:1 h2:1 h3:1");
    world_bind(&f.w, 101, 1);
    world_give_wanted(&f.w);
    world_do(&f.w, (struct ctrl_command){.op = CTRL_FORMAT, .epoch = FORMAT_NEWEST});
    command("copies 3");
    command("grow on");
    for (unsigned node = 1; node <= NODES; node++) {
        struct ctrl_command k = {.op = CTRL_MACHINES_STEP, .node = node, .machines.action = MACHINES_RECORD};
        snprintf(k.addr, sizeof(k.addr), "h%u:1", node);
        world_do(&f.w, k);
    }
    return 0;
}

static int teardown(void **state)
{
    ctrl_plan_free(f.plan);
    world_release(&f.w);
    buf_release(&f.text);
    return 0;
}

static void a_large_directory_is_named_only_to_readers_of_names(void **state)
{
    f.shard_gib[0] = 83;
    expect(false, "nears the most");
    f.shard_gib[0] = 85;
    expect(true, "- a directory nears the most");
    expect(false, "films");
    f.plan->inventory.shows_directories = true;
    expect(true, "- the directory films nears the most");
    f.shard_gib[0] = 100;
    expect(true, "- the directory films exceeds the most");
}

static void a_running_machine_that_cannot_drain_has_the_missing_bytes(void **state)
{
    f.shard_gib[0] = 20;
    command("remove h1:1");
    expect(false, "cannot leave");
    f.shard_gib[0] = 60;
    expect(true, "h1:1 cannot leave: the other machines lack ");
    command("grow off");
    expect(true, "h1:1 cannot leave: the other machines lack ");
}

/* Node 4 has 47.5 GiB above MARK_STEP. */
static void P126_a_copy_fits_for_healing_exactly_if_it_fits_for_the_planner(void **state)
{
    for (f.shard_gib[0] = 42; f.shard_gib[0] <= 46; f.shard_gib[0]++) {
        expect(true, "growth");
        const struct fleet fleet = fleet_of(ctrl_view(f.w.c), f.plan, f.now_us);
        const bool fits = f.shard_gib[0] <= 44;
        assert_int_equal(growth_forecast_drain(&fleet, 1).missing_bytes == 0, fits);
        assert_int_equal(fleet_judge_successor(&fleet, 1, 4).fitness, fits ? FIT_NOW : FIT_NO_ROOM);
    }
}

static void a_disk_that_is_not_measured_yet_has_no_figures(void **state)
{
    for (f.fourth_disk_gib = 0; f.fourth_disk_gib <= 1; f.fourth_disk_gib++) {
        expect(true, "growth");
        buf_clear(&f.text);
        const struct fleet fleet = fleet_of(ctrl_view(f.w.c), f.plan, f.now_us);
        machines_print(&fleet, ctrl_inventory(f.w.c), &f.text);
        const char *line = strstr(buf_string(&f.text), "machine h4:1");
        assert_int_equal(strstr(line, " adds_") != NULL, f.fourth_disk_gib);
    }
}

/* Returns the warning about small disks, or "". */
static const char *warning_with(uint64_t fourth_disk_gib)
{
    struct status s;
    f.fourth_disk_gib = fourth_disk_gib;
    expect(true, "cluster");
    status_init(&s, ctrl_view(f.w.c), f.plan, f.now_us);
    json_t *warning = small_disks_json(&s);
    buf_set(&f.text, json_get_text(warning, "text"));
    json_decref(warning);
    status_release(&s);
    return buf_string(&f.text);
}

/* A disk keeps a 64th of its size as a reserve, and at most 1 GiB. */
static void a_disk_with_less_than_half_the_usual_space_gets_a_warning(void **state)
{
    assert_string_equal(warning_with(0), ""); /* It is not measured yet. */
    assert_string_equal(warning_with(52), "");
    assert_string_equal(warning_with(1000), ""); /* One large disk does not make all others small. */
    assert_string_equal(warning_with(40), "h4:1 has space for only 39.4 GiB, much less than other machines. At most "
                                          "112.1 GiB of data fits with all its copies, even if df shows more. See "
                                          "rgkv-planning(7)");
    command("grow off");
    assert_non_null(strstr(warning_with(40), "as a spare it can replace only a machine that holds less. "
                                             "At most 99 GiB "));
}

static void P136_a_forecast_counts_a_running_move_as_complete(void **state)
{
    struct layout l;
    f.shard_gib[3] = 60;
    world_join(&f.w, 102, "h5:1 h6:1 h7:1");
    expect(true, "growth");
    assert_true(world_at(&f.w, 3)->holder == 101 && world_at(&f.w, 3)->wanted == 102);
    const struct fleet fleet = fleet_of(ctrl_view(f.w.c), f.plan, f.now_us);
    growth_build_final_layout(&fleet, &l);
    assert_true(l.groups[0].n_shards == 2 && l.groups[1].n_shards == 2 && l.groups[1].bytes / GIB == 60);
    layout_release(&l);
    assert_int_equal(growth_forecast_drain(&fleet, 1).verdict, DRAIN_FITS); /* Node 4 could not take shard 3. */
}

static void P136_only_a_drain_fills_a_disk_that_holds_its_shard_twice(void **state)
{
    const struct fleet fleet = fleet_of(ctrl_view(f.w.c), f.plan, f.now_us);
    struct growth_step move = {STEP_MOVE, REASON_DRAIN, 102, .n_shards = 1};
    assert_int_equal(growth_step_mark(&fleet, &move, 2), MARK_LOW_WATER);
    assert_int_equal(growth_step_mark(&fleet, &move, 4), MARK_STEP);
    move.reason = REASON_BALANCE;
    assert_int_equal(growth_step_mark(&fleet, &move, 2), MARK_STEP);
}

static void disks_without_room_for_a_second_copy_are_named(void **state)
{
    for (unsigned i = 0; i < SHARDS; i++)
        f.shard_gib[i] = 14;
    expect(false, "no directory can move");
    for (unsigned i = 0; i < SHARDS; i++)
        f.shard_gib[i] = 22;
    expect(true, "no directory can move");
}

static void a_member_that_joins_for_balancing_needs_no_attention(void **state)
{
    const struct growth_step step = {STEP_REPLACE, REASON_BALANCE, 101, .n_nodes = 2, .nodes = {1, 4}};
    world_do(&f.w,
             (struct ctrl_command){.op = CTRL_GROWTH_STEP, .growth = {GROWTH_BEGIN, ctrl_view(f.w.c)->version, step}});
    expect(true, "\nstep    h4:1 replaces h1:1 in group 101, to even out the disks");
    expect(false, "\nneeds attention");
}

/* Node 4 replaces node 1, and has 20 of 60 GiB. */
static void begin_copy(void)
{
    f.fourth_disk_gib = 400;
    f.shard_gib[0] = 60;
    expect(true, "\nleft    60 GiB in 1 step\n");
    f.copy = (struct progress){20 * GIB, 60 * GIB, GIB / 60};
    a_member_that_joins_for_balancing_needs_no_attention(NULL);
}

static bool is_cancelled_after(uint64_t seconds)
{
    expect(true, "\nstep ");
    f.now_us += seconds * US_PER_S;
    expect(true, "\nstep ");
    return f.wants_to_cancel;
}

static void the_job_has_a_time_unless_writers_outrun_the_copy(void **state)
{
    begin_copy();
    expect(true, "\nleft    40 GiB in 1 step, about 40 minutes\n");
    f.copy.bytes_per_second = GIB / 75;
    expect(true, ", about 50 minutes\n");
    f.written_bytes = 1000;
    assert_false(is_cancelled_after(10));
    expect(true, "because programs write to group 101 faster than h4:1 can copy\nleft    40 GiB in 1 step\n");
    assert_false(is_cancelled_after(100000));
}

static void P137_a_step_waits_one_day_for_its_new_member(void **state)
{
    begin_copy();
    f.silent_node = 4;
    assert_false(is_cancelled_after(86000));
    expect(true, "this step waits, because h4:1 is missing\n");
    expect(true, "rgkvfs remove h4:1");
    assert_true(is_cancelled_after(400));
}

static void P137_a_step_gives_way_to_the_repair_of_a_member_that_stays(void **state)
{
    begin_copy();
    f.damaged_node = 1;
    assert_false(is_cancelled_after(1000));
    f.damaged_node = 2;
    assert_true(is_cancelled_after(10));
}

static struct missing_copies missing_copies(void)
{
    expect(true, "growth");
    const struct fleet fleet = fleet_of(ctrl_view(f.w.c), f.plan, f.now_us);
    return growth_missing_copies(&fleet);
}

static void the_copy_of_a_new_member_is_missing_until_it_arrives(void **state)
{
    f.shard_gib[0] = 10;
    assert_int_equal(missing_copies().bytes, 0);
    command("copies 5");
    assert_int_equal(missing_copies().bytes, 20 * GIB);
    world_do(&f.w, (struct ctrl_command){.op = CTRL_MACHINES_STEP,
                                         .gid = 101,
                                         .node = 4,
                                         .addr = "h4:1",
                                         .machines = {.action = MACHINES_ADD_MEMBER,
                                                      .view_version = ctrl_view(f.w.c)->version}});
    assert_int_equal(missing_copies().fewest, 4);
    assert_int_equal(missing_copies().bytes, 20 * GIB);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_large_directory_is_named_only_to_readers_of_names, setup, teardown),
        cmocka_unit_test_setup_teardown(a_running_machine_that_cannot_drain_has_the_missing_bytes, setup, teardown),
        cmocka_unit_test_setup_teardown(P126_a_copy_fits_for_healing_exactly_if_it_fits_for_the_planner, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(a_disk_that_is_not_measured_yet_has_no_figures, setup, teardown),
        cmocka_unit_test_setup_teardown(a_disk_with_less_than_half_the_usual_space_gets_a_warning, setup, teardown),
        cmocka_unit_test_setup_teardown(P136_a_forecast_counts_a_running_move_as_complete, setup, teardown),
        cmocka_unit_test_setup_teardown(P136_only_a_drain_fills_a_disk_that_holds_its_shard_twice, setup, teardown),
        cmocka_unit_test_setup_teardown(disks_without_room_for_a_second_copy_are_named, setup, teardown),
        cmocka_unit_test_setup_teardown(the_copy_of_a_new_member_is_missing_until_it_arrives, setup, teardown),
        cmocka_unit_test_setup_teardown(a_member_that_joins_for_balancing_needs_no_attention, setup, teardown),
        cmocka_unit_test_setup_teardown(the_job_has_a_time_unless_writers_outrun_the_copy, setup, teardown),
        cmocka_unit_test_setup_teardown(P137_a_step_waits_one_day_for_its_new_member, setup, teardown),
        cmocka_unit_test_setup_teardown(P137_a_step_gives_way_to_the_repair_of_a_member_that_stays, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
