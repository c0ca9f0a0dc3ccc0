/* Which nodes count as one machine, and how many machines may fail. In the strings, letter i names the machine of node
 * i, from 1 on. '0' is a node that reports no machine, and '-' is a silent node. */
#include "ctrl/inventory/inventory.h"
#include "ctrl/plan/plan_machines.h"
#include "ctrl/plan/plan_state.h"
#include "tests/unit/unit.h"

#define NOW_US 1000000u

static struct fixture {
    struct ctrl_plan *plan;
    struct ctrl_view view;
    struct inventory inventory;
    struct inventory_machine stored[MEMBERS_MAX];
} t;

static uint64_t id_of(char letter) { return letter == '0' ? 0 : (uint64_t)letter; }

/* Each node is a member of the controller. */
static void begin(const char *stored, const char *reported)
{
    ctrl_plan_free(t.plan);
    t = (struct fixture){.plan = ctrl_plan_new(0), .view.format = FORMAT_FLOOR, .inventory.machines = t.stored};
    t.plan->inventory.stored = &t.inventory;
    for (unsigned i = 0; stored[i]; i++)
        t.stored[t.inventory.n_machines++] = (struct inventory_machine){.node = i + 1, .machine_id = id_of(stored[i])};
    for (unsigned i = 0; reported[i]; i++) {
        t.view.controllers[t.view.n_controllers++] = (struct ctrl_member){.id = i + 1, .node = i + 1};
        if (reported[i] != '-')
            ctrl_plan_report(t.plan, &(struct ctrl_report){.node = i + 1, .machine_id = id_of(reported[i])}, NOW_US);
    }
}

static int teardown(void **state)
{
    ctrl_plan_free(t.plan);
    t.plan = NULL;
    return 0;
}

static bool share(uint64_t a, uint64_t b) { return plan_share_machine(t.plan, &t.view, a, b, NOW_US); }

static unsigned may_fail(const char *reported)
{
    struct plan_votes votes = {.voters = (unsigned)strlen(reported)};
    begin("", reported);
    for (unsigned i = 0; reported[i]; i++)
        if (reported[i] != '-')
            votes.up[votes.n_up++] = i + 1;
    return plan_machines_may_fail(t.plan, &t.view, &votes, NOW_US);
}

static void the_machines_with_the_most_votes_fail_first(void **state)
{
    assert_int_equal(may_fail("abc"), 1);
    assert_int_equal(may_fail("abb"), 0);
    assert_int_equal(may_fail("abcde"), 2);
    assert_int_equal(may_fail("abcdb"), 1);
    assert_int_equal(may_fail("aabbc"), 1);
    assert_int_equal(may_fail("abbcb"), 0);
    assert_int_equal(may_fail("abbc-"), 0);
    assert_int_equal(may_fail("abcd-"), 1);
    assert_int_equal(may_fail("a--"), 0);
    assert_int_equal(may_fail("---"), 0);
}

static void nodes_that_report_no_machine_are_separate_machines(void **state)
{
    assert_int_equal(may_fail("00a"), 1);
    assert_int_equal(may_fail("aa0"), 0);
}

static void a_cluster_on_one_machine_counts_its_nodes(void **state)
{
    assert_int_equal(may_fail("aaa"), 1);
    assert_int_equal(may_fail("aaaa-"), 1);
}

static void two_members_on_one_node_fail_together(void **state)
{
    begin("", "aaa");
    struct plan_votes votes = {.voters = 4, .n_up = 4, .up = {1, 2, 3, 3}};
    assert_int_equal(plan_machines_may_fail(t.plan, &t.view, &votes, NOW_US), 0);
}

static void a_silent_node_keeps_its_machine(void **state)
{
    begin("abb", "a-b");
    assert_true(share(2, 3));
    begin("abb", "-bb");
    assert_true(share(2, 3));
}

static void a_silent_node_follows_the_reboot_of_its_machine(void **state)
{
    begin("abb", "a-c");
    assert_true(share(2, 3));
    begin("aaa", "-cc");
    assert_false(share(2, 3));
}

static void a_silent_node_does_not_follow_a_disk_that_has_moved(void **state)
{
    begin("abbb", "a-ab");
    assert_true(share(2, 4));
    assert_false(share(2, 3));
    assert_true(share(1, 3));
}

#define TEST(name) cmocka_unit_test_teardown(name, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(the_machines_with_the_most_votes_fail_first),
        TEST(nodes_that_report_no_machine_are_separate_machines),
        TEST(a_cluster_on_one_machine_counts_its_nodes),
        TEST(two_members_on_one_node_fail_together),
        TEST(a_silent_node_keeps_its_machine),
        TEST(a_silent_node_follows_the_reboot_of_its_machine),
        TEST(a_silent_node_does_not_follow_a_disk_that_has_moved),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
