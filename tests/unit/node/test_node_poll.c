/* Tests how a node notices a silent controller. The controller's leader holds a node's long poll for a second. */
#include "tests/unit/node_outside.h"

#define REPORT_GAP_US 200000u /* Below that second, so each report replaces a held poll. */
#define REPORTS 50u           /* Together they take twice the time after which the node logs a silence. */
#define TICK_US 10000u

static void report_often(struct outside *w, bool controller_holds_polls)
{
    for (unsigned i = 0; i < REPORTS; i++) {
        node_report_soon(w->n);
        tick(w, REPORT_GAP_US);
        if (controller_holds_polls)
            receive(w, &(struct msg){.kind = MSG_VIEW, .id = w->n->poll.id, .view = {.err = RGKV_PENDING}});
    }
}

static void a_held_poll_shows_that_a_controller_leads(void **state)
{
    struct outside w = member();
    start(&w);
    report_often(&w, true);
    assert_false(w.n->poll.complaint);
    report_often(&w, false);
    assert_true(w.n->poll.complaint);
    report_often(&w, true);
    assert_false(w.n->poll.complaint);
    stop(&w);
}

/* True if the node polls its second controller within three seconds. */
static bool leaves_first_controller(uint64_t report_gap_us, bool controller_holds_polls)
{
    struct outside w = member();
    strcpy(w.manifest.controllers[w.manifest.n_controllers++], THIRD);
    start(&w);
    bool has_left = false;
    for (uint64_t us = 0; us < 3000000 && !has_left; us += TICK_US) {
        if (us % report_gap_us == 0)
            node_report_soon(w.n);
        tick(&w, TICK_US);
        if (controller_holds_polls) {
            assert_true(us % report_gap_us || w.n->poll.sent_us == w.now_us); /* No report has to wait. */
            receive(&w, &(struct msg){.kind = MSG_VIEW, .id = w.n->poll.id, .view = {.err = RGKV_PENDING}});
        }
        has_left = !strcmp(poll_controller(w.n), THIRD);
    }
    stop(&w);
    return has_left;
}

static void frequent_reports_do_not_keep_a_node_at_a_dead_controller(void **state)
{
    for (uint64_t gap_us = TICK_US; gap_us <= 1000000; gap_us *= 10) {
        assert_true(leaves_first_controller(gap_us, false));
        assert_false(leaves_first_controller(gap_us, true));
    }
}

static unsigned n_presences;

static void count_presence(struct outside *w, uint64_t conn, const struct msg *m)
{
    n_presences += m->kind == MSG_PRESENCE;
}

/* A controller that is still being founded drops the name, and a machine may die before it repeats that. */
static void each_new_view_repeats_the_host_name(void **state)
{
    struct outside w = member();
    struct ctrl_shard shards[4] = {0};
    w.watch = count_presence;
    start(&w);
    strcpy(w.n->options.host, "kv1");
    for (unsigned version = 1; version <= 3; version++) {
        answer_poll(&w, (struct ctrl_view){.cluster = CLUSTER, .version = version, .nshards = 4, .shards = shards});
        tick(&w, 100000);
        assert_int_equal(n_presences, version);
    }
    report_often(&w, true);
    assert_in_range(n_presences, 4, 7); /* Otherwise it is repeated every three seconds. */
    stop(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_held_poll_shows_that_a_controller_leads),
        cmocka_unit_test(frequent_reports_do_not_keep_a_node_at_a_dead_controller),
        cmocka_unit_test(each_new_view_repeats_the_host_name),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
