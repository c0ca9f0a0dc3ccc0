/* The fail-over beside faults that kill no machine, beside renamed machines, and the end of its taints. */
#include "tests/unit/failover_world.h"

/* ---- faults that move nothing ---- */

static void a_short_freeze_moves_nothing(void **state)
{
    begin(3);
    for (int i = 0; i < 5; i++) {
        cut_power();
        run(8);
        power(0, true);
    }
    run(20);
    assert_untouched();
    assert_int_equal(json_array_size(w.log), 0);
}

static void an_owner_gets_a_full_lease_after_an_outage(void **state)
{
    begin(1);
    cut_power();
    run(8);
    w.has_outage = true;
    run(100);
    assert_int_equal(n_lines("cannot list the volumes: "), 1);
    w.has_outage = false;
    run(9);
    assert_untouched();
    run(5);
    assert_true(has_moved("db"));
}

/* A real cluster with full disks does not even record that the owner is silent. failover-chore.sh tests that. */
static void full_disks_move_nothing_until_they_have_room(void **state)
{
    begin(1);
    cut_power();
    w.is_full = true;
    run(200);
    assert_untouched();
    assert_int_equal(n_lines("cannot ping the machine kv1.example: "), 1);
    w.is_full = false;
    run(10);
    assert_true(has_moved("db"));
    assert_taint_goes();
}

static void a_fence_that_full_disks_refuse_keeps_the_pod(void **state)
{
    begin(1);
    cut_power();
    run(6);
    w.is_full = true;
    run(200);
    assert_int_equal(w.n_taints, 1);
    assert_int_equal(w.n_fences + w.n_deletions, 0);
    w.is_full = false;
    run(65);
    assert_true(has_moved("db"));
}

static void a_killed_mount_on_a_healthy_machine_gives_no_taint(void **state)
{
    begin(1);
    run(10);
    w.machines[0].reply_every_s = 4;
    volume("data")->is_killed = true;
    run(60);
    w.n_requests = w.n_pings = 0;
    run(500);
    assert_untouched();
    assert_int_equal(w.n_requests, SWEEPS(500));
    assert_in_range(w.n_pings, 1, 10);
    assert_int_equal(n_lines("the plug-in answers"), 1);
    power(0, false);
    run(75);
    assert_true(has_moved("db"));
}

static void a_dead_machine_without_a_node_costs_next_to_nothing(void **state)
{
    begin(1);
    (void)json_object_del(w.nodes, "n1");
    assert_stays("no node has the CSI driver there");
    assert_int_equal(w.n_requests, 2 + SWEEPS(200));
}

/* ---- machines with another host name ---- */

static void a_renamed_machine_keeps_its_pods_even_without_a_plugin(void **state)
{
    begin(1);
    w.machines[0].new_name = "attic";
    w.machines[0].has_plugin = false;
    edit(node(0), parse("{'status': {'conditions': []}}"));
    run(200);
    assert_untouched();
    assert_int_equal(n_lines("shop/db stays on the machine kv1.example: the owner of its volume data still has its "
                             "lease, on attic"),
                     1);
}

static void a_pod_leaves_a_renamed_machine_after_its_fence(void **state)
{
    begin(1);
    w.machines[0].new_name = "attic";
    cut_power();
    run(26);
    assert_true(has_moved("db"));
    assert_int_equal(w.n_fences, 1);
    assert_taint_goes();
}

static void a_killed_mount_on_a_renamed_machine_moves_nothing(void **state)
{
    begin(1);
    w.machines[0].new_name = "attic";
    run(10);
    volume("data")->is_killed = true;
    run(700);
    assert_untouched();
}

static void the_writer_of_a_shared_volume_stays_with_a_word(void **state)
{
    begin(1);
    run(1);
    json_put(w.records, "data", json_pack("{sb}", "shared", true));
    assert_stays("shop/db stays on the machine kv1.example: it can write to");
}

/* ---- taints ---- */

static void a_taint_needs_both_the_plugin_and_the_kubelet_to_go(void **state)
{
    begin(1);
    assert_moves();
    w.machines[0].has_kubelet = true;
    run(100);
    assert_true(failover_is_tainted(node(0)));
    w.machines[0] = (struct machine){.has_plugin = true};
    run(100);
    assert_true(failover_is_tainted(node(0)));
    w.machines[0].has_kubelet = true;
    run(80);
    assert_false(failover_is_tainted(node(0)));
}

static void a_taint_goes_from_a_machine_that_answers_slowly(void **state)
{
    begin(1);
    w.machines[0].reply_every_s = 30;
    assert_moves();
    power(0, true);
    run(65);
    assert_false(failover_is_tainted(node(0)));
}

static void a_machine_that_never_returns_costs_a_round_a_minute(void **state)
{
    begin(1);
    assert_moves();
    run(120);
    w.n_requests = w.n_pings = 0;
    run(300);
    assert_in_range(w.n_requests, 1, 5 * 4 + SWEEPS(300));
    assert_int_equal(w.n_pings, 0);
    (void)json_object_del(w.nodes, "n1");
    run(65);
    w.n_requests = 0;
    run(600);
    assert_in_range(w.n_requests, SWEEPS(600) - 1, SWEEPS(600));
}

static void a_taint_goes_from_the_last_node_and_from_one_without_the_driver(void **state)
{
    begin(1);
    assert_moves();
    for (int i = 1; i < N_MACHINES; i++)
        edit(node(i), parse("{'spec': {'unschedulable': true}}"));
    run(10);
    assert_false(failover_is_tainted(node(0)));
    begin(1);
    assert_moves();
    (void)json_object_del(w.csi_nodes, "n1");
    run(10);
    assert_false(failover_is_tainted(node(0)));
}

static void a_taint_by_hand_moves_no_live_pod_and_goes(void **state)
{
    begin(1);
    w.machines[0].has_plugin = false;
    run(10);
    edit(node(0), parse("{'spec': {'taints': [{'key': '" FAILOVER_TAINT "', 'value': '../x'}, 7, {'key': []}]}}"));
    run(650);
    assert_untouched();
    w.machines[0].has_plugin = true;
    assert_taint_goes();
    assert_int_equal(json_array_size(KUBE_AT(node(0), "spec", "taints")), 2);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_short_freeze_moves_nothing),
        cmocka_unit_test(an_owner_gets_a_full_lease_after_an_outage),
        cmocka_unit_test(full_disks_move_nothing_until_they_have_room),
        cmocka_unit_test(a_fence_that_full_disks_refuse_keeps_the_pod),
        cmocka_unit_test(a_killed_mount_on_a_healthy_machine_gives_no_taint),
        cmocka_unit_test(a_dead_machine_without_a_node_costs_next_to_nothing),
        cmocka_unit_test(a_renamed_machine_keeps_its_pods_even_without_a_plugin),
        cmocka_unit_test(a_pod_leaves_a_renamed_machine_after_its_fence),
        cmocka_unit_test(a_killed_mount_on_a_renamed_machine_moves_nothing),
        cmocka_unit_test(the_writer_of_a_shared_volume_stays_with_a_word),
        cmocka_unit_test(a_taint_needs_both_the_plugin_and_the_kubelet_to_go),
        cmocka_unit_test(a_taint_goes_from_a_machine_that_answers_slowly),
        cmocka_unit_test(a_machine_that_never_returns_costs_a_round_a_minute),
        cmocka_unit_test(a_taint_goes_from_the_last_node_and_from_one_without_the_driver),
        cmocka_unit_test(a_taint_by_hand_moves_no_live_pod_and_goes),
    };
    return cmocka_run_group_tests(tests, NULL, clear);
}
