/* The survey of ports (P142): what the controller's leader assigns, and what a node does with an assignment. */
#include "tests/unit/node_outside.h"

#include <stdio.h>

#define FIRST_SPARE 100u
#define SPARES (REACH_PEERS_MAX + 8)
#define PEER 9u

static struct {
    unsigned assignments, of_spare[SPARES]; /* All that were sent, and those that name each spare as the peer. */
    unsigned probes;
    bool reports_peer; /* The last report has PEER as unreached. */
} seen;

static void watch(struct outside *w, uint64_t conn, const struct msg *m)
{
    seen.probes += m->kind == MSG_FOUND_ASK;
    seen.assignments += m->kind == MSG_SURVEY;
    if (m->kind == MSG_SURVEY && m->survey.node >= FIRST_SPARE)
        seen.of_spare[m->survey.node - FIRST_SPARE]++;
    if (m->kind != MSG_POLL || !m->poll.has_report)
        return;
    seen.reports_peer = false;
    ARRAY_FOR_EACH(const struct ctrl_report_metric, row, m->poll.report.metrics, m->poll.report.n_metrics)
        seen.reports_peer |= row->id == CTRL_METRIC_UNREACHED && row->label == PEER;
}

/* The node has a view without members, so it probes only for the survey, or as the controller's leader. */
static void run_half_second(struct outside *w)
{
    struct ctrl_shard shards[4] = {{0}};
    ticks_for(w, 400000);
    answer_poll(w, (struct ctrl_view){.cluster = CLUSTER, .version = 9, .nshards = 4, .shards = shards});
}

static struct outside started(struct outside w)
{
    start(&w);
    run_half_second(&w);
    w.watch = watch;
    memset(&seen, 0, sizeof seen);
    return w;
}

/* ---- a node ---- */

static void run_rounds(struct outside *w, unsigned rounds)
{
    for (unsigned i = 0; i < 4 * rounds; i++)
        run_half_second(w);
}

static void assign_peer(struct outside *w, const char *addr)
{
    struct msg m = {.kind = MSG_SURVEY, .cluster = CLUSTER, .survey = {.node = PEER}};
    snprintf(m.survey.addr, sizeof m.survey.addr, "%s", addr);
    receive(w, &m);
}

static struct outside with_unreached_peer(void)
{
    struct outside w = started(member());
    assign_peer(&w, THIRD);
    run_rounds(&w, REACH_MISSES_REPORTED - 1);
    assert_false(seen.reports_peer);
    run_rounds(&w, 2);
    assert_true(seen.reports_peer);
    return w;
}

static void assert_peer_is_forgotten(struct outside *w)
{
    seen.probes = 0;
    run_rounds(w, 2);
    assert_int_equal(seen.probes, 0);
    assert_false(seen.reports_peer);
}

static void a_reply_ends_the_probes_and_the_report(void **state)
{
    struct outside w = with_unreached_peer();
    receive(&w, &(struct msg){.kind = MSG_FOUND_STATE, .cluster = CLUSTER, .found_state = {.node = PEER}});
    assert_peer_is_forgotten(&w);
    stop(&w);
}

static void an_assignment_lasts_only_while_it_is_renewed(void **state)
{
    struct outside w = with_unreached_peer();
    for (unsigned i = 0; i < 2 * SURVEY_ASSIGNMENT_ROUNDS; i++) {
        assign_peer(&w, THIRD);
        run_rounds(&w, 1);
        assert_true(seen.reports_peer);
    }
    run_rounds(&w, SURVEY_ASSIGNMENT_ROUNDS);
    assert_peer_is_forgotten(&w);
    stop(&w);
}

static void a_peer_that_has_moved_begins_without_misses(void **state)
{
    struct outside w = with_unreached_peer();
    assign_peer(&w, "127.0.0.9:7000");
    run_rounds(&w, 1);
    assert_false(seen.reports_peer);
    stop(&w);
}

/* ---- the leader ---- */

struct spare {
    bool is_dead;
    uint64_t unreached; /* A node, or 0. */
};

static void report(struct outside *w, unsigned i, const struct spare *s)
{
    struct ctrl_report_metric row = {0, CTRL_METRIC_UNREACHED, s->unreached, 1};
    struct ctrl_report r = {.node = FIRST_SPARE + i, .metrics = &row, .n_metrics = s->unreached != 0};
    r.format = FORMAT_FLOOR;
    snprintf(r.addr, sizeof r.addr, "10.0.0.%u:7400", i);
    ctrl_plan_report(w->n->replicas[0]->plan, &r, w->now_us);
}

static void lead_rounds(struct outside *w, const struct spare spares[SPARES], unsigned rounds)
{
    memset(&seen, 0, sizeof seen);
    for (unsigned step = 0; step < 4 * rounds; step++) {
        for (unsigned i = 0; i < SPARES; i++)
            if (!spares[i].is_dead)
                report(w, i, &spares[i]);
        run_half_second(w);
    }
}

static void a_round_costs_one_message_for_each_node_and_closed_port(void **state)
{
    struct outside w = started(lone_controller());
    struct spare spares[SPARES] = {[3].unreached = FIRST_SPARE + 7};
    lead_rounds(&w, spares, 10);
    for (unsigned i = 0; i < SPARES; i++)
        assert_int_equal(seen.of_spare[i], i == 7 ? 20 : 10);
    stop(&w);
}

static void dead_nodes_take_no_part(void **state)
{
    struct outside w = started(lone_controller());
    struct spare spares[SPARES] = {[3].unreached = FIRST_SPARE};
    lead_rounds(&w, spares, 1);
    spares[0].is_dead = true;
    lead_rounds(&w, spares, 5);
    lead_rounds(&w, spares, 1);
    assert_int_equal(seen.of_spare[0], 0);
    assert_int_equal(seen.assignments, SPARES - 1);
    stop(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_reply_ends_the_probes_and_the_report),
        cmocka_unit_test(an_assignment_lasts_only_while_it_is_renewed),
        cmocka_unit_test(a_peer_that_has_moved_begins_without_misses),
        cmocka_unit_test(a_round_costs_one_message_for_each_node_and_closed_port),
        cmocka_unit_test(dead_nodes_take_no_part),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
