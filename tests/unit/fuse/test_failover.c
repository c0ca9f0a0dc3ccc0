/* The fail-over moves the pods of a dead machine, also with an accident at each step. */
#include "tests/unit/failover_world.h"

static void a_pod_leaves_a_dead_machine_after_seven_requests(void **state)
{
    begin(1);
    cut_power();
    run(9);
    assert_int_equal(w.n_requests, 0);
    while (!w.n_deletions && w.now_us < 21 * S) {
        run_engine(w.engines);
        tick();
    }
    assert_true(has_moved("db"));
    assert_int_equal(w.n_requests, 7);
    const char *message = KUBE_TEXT(json_object_iter_value(json_object_iter(w.events)), "message");
    assert_true(strstr(message, "kv1.example") && strstr(message, "volume data"));
    assert_taint_goes();
    w.n_requests = 0;
    run(600);
    assert_in_range(w.n_requests, SWEEPS(600) - 1, SWEEPS(600));
}

/* Moves two pods that share a volume, with an accident at step `at`. One pod also has a second volume. Returns false if
 * the move had fewer steps, so that no accident happened. */
static bool survives(enum accident accident, unsigned at, unsigned n_engines)
{
    begin(n_engines);
    (void)add_claim("wal", "rgkvfs", false);
    add_use(pod("db"), "wal", NULL, false);
    (void)add_pod("backup", "data");
    cut_power();
    w.accident = accident;
    w.accident_at = at;
    run(13);
    bool has_struck = w.n_steps >= at;
    w.accident = has_struck ? accident : NONE;
    run(accident == STALL ? 45 : 13);
    if (accident != RETURN || !has_struck) {
        assert_true(has_moved("db") && has_moved("backup"));
        assert_int_equal(w.n_deletions, 2);
        assert_int_equal(json_object_size(w.events), 2);
    }
    assert_taint_goes();
    assert_int_equal(KUBE_AT(node(0), "metadata", "labels") != NULL, accident == EDIT && has_struck);
    return has_struck;
}

static void a_move_survives_an_accident_at_each_step(void **state)
{
    for (enum accident accident = RESTART; accident < N_ACCIDENTS; accident++)
        for (unsigned n_engines = accident == DEATH ? 2 : 1; n_engines <= N_ENGINES; n_engines += 2) {
            unsigned at = 1;
            while (survives(accident, at, n_engines))
                at++;
            assert_in_range(at, 40, 200);
        }
}

static void a_taint_goes_after_an_accident_at_each_step(void **state)
{
    for (enum accident accident = RESTART; accident < N_ACCIDENTS; accident++)
        for (unsigned at = 1; at < 50; at++) {
            begin(accident == DEATH ? 2 : 1);
            assert_moves();
            w.accident = accident;
            w.accident_at = w.n_steps + at;
            power(0, true);
            run(80);
            assert_false(failover_is_tainted(node(0)));
            assert_int_equal(w.n_deletions, 1);
        }
}

static void a_pod_leaves_a_machine_that_was_shut_down(void **state)
{
    for (unsigned late_s = 0; late_s < 30; late_s += 5) { /* The plug-in outlives the mount. */
        begin(1);
        run(10);
        w.machines[0].has_kubelet = false;
        volume("data")->owner = NOBODY;
        run(late_s);
        power(0, false);
        run(9);
        assert_untouched();
        run(late_s ? late_s + 8 : 5);
        assert_true(has_moved("db"));
        assert_taint_goes();
    }
}

static void a_new_engine_finds_a_shutdown_by_its_node(void **state)
{
    begin(0);
    shut_down();
    edit(node(0), parse("{'status': {'conditions': []}}"));
    start_engine(w.engines);
    run(15);
    assert_true(has_moved("db"));
}

static void an_ordinary_release_asks_kubernetes_nothing(void **state)
{
    begin(1);
    run(10);
    json_object_clear(w.pods);
    volume("data")->owner = NOBODY;
    w.n_requests = 0;
    run(300);
    assert_int_equal(w.n_requests, SWEEPS(300));
    assert_in_range(w.n_pings, 1, 8);
}

static void a_release_does_not_move_a_starting_pod(void **state)
{
    begin(1);
    edit(pod("db"), parse("{'status': {'phase': 'Pending'}}"));
    shut_down();
    run(300);
    assert_untouched();
    assert_int_equal(w.n_requests, 4 + SWEEPS(300));
}

static void the_sweep_moves_a_pod_that_came_to_a_dead_machine(void **state)
{
    for (int is_dead = 0; is_dead < 2; is_dead++) { /* Otherwise only its kubelet has stopped. */
        begin(1);
        json_object_clear(w.pods);
        edit(node(2), parse("{'status': {'conditions': []}}")); /* An old fault must not hide the new one. */
        run(10);
        w.machines[0] = (struct machine){.is_cut = is_dead, .has_plugin = true};
        edit(add_pod("db", "data"), parse("{'status': {'phase': 'Pending'}}"));
        run(55);
        edit(node(0), parse("{'status': {'conditions': []}}"));
        run(75);
        assert_int_equal(has_moved("db"), is_dead);
        assert_int_equal(w.n_taints + w.n_deletions, 2 * is_dead);
    }
}

static void a_node_that_stays_not_ready_costs_little(void **state)
{
    for (int is_dead = 0; is_dead < 2; is_dead++) {
        begin(1);
        edit(pod("db"), parse("{'metadata': {'ownerReferences': []}}"));
        shut_down();
        w.machines[0].is_cut = is_dead;
        edit(node(0), parse("{'status': {'conditions': []}}"));
        run(200);
        assert_int_equal(n_lines("no controller") > 0, is_dead);
        (void)json_array_clear(w.log);
        w.n_requests = w.n_pings = 0;
        run(400);
        assert_int_equal(w.n_pings, 0);
        run(3200);
        assert_untouched();
        assert_int_equal(json_array_size(w.log), 0);
        assert_in_range(w.n_requests, 55, 60 + 6 * 5);
        assert_in_range(w.n_pings, !is_dead, is_dead ? 0 : 6 * 6);
    }
}

static void an_old_ping_does_not_count_against_a_live_machine(void **state)
{
    struct buf name = {0};
    begin(1);
    run(10);
    volume("data")->is_killed = true;
    failover_print_ping_name(hosts[0], &name);
    w.machines[0].has_plugin = false;
    json_put(w.records, buf_string(&name), parse("{'id': 'old'}"));
    buf_release(&name);
    run(6);
    w.machines[0].has_plugin = true;
    run(100);
    assert_untouched();
}

static void a_refused_event_does_not_keep_a_pod(void **state)
{
    begin(1);
    w.refuses_events = true;
    assert_moves();
}

static void nothing_is_fenced_while_kubernetes_is_silent(void **state)
{
    begin(1);
    cut_power();
    w.lacks_kubernetes = true;
    run(300);
    assert_untouched();
    assert_in_range(w.n_requests, 1, 2 * 12); /* The rounds for the dead machine and the sweeps both back off. */
    assert_int_equal(n_lines("must wait"), 2);
    w.lacks_kubernetes = false;
    run(65);
    assert_true(has_moved("db"));
}

static void harmless_volumes_do_not_keep_a_pod(void **state)
{
    begin(1);
    (void)add_claim("web", "rgkvfs", true);
    (void)add_claim("films", "nfs", false);
    add_use(pod("db"), "web", NULL, true);
    add_use(pod("db"), "films", parse("{'persistentVolumeClaim': {'claimName': 'films', 'readOnly': true}}"), false);
    add_use(pod("db"), "tmp", parse("{'emptyDir': {}}"), false);
    add_use(pod("db"), "zone", parse("{'hostPath': {'path': '/etc/localtime'}}"), true);
    json_put(w.persistent, "old",
             parse("{'status': {'phase': 'Released'}, 'spec': {'nfs': {}, 'claimRef':"
                   "{'namespace': 'shop', 'name': 'data'}}}"));
    assert_moves();
}

static void a_generic_ephemeral_volume_is_a_claim(void **state)
{
    begin(1);
    edit(add_claim("scratch", "rgkvfs", false), parse("{'spec': {'claimRef': {'name': 'db-scratch'}}}"));
    add_use(pod("db"), "scratch", parse("{'ephemeral': {}}"), false);
    assert_moves();
    assert_int_equal(w.n_fences, 2);
}

static void a_terminating_pod_goes_without_a_controller(void **state)
{
    begin(1);
    edit(pod("db"), parse("{'metadata': {'ownerReferences': [], 'deletionTimestamp': 'now'}}"));
    assert_moves();
}

static void a_pod_that_has_ended_keeps_nothing(void **state)
{
    begin(1);
    edit(add_pod("job", "data"), parse("{'metadata': {'ownerReferences': []}, 'status': {'phase': 'Succeeded'}}"));
    edit(add_pod("final", "data"), parse("{'metadata': {'deletionGracePeriodSeconds': 0}}"));
    assert_moves();
    assert_int_equal(w.n_deletions, 1);
}

static void a_pod_that_came_just_before_the_taint_moves_too(void **state)
{
    begin(1);
    (void)add_claim("new", "rgkvfs", false);
    assert_moves();
    (void)add_pod("late", "new");
    run(10);
    assert_true(has_moved("late"));
}

static void a_pod_that_only_waits_is_not_called_fenced(void **state)
{
    begin(1);
    (void)add_claim("rolling", "rgkvfs", false);
    volume("rolling")->owner = 1;
    edit(add_pod("waiting", "rolling"), parse("{'status': {'phase': 'Pending'}}"));
    assert_moves();
    assert_int_equal(w.n_fences, 1);
    assert_int_equal(n_lines("cannot write to the volume rolling, so the pod shop/waiting is deleted"), 1);
    assert_int_equal(n_lines("fenced"), 0);
}

static void a_pod_with_the_node_in_its_template_is_deleted_once(void **state)
{
    begin(1);
    json_put(pod("db"), "pinned", json_true());
    cut_power();
    run(300);
    assert_int_equal(w.n_deletions, 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_pod_leaves_a_dead_machine_after_seven_requests),
        cmocka_unit_test(a_move_survives_an_accident_at_each_step),
        cmocka_unit_test(a_taint_goes_after_an_accident_at_each_step),
        cmocka_unit_test(a_pod_leaves_a_machine_that_was_shut_down),
        cmocka_unit_test(a_new_engine_finds_a_shutdown_by_its_node),
        cmocka_unit_test(an_ordinary_release_asks_kubernetes_nothing),
        cmocka_unit_test(a_release_does_not_move_a_starting_pod),
        cmocka_unit_test(the_sweep_moves_a_pod_that_came_to_a_dead_machine),
        cmocka_unit_test(a_node_that_stays_not_ready_costs_little),
        cmocka_unit_test(an_old_ping_does_not_count_against_a_live_machine),
        cmocka_unit_test(a_refused_event_does_not_keep_a_pod),
        cmocka_unit_test(nothing_is_fenced_while_kubernetes_is_silent),
        cmocka_unit_test(harmless_volumes_do_not_keep_a_pod),
        cmocka_unit_test(a_generic_ephemeral_volume_is_a_claim),
        cmocka_unit_test(a_terminating_pod_goes_without_a_controller),
        cmocka_unit_test(a_pod_that_has_ended_keeps_nothing),
        cmocka_unit_test(a_pod_that_came_just_before_the_taint_moves_too),
        cmocka_unit_test(a_pod_that_only_waits_is_not_called_fenced),
        cmocka_unit_test(a_pod_with_the_node_in_its_template_is_deleted_once),
    };
    return cmocka_run_group_tests(tests, NULL, clear);
}
