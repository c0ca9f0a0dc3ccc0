/* The planner for machines, with reports that the test makes up. Node N listens at hN:1. Group 101 has the first nodes,
 * and node 1 leads it. Its log never changes, so a new member stays in the middle of its copy. */
#include <stdio.h>

#include "ctrl/machines/admin.h"
#include "ctrl/machines/watch.h"
#include "ctrl/text/text.h"
#include "ctrl/status/status.h"
#include "tests/unit/ctrl_world.h"
#include "tests/unit/unit.h"

#define NODES 7u
#define GIB (UINT64_C(1) << 30)
#define SECOND_US 1000000u

static struct fixture {
    struct world w;
    struct ctrl_plan *plan;
    uint64_t now_us, file_bytes;
    struct {
        bool up, port_closed;
        uint64_t free_bytes, machine_id;
        char addr[ADDR_BYTES_MAX];
    } nodes[NODES + 1];
    unsigned steps;
    struct buf why;
} t;

static const struct ctrl_group *group(void) { return ctrl_view_group(ctrl_view(t.w.c), 101); }

static const struct fleet *fleet(void)
{
    static struct fleet f;
    f = fleet_of(ctrl_view(t.w.c), t.plan, t.now_us);
    return &f;
}

static void report(unsigned node)
{
    struct ctrl_report_shard shard = {.state = KV_SERVING, .bytes = t.file_bytes};
    struct ctrl_report_replica leader = {101,           group()->incarnation, group()->members[0].id, .leader = true,
                                         .n_shards = 1, .shards = &shard};
    ARRAY_FOR_EACH(const struct ctrl_member, m, group()->members, group()->n)
        leader.members[leader.n_members++] =
            (struct ctrl_report_member){m->id, m->founding, t.nodes[m->node].up, !m->founding};
    struct ctrl_report r = {.node = node,
                            .disk_free = t.nodes[node].free_bytes,
                            .disk_total = 1000 * GIB,
                            .n_replicas = node == 1,
                            .replicas = &leader,
                            .format = ctrl_view(t.w.c)->format,
                            .machine_id = t.nodes[node].machine_id};
    memcpy(r.addr, t.nodes[node].addr, sizeof(r.addr));
    ctrl_plan_report(t.plan, &r, t.now_us);
    if (!t.nodes[node].port_closed)
        machines_probe_replied(t.plan, node, t.now_us);
}

static void pass(unsigned seconds)
{
    struct ctrl_command commands[16];
    while (seconds--) {
        t.now_us += SECOND_US;
        for (unsigned node = 1; node <= NODES; node++)
            if (t.nodes[node].up)
                report(node);
        unsigned n = ctrl_plan_next(t.plan, t.w.c, t.now_us, commands, ARRAY_LEN(commands));
        for (unsigned i = 0; i < n && commands[i].op == CTRL_MACHINES_STEP; i++, t.steps++)
            assert_int_equal(world_do(&t.w, commands[i]).err, RGKV_OK);
    }
}

static enum rgkv_err command(const char *text)
{
    struct ctrl_command k;
    buf_clear(&t.why);
    enum rgkv_err err = machines_parse(bytes_str(text), &k, &t.why);
    if (!err && machines_names_machine(&k))
        err = machines_resolve(fleet(), NULL, &k, &t.why);
    return err ? err : world_do(&t.w, k).err;
}

static void refused(const char *text, const char *words)
{
    if (!command(text) || !strstr(buf_string(&t.why), words))
        fail_msg("%s: \"%s\" lacks \"%s\"", text, buf_string(&t.why), words);
}

static void restart_leader(void)
{
    ctrl_plan_free(t.plan);
    world_restart(&t.w);
    t.plan = ctrl_plan_new(t.now_us);
}

static void begin(unsigned members, unsigned running)
{
    t = (struct fixture){.plan = ctrl_plan_new(0), .file_bytes = 100 * GIB};
    world_init(&t.w, 1);
    world_join(&t.w, 101, members == 1 ? "h1:1" : members == 3 ? "h1:1 h2:1 h3:1" : "h1:1 h2:1 h3:1 h4:1 h5:1");
    world_bind(&t.w, 101, 1);
    assert_int_equal(command("heal on"), RGKV_NOT_PERMITTED);
    world_do(&t.w, (struct ctrl_command){.op = CTRL_FORMAT, .epoch = FORMAT_MACHINES});
    assert_int_equal(command("heal on"), RGKV_OK);
    assert_int_equal(command(members == 5 ? "copies 5" : "copies 3"), RGKV_OK);
    for (unsigned node = 1; node <= NODES; node++) {
        t.nodes[node].up = node <= running;
        t.nodes[node].free_bytes = 800 * GIB;
        snprintf(t.nodes[node].addr, ADDR_BYTES_MAX, "h%u:1", node);
    }
    pass(10);
}

static int teardown(void **state)
{
    ctrl_plan_free(t.plan);
    world_release(&t.w);
    buf_release(&t.why);
    return 0;
}

static void thirty_minutes_are_counted_over_restarts_of_the_controller(void **state)
{
    begin(3, 4);
    t.nodes[3].up = false;
    for (unsigned i = 0; i < 3; i++) {
        restart_leader();
        pass(595);
    }
    assert_int_equal(fleet_healing(fleet(), 3).state, HEALING_DUE);
    assert_in_range(fleet_healing(fleet(), 3).left_us / SECOND_US, 15, 80);
    pass(85);
    assert_int_equal(fleet_role(fleet(), 4), ROLE_COPYING);
}

static void a_short_return_restarts_the_count_for_the_next_leader_too(void **state)
{
    begin(3, 4);
    t.nodes[3].up = false;
    pass(1700);
    report(3);
    pass(2);
    restart_leader();
    pass(1700);
    assert_int_equal(group()->n, 3);
}

static void a_resting_cluster_logs_nothing_even_if_it_cannot_heal(void **state)
{
    begin(3, 3);
    t.nodes[3].up = false;
    pass(1900);
    t.steps = 0;
    pass(4000);
    assert_int_equal(t.steps, 0);
    assert_int_equal(fleet_healing(fleet(), 3).state, HEALING_NO_SPARE);
}

static void assert_advice(const char *words)
{
    struct status s;
    status_init(&s, ctrl_view(t.w.c), t.plan, t.now_us);
    buf_clear(&t.why);
    ctrl_print_problems(&s.problems, &t.why);
    status_release(&s);
    if (!strstr(buf_string(&t.why), words))
        fail_msg("\"%s\" lacks \"%s\"", buf_string(&t.why), words);
}

static void each_lost_machine_is_offered_its_own_spare(void **state)
{
    begin(5, 7);
    t.nodes[4].up = t.nodes[5].up = false;
    pass(20);
    assert_advice("rgkvfs replace h4:1 h6:1");
    assert_advice("rgkvfs replace h5:1 h7:1");
}

static void the_advice_names_a_silent_successor_and_another_spare(void **state)
{
    begin(3, 5);
    assert_int_equal(command("replace h3 h4"), RGKV_OK);
    t.nodes[3].up = t.nodes[4].up = false;
    pass(20);
    assert_advice("But h4:1 cannot copy: it is silent");
    assert_advice("rgkvfs replace h3:1 h5:1");
}

static void the_advice_names_a_mistyped_member_that_blocks_healing(void **state)
{
    begin(3, 4);
    assert_int_equal(world_do(&t.w, (struct ctrl_command){.op = CTRL_ADD_MEMBER, .gid = 101, .addr = "h9:1"}).err,
                     RGKV_OK);
    t.nodes[3].up = false;
    pass(1900);
    assert_advice("But h3:1 cannot leave while member 1003 of group 101 waits for a node at h9:1");
    assert_advice("echo \"remove 1003\" > .ctrl/groups/101/members");
}

static void a_spare_needs_room_and_an_open_port(void **state)
{
    begin(3, 4);
    t.nodes[3].up = false;
    t.nodes[4].free_bytes = 100 * GIB;
    pass(1900);
    assert_int_equal(fleet_healing(fleet(), 3).state, HEALING_NO_ROOM);
    refused("replace h3 h4", "h4:1 has too little free space");
    refused("remove h3", "use force to go on with fewer copies");
    t.nodes[5].up = t.nodes[5].port_closed = true;
    pass(20);
    assert_int_equal(fleet_healing(fleet(), 3).state, HEALING_PORT_CLOSED);
    refused("remove h3", "h5:1 runs, but its port is closed");
    t.nodes[6].up = true;
    pass(5);
    assert_int_equal(group()->members[3].node, 6);
}

static void holes_in_files_need_no_room(void **state)
{
    begin(3, 4);
    t.file_bytes = 16000 * GIB;
    pass(1);
    assert_int_equal(command("replace h3 h4"), RGKV_OK);
}

static void two_lost_members_get_two_spares_one_at_a_time(void **state)
{
    begin(5, 7);
    t.nodes[4].up = t.nodes[5].up = false;
    pass(1900);
    assert_int_equal(group()->n, 6);
    assert_int_equal(fleet_healing(fleet(), 4).spare + fleet_healing(fleet(), 5).spare, 6 + 7);
}

static void a_healing_that_is_given_up_by_hand_waits_its_time_again(void **state)
{
    begin(3, 4);
    t.nodes[3].up = false;
    pass(1900);
    struct ctrl_command k = {.op = CTRL_REMOVE_MEMBER, .gid = 101, .member = group()->members[3].id};
    assert_int_equal(world_do(&t.w, k).err, RGKV_OK);
    t.nodes[5].up = true;
    pass(60);
    assert_int_equal(fleet_healing(fleet(), 3).state, HEALING_DUE);
}

static void a_replacement_survives_a_restart_and_can_be_repeated_or_cancelled(void **state)
{
    begin(3, 4);
    assert_int_equal(command("replace h3 h4"), RGKV_OK);
    restart_leader();
    pass(10);
    assert_int_equal(command("replace h3 h4"), RGKV_OK);
    assert_int_equal(fleet_role(fleet(), 4), ROLE_COPYING);
    refused("replace h2 h4", "is replacing h3:1 already");
    assert_int_equal(command("keep h3"), RGKV_OK);
    assert_int_equal(fleet_role(fleet(), 3), ROLE_VOTER);
    assert_int_equal(group()->members[3].state, CTRL_MEMBER_LEAVING);
}

static void a_non_voter_stays_one_and_the_only_voter_stays(void **state)
{
    begin(1, 2);
    restart_leader();
    struct ctrl_command k = {.op = CTRL_PROMOTED,
                             .gid = 101,
                             .incarnation = group()->incarnation,
                             .member = group()->members[1].id};
    assert_int_equal(world_do(&t.w, k).err, RGKV_STALE);
    k = (struct ctrl_command){.op = CTRL_REMOVE_MEMBER, .gid = 101, .member = group()->members[0].id};
    assert_int_equal(world_do(&t.w, k).err, RGKV_INVALID);
}

static void a_step_for_an_older_view_changes_nothing(void **state)
{
    begin(3, 3);
    struct ctrl_command k = {.op = CTRL_MACHINES_STEP, .gid = 101, .member = group()->members[2].id};
    k.machines = (struct machines_command){.action = MACHINES_DROP_MEMBER, .view_version = ctrl_view(t.w.c)->version};
    assert_int_equal(command("copies 5"), RGKV_OK);
    assert_int_equal(world_do(&t.w, k).err, RGKV_STALE);
}

static void harmful_or_mistyped_commands_are_explained(void **state)
{
    begin(3, 3);
    refused("replace h9 h2", "no machine is called h9");
    refused("replace h2 h9", "connect it first");
    refused("replace h2 h2", "cannot replace itself");
    refused("replace h2 h3", "h3:1 is a member already");
    refused("remove h2", "only 2 of 3 copies");
    refused("keep h2", "is not leaving");
    refused("remove", "a machine is missing");
    refused("remove h1 h2", "too many words");
    refused("copies 4", "3 or 5");
    refused("heal 30", "as in 30m");
    refused("heal 1s", "between 5s and 366d");
    refused("", "write `remove");
    t.nodes[3].up = false;
    pass(5);
    refused("remove h2", "would lose its majority");
    t.nodes[4].up = true;
    snprintf(t.nodes[4].addr, ADDR_BYTES_MAX, "h2:2");
    pass(5);
    refused("remove h2", "may be h2:1 or h2:2");
}

/* `machines` has a letter for each node. */
static void place(const char *machines)
{
    world_do(&t.w, (struct ctrl_command){.op = CTRL_FORMAT, .epoch = FORMAT_HEALTH});
    for (unsigned i = 0; machines[i]; i++)
        t.nodes[i + 1].machine_id = (uint64_t)machines[i];
    pass(1);
}

static void two_lost_members_get_no_two_spares_of_one_machine(void **state)
{
    begin(5, 7);
    place("abcdeff");
    t.nodes[4].up = t.nodes[5].up = false;
    pass(1900);
    assert_int_equal(fleet_healing(fleet(), 4).state, HEALING_RUNS);
    assert_int_equal(fleet_healing(fleet(), 5).state, HEALING_NO_SPARE);
}

static void an_administrator_may_name_a_successor_beside_another_member(void **state)
{
    begin(3, 4);
    place("abcb");
    assert_int_equal(command("replace h3 h4"), RGKV_OK);
    pass(2);
    assert_int_equal(group()->members[3].node, 4);
    assert_false(group()->members[3].shares_machine);
}

static void a_replacement_on_one_machine_stays_marked_over_a_restart(void **state)
{
    begin(3, 4);
    place("abcb");
    assert_int_equal(command("replace h2 h4"), RGKV_OK);
    pass(2);
    restart_leader();
    for (unsigned i = 0; i < 4; i++)
        assert_int_equal(group()->members[i].shares_machine, i == 1 || i == 3);
}

static void a_machine_has_several_names(void **state)
{
    static const char *const names[] = {"[fd00::1]:7400", "[fd00::1]", "fd00::1", "PI.lan", "pi", "pi:7400"};
    static const char *const others[] = {"[fd00::1]:7401", "fd00::", "p", "pi.l", "pi:74", ""};
    for (size_t i = 0; i < ARRAY_LEN(names); i++) {
        assert_true(machine_has_name("[fd00::1]:7400", "pi.lan", names[i]));
        assert_false(machine_has_name("[fd00::1]:7400", "pi.lan", others[i]));
    }
}

#define TEST(name) cmocka_unit_test_teardown(name, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(thirty_minutes_are_counted_over_restarts_of_the_controller),
        TEST(a_short_return_restarts_the_count_for_the_next_leader_too),
        TEST(a_resting_cluster_logs_nothing_even_if_it_cannot_heal),
        TEST(each_lost_machine_is_offered_its_own_spare),
        TEST(the_advice_names_a_silent_successor_and_another_spare),
        TEST(the_advice_names_a_mistyped_member_that_blocks_healing),
        TEST(a_spare_needs_room_and_an_open_port),
        TEST(holes_in_files_need_no_room),
        TEST(two_lost_members_get_two_spares_one_at_a_time),
        TEST(a_healing_that_is_given_up_by_hand_waits_its_time_again),
        TEST(a_replacement_survives_a_restart_and_can_be_repeated_or_cancelled),
        TEST(a_non_voter_stays_one_and_the_only_voter_stays),
        TEST(a_step_for_an_older_view_changes_nothing),
        TEST(harmful_or_mistyped_commands_are_explained),
        TEST(two_lost_members_get_no_two_spares_of_one_machine),
        TEST(an_administrator_may_name_a_successor_beside_another_member),
        TEST(a_replacement_on_one_machine_stays_marked_over_a_restart),
        cmocka_unit_test(a_machine_has_several_names),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
