/* When a machine that shuts down may stop its node. The hold runs on b:1; a:1 and c:1 are the other voters. */
#include "tests/unit/unit.h"

#include "client/shutdown/stop_hold.h"

#define SECOND_US UINT64_C(1000000)
#define OWNER(addr, more) "\"owners\": [{\"gid\": 1, \"host\": \"kv\\n9\", \"addr\": \"" addr "\", " more "}]"
#define NO_LEADER "\"leader\": \"\""
#define OWNS(addr) OWNER(addr, NO_LEADER ", \"quiet_us\": 0")
#define RUNS "\"held\": false"
#define LEAVES "\"leaving\": true"

enum { A, B, C, NODES };

struct fixture {
    struct stop_hold hold;
    uint64_t now_us;
    const char *says[NODES]; /* Extra JSON members of each node's account. NULL: the node is off. */
    uint64_t ids[NODES];     /* Of the requests that have no reply yet. */
    bool leaving;            /* The hold's last request to b:1 was SHUTDOWN_LEAVING. */
};

static int set_up(void **state)
{
    struct fixture *f = *state = mem_zalloc(sizeof(*f));
    f->now_us = SECOND_US;
    f->says[A] = f->says[C] = RUNS;
    f->says[B] = "\"held\": true, " OWNS("d");
    stop_hold_init(&f->hold, "b:1", f->now_us);
    return 0;
}

static int tear_down(void **state)
{
    stop_hold_release(&((struct fixture *)*state)->hold);
    mem_free(*state);
    return 0;
}

static void on_request(void *arg, const char *addr, uint64_t id, uint64_t number)
{
    struct fixture *f = arg;
    f->ids[addr[0] - 'a'] = id;
    if (addr[0] == 'b')
        f->leaving = number == SHUTDOWN_LEAVING;
}

static void reply(struct fixture *f, unsigned node, uint64_t id)
{
    struct buf account = {0};
    const char *voters = "\"rank\": 4, \"voters\": [\"a:1\", \"b:1\", \"c:1\"]";
    buf_printf(&account, "{\"groups\": [{\"gid\": 0, %s}, {\"gid\": 1, %s}], %s%s}", voters, voters,
               node == B && f->leaving ? LEAVES ", " : "", f->says[node]);
    stop_hold_add_reply(&f->hold, (char[]){(char)('a' + node), ':', '1', 0}, id, buf_bytes(&account), f->now_us);
    buf_release(&account);
}

/* Returns the first verdict within `us` that ends the hold. */
static enum hold_verdict run(struct fixture *f, uint64_t us)
{
    for (uint64_t end_us = f->now_us + us; f->now_us < end_us; f->now_us += HOLD_TICK_US) {
        enum hold_verdict verdict = stop_hold_tick(&f->hold, f->now_us, on_request, f);
        if (verdict != HOLD_WAITS)
            return verdict;
        for (unsigned node = 0; node < NODES; node++)
            if (f->ids[node] && f->says[node]) {
                reply(f, node, f->ids[node]);
                f->ids[node] = 0;
            }
    }
    return HOLD_WAITS;
}

static void a_node_that_leaves_a_majority_stops_at_once(void **state)
{
    assert_int_equal(run(*state, 4 * HOLD_TICK_US), HOLD_DISPENSABLE);
}

static void a_reply_from_before_the_confirmation_does_not_count(void **state)
{
    struct fixture *f = *state;
    assert_int_equal(run(f, 2 * HOLD_TICK_US), HOLD_WAITS);
    assert_true(f->leaving);
    f->says[C] = LEAVES;
    assert_int_equal(run(f, 60 * SECOND_US), HOLD_WAITS);
}

static void a_node_yields_only_to_a_lower_address(void **state)
{
    struct fixture *f = *state;
    f->says[C] = LEAVES;
    assert_int_equal(run(f, SECOND_US), HOLD_WAITS);
    assert_true(f->leaving);
    f->says[A] = LEAVES;
    assert_int_equal(run(f, SECOND_US), HOLD_WAITS);
    assert_false(f->leaving);
    f->says[A] = f->says[C] = RUNS;
    assert_int_equal(run(f, SECOND_US), HOLD_DISPENSABLE);
}

static void a_node_without_its_replica_is_no_vote(void **state)
{
    struct fixture *f = *state;
    f->says[A] = "\"replicas\": [0]";
    assert_int_equal(run(f, 60 * SECOND_US), HOLD_WAITS);
}

static void a_voter_that_may_not_acknowledge_is_neither_counted_on_nor_given_up(void **state)
{
    struct fixture *f = *state;
    f->says[A] = RUNS ", \"unfit\": [1]";
    assert_int_equal(run(f, 60 * SECOND_US), HOLD_WAITS);
    assert_false(f->leaving);
    f->says[C] = NULL;
    assert_int_equal(run(f, 60 * SECOND_US), HOLD_WAITS);
    f->says[A] = f->says[C] = RUNS;
    assert_int_equal(run(f, SECOND_US), HOLD_DISPENSABLE);
}

static void a_voter_that_its_leader_misses_is_not_counted_on(void **state)
{
    struct fixture *f = *state;
    f->says[C] = RUNS ", \"missed\": {\"a:1\": [1]}";
    assert_int_equal(run(f, 60 * SECOND_US), HOLD_WAITS);
}

static void the_wait_ends_when_a_needed_voter_is_stuck(void **state)
{
    struct fixture *f = *state;
    f->says[A] = NULL;
    f->says[C] = RUNS ", \"going_down\": [\"e\"]";
    assert_int_equal(run(f, 10 * SECOND_US), HOLD_WAITS);
    f->says[C] = RUNS ", \"going_down\": [\"e\"], \"stuck\": [1]";
    assert_int_equal(run(f, SECOND_US), HOLD_USELESS);
}

static void without_a_leader_an_owner_counts_while_any_node_gets_its_renewals(void **state)
{
    struct fixture *f = *state;
    f->says[A] = NULL;
    f->says[B] = "\"held\": true, " OWNER("", NO_LEADER);
    f->says[C] = OWNS("d");
    assert_int_equal(run(f, 60 * SECOND_US), HOLD_WAITS);
    f->says[C] = OWNER("d", NO_LEADER);
    assert_int_equal(run(f, HOLD_QUIET_US + SECOND_US), HOLD_UNNEEDED);
}

static void an_owner_counts_under_a_leader_without_owners_and_for_its_lease_after_that(void **state)
{
    struct fixture *f = *state;
    f->says[A] = NULL;
    f->says[B] = "\"held\": true, " OWNER("", "\"leader\": \"c:1\"");
    assert_int_equal(run(f, 60 * SECOND_US), HOLD_WAITS);
    f->says[B] = "\"held\": true, " OWNER("", NO_LEADER);
    assert_int_equal(run(f, SHUTDOWN_OWNER_US), HOLD_WAITS);
    assert_int_equal(run(f, HOLD_QUIET_US + SECOND_US), HOLD_UNNEEDED);
}

static void a_node_does_not_wait_for_an_ended_mount_of_its_machine(void **state)
{
    struct fixture *f = *state;
    f->says[A] = NULL;
    f->says[B] = "\"held\": true, \"host\": \"kv\\n9\", " OWNS("d");
    assert_int_equal(run(f, 10 * SECOND_US), HOLD_WAITS); /* Another machine has the same name. */
    f->says[B] = "\"held\": true, \"host\": \"kv\\n9\", " OWNS("");
    assert_int_equal(run(f, HOLD_QUIET_US + SECOND_US), HOLD_UNNEEDED);
}

static void the_wait_names_each_machine_once_and_has_a_bound(void **state)
{
    struct fixture *f = *state;
    struct buf text = {0};
    f->says[A] = NULL;
    f->says[C] = OWNS("d") ", \"going_down\": [\"c\", \"d\", \"e\"], \"hosts\": {\"c:1\": \"kv3\"}";
    assert_int_equal(run(f, 100 * SECOND_US), HOLD_WAITS);
    stop_hold_print(&f->hold, HOLD_WAITS, f->now_us, &text);
    assert_string_equal(buf_string(&text), "the majority needs this node, so it waits at most 200 s for kv\\n9 (owns a "
                                           "volume), kv3 (has not unmounted), e (has not unmounted)");
    assert_int_equal(run(f, 200 * SECOND_US), HOLD_WAITS);
    assert_int_equal(run(f, HOLD_TICK_US), HOLD_EXPIRED);
    buf_release(&text);
}

static void a_machine_keeps_its_name_after_its_release(void **state)
{
    struct fixture *f = *state;
    f->says[A] = NULL;
    assert_int_equal(run(f, SECOND_US), HOLD_WAITS);
    f->says[B] = "\"held\": true, \"going_down\": [\"d\"]";
    assert_int_equal(run(f, SECOND_US), HOLD_WAITS);
    assert_string_equal(buf_string(&f->hold.awaited), " kv\\n9 (has not unmounted)");
}

static void the_leader_knows_better_that_a_volume_is_released(void **state)
{
    struct fixture *f = *state;
    f->says[A] = NULL;
    assert_int_equal(run(f, 10 * SECOND_US), HOLD_WAITS);
    f->says[C] = "\"leads\": [1]";
    assert_int_equal(run(f, HOLD_QUIET_US - HOLD_TICK_US), HOLD_WAITS);
    assert_int_equal(run(f, SECOND_US), HOLD_UNNEEDED);
}

static void two_held_nodes_do_not_wait_for_each_other(void **state)
{
    struct fixture *f = *state;
    f->says[A] = NULL;
    f->says[B] = "\"held\": true, " OWNS("b");
    f->says[C] = OWNS("c");
    assert_int_equal(run(f, 10 * SECOND_US), HOLD_WAITS);
    f->says[C] = "\"held\": true, " OWNS("c");
    assert_int_equal(run(f, HOLD_QUIET_US + SECOND_US), HOLD_UNNEEDED);
}

static void the_wait_ends_when_the_majority_is_lost(void **state)
{
    struct fixture *f = *state;
    f->says[A] = NULL;
    assert_int_equal(run(f, 10 * SECOND_US), HOLD_WAITS);
    f->says[C] = NULL;
    assert_int_equal(run(f, HOLD_STALL_US - SECOND_US), HOLD_WAITS);
    assert_int_equal(run(f, 2 * SECOND_US), HOLD_USELESS);
}

static void the_last_node_does_not_wait_for_the_owners_that_it_remembers(void **state)
{
    struct fixture *f = *state;
    f->says[A] = f->says[C] = NULL;
    assert_int_equal(run(f, HOLD_SILENT_US + SECOND_US), HOLD_USELESS);
}

static void a_silent_node_is_not_held(void **state)
{
    struct fixture *f = *state;
    f->says[B] = NULL;
    assert_int_equal(run(f, HOLD_SILENT_US + SECOND_US), HOLD_NO_NODE);
}

static void a_node_whose_account_has_no_hold_is_not_awaited(void **state)
{
    struct fixture *f = *state;
    f->says[B] = "\"full\": false";
    assert_int_equal(run(f, 2 * HOLD_TICK_US), HOLD_NO_NODE);
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_node_that_leaves_a_majority_stops_at_once),
        TEST(a_reply_from_before_the_confirmation_does_not_count),
        TEST(a_node_yields_only_to_a_lower_address),
        TEST(a_node_without_its_replica_is_no_vote),
        TEST(a_voter_that_may_not_acknowledge_is_neither_counted_on_nor_given_up),
        TEST(a_voter_that_its_leader_misses_is_not_counted_on),
        TEST(the_wait_ends_when_a_needed_voter_is_stuck),
        TEST(without_a_leader_an_owner_counts_while_any_node_gets_its_renewals),
        TEST(an_owner_counts_under_a_leader_without_owners_and_for_its_lease_after_that),
        TEST(a_node_does_not_wait_for_an_ended_mount_of_its_machine),
        TEST(the_wait_names_each_machine_once_and_has_a_bound),
        TEST(a_machine_keeps_its_name_after_its_release),
        TEST(the_leader_knows_better_that_a_volume_is_released),
        TEST(two_held_nodes_do_not_wait_for_each_other),
        TEST(the_wait_ends_when_the_majority_is_lost),
        TEST(the_last_node_does_not_wait_for_the_owners_that_it_remembers),
        TEST(a_silent_node_is_not_held),
        TEST(a_node_whose_account_has_no_hold_is_not_awaited),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
