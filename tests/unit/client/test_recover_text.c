/* What `rgkvfs recover` prints before it asks for the confirmation. */
#include "tests/unit/recover_world.h"

typedef void printer(const struct recover_census *c, const struct recover_plan *p, struct buf *out);

static void print(struct world *w, const char *named, printer *print_plan)
{
    make_plan(w, named);
    buf_clear(&w->text);
    print_plan(&w->run.census, &w->plan, &w->text);
}

static void expect(struct world *w, bool is_said, const char *words)
{
    if (!!strstr(buf_string(&w->text), words) != is_said)
        fail_msg("\"%s\" is %s:\n%s", words, is_said ? "missing in" : "in", buf_string(&w->text));
}

static void lost_machines_may_start_only_beside_the_survivor(void **state)
{
    lose_all_but(*state, A);
    print(*state, "", recover_plan_print);
    expect(*state, true, "must stay off until the recovery has ended: b:1, c:1.\n");
    expect(*state, true, "start them only while they can reach a:1.\nOtherwise they may form a second cluster");
}

static void the_survivors_of_all_groups_must_be_reachable(void **state)
{
    struct world *w = *state;
    stop_group(w);
    w->nodes[A].copies[CONTROLLER].leads = w->nodes[B].copies[CONTROLLER].is_healthy = false;
    print(w, "c", recover_plan_print);
    expect(w, true, "only while they can reach a:1, b:1.\n");
}

static void without_lost_machines_none_must_stay_off(void **state)
{
    struct world *w = *state;
    copy_on(w, A)->leads = copy_on(w, A)->is_healthy = copy_on(w, B)->is_healthy = false;
    print(w, "", recover_plan_print);
    expect(w, true, "The controller works, and is left alone.\nGroup 101 is down, and can continue on c:1.\n");
    expect(w, true, "Nothing is lost.");
    expect(w, false, "stay off");
    expect(w, false, "second cluster");
}

static void a_single_survivor_may_have_missed_changes(void **state)
{
    lose_all_but(*state, A);
    print(*state, "bc", recover_plan_print);
    expect(*state, true, "MAY BE LOST: changes of files that a:1 has missed.");
    expect(*state, false, "Nothing is lost");
}

static void the_later_changes_of_another_copy_are_counted(void **state)
{
    struct world *w = *state;
    stop_group(w);
    copy_on(w, A)->found.table_is_damaged = true;
    copy_on(w, A)->found.change.index += 3;
    print(w, "c", recover_plan_print);
    expect(w, true, "LOST: up to 3 later changes on a:1. Its copy stays on its disk.");
}

static void an_old_copy_with_the_same_clock_id_may_have_other_changes(void **state)
{
    struct world *w = *state;
    stop_group(w);
    copy_on(w, A)->is_old = true;
    copy_on(w, A)->history = copy_on(w, B)->history = 1700000000;
    print(w, "c", recover_plan_print);
    expect(w, true, "MAY BE LOST: later changes on a:1.");
}

static void the_suggested_command_names_all_lost_machines(void **state)
{
    struct world *w = *state;
    lose_all_but(w, B);
    print(w, "", recover_plan_print_lost);
    assert_string_equal(buf_string(&w->text), "a:1,c:1");
}

static void each_old_copy_is_listed_with_its_fate(void **state)
{
    struct world *w = *state;
    make_old(&w->nodes[B].copies[CONTROLLER]);
    make_old(copy_on(w, B));
    stop_group(w);
    print(w, "b", recover_plan_print_discards);
    assert_string_equal(buf_string(&w->text),
                        "The old copy of the controller on b:1 will be deleted.\n"
                        "The old copy of group 101 on b:1 stays, because its group is down and may need it.\n");
}

static void the_copy_of_an_unknown_group_may_be_the_last(void **state)
{
    make_old(copy_on(*state, B));
    copy_on(*state, B)->gid = 102;
    print(*state, "b", recover_plan_print_discards);
    expect(*state, true, "LAST COPY");
}

static void each_machine_is_listed_with_its_cluster(void **state)
{
    struct world *w = *state;
    lose_all_but(w, B);
    found_other_cluster(w, A);
    contact(w, "abc");
    finish_phase(w);
    buf_clear(&w->text);
    recover_print_clusters(&w->run.census, &w->text);
    expect(w, true, "    a:1: cluster 00000000000000c2\n    b:1: cluster 00000000000000c1\nNothing was changed.");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(lost_machines_may_start_only_beside_the_survivor),
        TEST(the_survivors_of_all_groups_must_be_reachable),
        TEST(without_lost_machines_none_must_stay_off),
        TEST(a_single_survivor_may_have_missed_changes),
        TEST(the_later_changes_of_another_copy_are_counted),
        TEST(an_old_copy_with_the_same_clock_id_may_have_other_changes),
        TEST(the_suggested_command_names_all_lost_machines),
        TEST(each_old_copy_is_listed_with_its_fate),
        TEST(the_copy_of_an_unknown_group_may_be_the_last),
        TEST(each_machine_is_listed_with_its_cluster),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
