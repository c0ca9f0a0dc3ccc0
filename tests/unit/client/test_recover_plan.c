/* Which copy `rgkvfs recover` lets continue, what it promises, and which old copies it may delete. */
#include "tests/unit/recover_world.h"

static const struct group_recovery *plan_group(struct world *w, const char *named)
{
    make_plan(w, named);
    return &w->plan.groups[GROUP];
}

static void assert_survivor(struct world *w, const char *addr)
{
    const struct group_recovery *g = plan_group(w, "c");
    assert_int_equal(g->verdict, RECOVER_CONTINUES);
    assert_string_equal(g->survivor.machine->addr, addr);
}

static void add_change(struct copy_state *c) { c->found.reach.index = ++c->found.change.index; }

/* ---- recovering ---- */

static void working_groups_are_left_alone(void **state)
{
    struct world *w = *state;
    w->nodes[C].is_off = true;
    make_plan(w, "c");
    assert_int_equal(recover_plan_count(&w->plan, RECOVER_WORKS), GROUPS);
}

static void a_healthy_quorum_without_a_leader_is_left_alone(void **state)
{
    copy_on(*state, A)->leads = false;
    assert_int_equal(plan_group(*state, "")->verdict, RECOVER_HAS_QUORUM);
}

static void each_unreachable_member_must_be_named(void **state)
{
    lose_all_but(*state, A);
    const struct group_recovery *g = plan_group(*state, "b");
    assert_int_equal(g->verdict, RECOVER_NEEDS_NAMES);
    assert_int_equal(g->n_missing, 2);
}

static void a_machine_that_another_node_hears_is_not_given_up(void **state)
{
    struct world *w = *state;
    stop_group(w);
    w->nodes[B].peer = (struct peer_state){C + 1, "c:1", .is_heard = true};
    w->nodes[B].state.n_peers = 1;
    assert_int_equal(plan_group(w, "c")->verdict, RECOVER_IS_HEARD);
}

static void the_longest_log_continues(void **state)
{
    stop_group(*state);
    add_change(copy_on(*state, A));
    assert_survivor(*state, "a:1");
}

static void a_newer_history_beats_a_longer_log(void **state)
{
    stop_group(*state);
    add_change(copy_on(*state, A));
    copy_on(*state, B)->history = 5;
    assert_survivor(*state, "b:1");
}

static void an_intact_table_beats_a_longer_log(void **state)
{
    stop_group(*state);
    add_change(copy_on(*state, A));
    copy_on(*state, A)->found.table_is_damaged = true;
    assert_survivor(*state, "b:1");
}

static void no_copy_with_a_defect_continues(void **state)
{
    lose_all_but(*state, A);
    copy_on(*state, A)->found.defect = DEFECT_INCOMPLETE;
    assert_int_equal(plan_group(*state, "bc")->verdict, RECOVER_NO_COPY);
}

static void nothing_is_lost_if_a_quorum_has_no_later_change(void **state)
{
    struct world *w = *state;
    stop_group(w);
    make_plan(w, "c");
    assert_true(recover_plan_loses_nothing(&w->plan));
}

static void an_old_copy_does_not_prove_that_nothing_is_lost(void **state)
{
    struct world *w = *state;
    stop_group(w);
    copy_on(w, A)->is_old = true;
    make_plan(w, "c");
    assert_false(recover_plan_loses_nothing(&w->plan));
}

/* ---- discarding ---- */

/* Returns the verdict on b:1's copy of group 101. */
static enum discard_verdict judge_discard(struct world *w, const char *named)
{
    make_plan(w, named);
    const struct recover_machine *m = recover_census_at(&w->run.census, "b:1");
    return recover_judge_discard(&w->plan, &(struct copy_at){m, &m->state.copies[GROUP]});
}

static void an_old_copy_of_a_working_group_may_go(void **state)
{
    make_old(copy_on(*state, B));
    assert_int_equal(judge_discard(*state, "b"), DISCARD_GROUP_WORKS);
}

static void a_current_copy_stays(void **state) { assert_int_equal(judge_discard(*state, "b"), DISCARD_NOT_ASKED); }

static void an_old_copy_on_another_machine_stays(void **state)
{
    make_old(copy_on(*state, B));
    assert_int_equal(judge_discard(*state, "a"), DISCARD_NOT_ASKED);
}

static void an_old_copy_stays_while_its_group_is_down(void **state)
{
    make_old(copy_on(*state, B));
    stop_group(*state);
    assert_int_equal(judge_discard(*state, "b"), DISCARD_REFUSED);
}

static void an_old_copy_stays_if_nothing_is_known_of_its_group(void **state)
{
    struct world *w = *state;
    make_old(copy_on(w, B));
    lose_all_but(w, B);
    w->nodes[B].state.view = w->nodes[B].state.n_groups = 0;
    assert_int_equal(judge_discard(w, "b"), DISCARD_REFUSED);
}

static void another_incarnation_is_not_the_group_of_an_old_copy(void **state)
{
    make_old(copy_on(*state, B));
    copy_on(*state, B)->incarnation++;
    assert_int_equal(judge_discard(*state, "b"), DISCARD_GROUP_IS_GONE);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(working_groups_are_left_alone),
        TEST(a_healthy_quorum_without_a_leader_is_left_alone),
        TEST(each_unreachable_member_must_be_named),
        TEST(a_machine_that_another_node_hears_is_not_given_up),
        TEST(the_longest_log_continues),
        TEST(a_newer_history_beats_a_longer_log),
        TEST(an_intact_table_beats_a_longer_log),
        TEST(no_copy_with_a_defect_continues),
        TEST(nothing_is_lost_if_a_quorum_has_no_later_change),
        TEST(an_old_copy_does_not_prove_that_nothing_is_lost),
        TEST(an_old_copy_of_a_working_group_may_go),
        TEST(a_current_copy_stays),
        TEST(an_old_copy_on_another_machine_stays),
        TEST(an_old_copy_stays_while_its_group_is_down),
        TEST(an_old_copy_stays_if_nothing_is_known_of_its_group),
        TEST(another_incarnation_is_not_the_group_of_an_old_copy),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
