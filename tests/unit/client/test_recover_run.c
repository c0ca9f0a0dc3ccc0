/* When `rgkvfs recover` ends its survey, and which orders it sends after the confirmation. */
#include "tests/unit/recover_world.h"

static unsigned sent(const struct world *w, enum recover_step step)
{
    unsigned n = 0;
    ARRAY_FOR_EACH(const struct mock_node, node, w->nodes, MACHINES)
        n += node->orders[step];
    return n;
}

/* ---- the survey ---- */

static void working_groups_are_not_inspected(void **state)
{
    make_plan(*state, "");
    assert_int_equal(sent(*state, RECOVER_INSPECT), 0);
}

static void a_new_cluster_that_replies_first_does_not_hide_the_lost_one(void **state)
{
    struct world *w = *state;
    lose_all_but(w, B);
    found_other_cluster(w, A);
    contact(w, "abc");
    assert_int_equal(finish_phase(w), RECOVER_AMBIGUOUS);
}

static void the_survey_waits_for_a_slow_contact_that_the_cluster_does_not_know(void **state)
{
    struct world *w = *state;
    lose_all_but(w, A);
    found_other_cluster(w, A);
    contact(w, "abc");
    while (w->now_us < 5 * SECOND_US)
        tick(w);
    w->nodes[B].is_off = false;
    assert_int_equal(w->run.phase, RECOVER_SURVEYING);
    assert_int_equal(finish_phase(w), RECOVER_AMBIGUOUS);
}

static void the_survey_does_not_wait_for_a_dead_member_of_working_groups(void **state)
{
    struct world *w = *state;
    w->nodes[C].is_off = true;
    make_plan(w, "");
    assert_true(w->now_us < 5 * SECOND_US);
}

static void the_survey_waits_for_the_view_of_a_controller_that_has_just_recovered(void **state)
{
    struct world *w = *state;
    ARRAY_FOR_EACH(struct mock_node, node, w->nodes, MACHINES)
        node->state.view = node->state.n_groups = 0;
    contact(w, "abc");
    while (w->now_us < 5 * SECOND_US)
        tick(w);
    assert_int_equal(w->run.phase, RECOVER_SURVEYING);
}

static void one_contact_chooses_the_cluster(void **state)
{
    struct world *w = *state;
    lose_all_but(w, B);
    found_other_cluster(w, A);
    contact(w, "b");
    assert_int_equal(finish_phase(w), RECOVER_SURVEYED);
    recover_census_name(&w->run.census, bytes_str("c"));
    recover_plan(&w->run.census, &w->plan);
    assert_int_equal(recover_plan_count(&w->plan, RECOVER_CONTINUES), GROUPS);
}

/* ---- recovering. The copy on b:1 is to continue. ---- */

static void plan_recovery(struct world *w)
{
    stop_group(w);
    make_plan(w, "c");
}

static enum recover_phase recover(struct world *w)
{
    recover_run_confirm(&w->run, &w->plan, w->now_us);
    return finish_phase(w);
}

static void one_copy_continues_and_none_is_deleted(void **state)
{
    struct world *w = *state;
    plan_recovery(w);
    assert_int_equal(sent(w, RECOVER_STEP_ASIDE) + sent(w, RECOVER_CONTINUE), 0);
    assert_int_equal(recover(w), RECOVER_DONE);
    assert_true(copy_on(w, A)->is_old && copy_on(w, A)->has_files);
    assert_int_equal(w->nodes[B].orders[RECOVER_CONTINUE], 1);
}

static void no_copy_continues_until_the_others_have_stepped_aside(void **state)
{
    struct world *w = *state;
    plan_recovery(w);
    w->nodes[A].ignores_orders = true;
    assert_int_equal(recover(w), RECOVER_STUCK);
    assert_int_equal(sent(w, RECOVER_CONTINUE), 0);
}

static void a_machine_that_returns_before_the_confirmation_stops_the_run(void **state)
{
    struct world *w = *state;
    plan_recovery(w);
    w->nodes[C].is_off = false;
    assert_int_equal(recover(w), RECOVER_OVERTAKEN);
    assert_int_equal(sent(w, RECOVER_STEP_ASIDE) + sent(w, RECOVER_CONTINUE), 0);
}

static void a_survivor_that_changes_before_the_confirmation_stops_the_run(void **state)
{
    struct world *w = *state;
    plan_recovery(w);
    copy_on(w, B)->stamp++;
    assert_int_equal(recover(w), RECOVER_OVERTAKEN);
    assert_int_equal(sent(w, RECOVER_STEP_ASIDE) + sent(w, RECOVER_CONTINUE), 0);
}

/* ---- discarding the old copy on b:1 ---- */

/* Makes the plan, and lets the user think about it for a minute. */
static void plan_discard(struct world *w)
{
    make_old(copy_on(w, B));
    make_plan(w, "b");
    w->now_us += 60 * SECOND_US;
}

static void confirm_discard(struct world *w) { recover_run_discard(&w->run, &w->plan, w->now_us); }

static void assert_copy_stays(struct world *w)
{
    assert_int_equal(finish_phase(w), RECOVER_OVERTAKEN);
    assert_true(copy_on(w, B)->has_files);
}

static void the_copy_goes_if_its_group_still_works(void **state)
{
    struct world *w = *state;
    plan_discard(w);
    confirm_discard(w);
    assert_int_equal(finish_phase(w), RECOVER_DONE);
    assert_false(copy_on(w, B)->has_files);
    assert_int_equal(sent(w, RECOVER_DISCARD), 1);
}

static void the_copy_stays_if_its_group_goes_down_before_the_confirmation(void **state)
{
    plan_discard(*state);
    stop_group(*state);
    confirm_discard(*state);
    assert_copy_stays(*state);
}

static void the_last_state_of_a_dead_leader_is_no_evidence(void **state)
{
    struct world *w = *state;
    plan_discard(w);
    w->nodes[A].is_off = w->nodes[C].is_off = true;
    confirm_discard(w);
    assert_copy_stays(w);
}

static void a_leader_that_has_not_noticed_its_loss_yet_is_no_evidence(void **state)
{
    struct world *w = *state;
    plan_discard(w);
    confirm_discard(w);
    for (const uint64_t until_us = w->now_us + SECOND_US; w->now_us < until_us;)
        tick(w);
    stop_group(w);
    assert_copy_stays(w);
}

static void a_repeated_order_needs_new_evidence(void **state)
{
    struct world *w = *state;
    plan_discard(w);
    w->nodes[B].ignores_orders = true;
    confirm_discard(w);
    while (!sent(w, RECOVER_DISCARD) && w->run.phase == RECOVER_ORDERING)
        tick(w);
    assert_int_equal(sent(w, RECOVER_DISCARD), 1);
    stop_group(w);
    w->nodes[B].ignores_orders = false;
    assert_copy_stays(w);
}

static void the_copy_stays_if_its_group_is_abandoned_before_the_confirmation(void **state)
{
    struct world *w = *state;
    plan_discard(w);
    ARRAY_FOR_EACH(struct mock_node, n, w->nodes, MACHINES)
        n->state.n_groups = 1;
    confirm_discard(w);
    assert_copy_stays(w);
}

static void the_copy_of_an_abandoned_group_goes_if_the_user_has_read_that(void **state)
{
    struct world *w = *state;
    ARRAY_FOR_EACH(struct mock_node, n, w->nodes, MACHINES)
        n->state.n_groups = 1;
    plan_discard(w);
    confirm_discard(w);
    assert_int_equal(finish_phase(w), RECOVER_DONE);
    assert_false(copy_on(w, B)->has_files);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(working_groups_are_not_inspected),
        TEST(a_new_cluster_that_replies_first_does_not_hide_the_lost_one),
        TEST(the_survey_waits_for_a_slow_contact_that_the_cluster_does_not_know),
        TEST(the_survey_does_not_wait_for_a_dead_member_of_working_groups),
        TEST(the_survey_waits_for_the_view_of_a_controller_that_has_just_recovered),
        TEST(one_contact_chooses_the_cluster),
        TEST(one_copy_continues_and_none_is_deleted),
        TEST(no_copy_continues_until_the_others_have_stepped_aside),
        TEST(a_machine_that_returns_before_the_confirmation_stops_the_run),
        TEST(a_survivor_that_changes_before_the_confirmation_stops_the_run),
        TEST(the_copy_goes_if_its_group_still_works),
        TEST(the_copy_stays_if_its_group_goes_down_before_the_confirmation),
        TEST(the_last_state_of_a_dead_leader_is_no_evidence),
        TEST(a_leader_that_has_not_noticed_its_loss_yet_is_no_evidence),
        TEST(a_repeated_order_needs_new_evidence),
        TEST(the_copy_stays_if_its_group_is_abandoned_before_the_confirmation),
        TEST(the_copy_of_an_abandoned_group_goes_if_the_user_has_read_that),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
