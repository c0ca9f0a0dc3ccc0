/* The judgement from the nodes' own accounts. */
#include "tests/unit/unit.h"

#include "ctrl/status/remedy.h"
#include "ctrl/status/roll_call.h"

#define NOW_US 1000000u
#define THREE "\"groups\": [{\"gid\": 0, \"rank\": 4, \"voters\": [\"a:1\", \"b:1\", \"c:1\"]}]"

static int set_up(void **state)
{
    static const char first[][ADDR_BYTES_MAX] = {"alias:1"};
    *state = mem_alloc(sizeof(struct roll_call));
    roll_call_init(*state, ROLL_CALL_RANK_OPTIONS, first, 1);
    return 0;
}

static int tear_down(void **state)
{
    roll_call_release(*state);
    mem_free(*state);
    return 0;
}

static void reply(struct roll_call *r, const char *addr, const char *account)
{
    roll_call_add_reply(r, addr, bytes_str(account), NOW_US);
}

static void assert_lists(const struct roll_call *r, uint64_t now_us, const char *wanted)
{
    struct buf text = {0};
    roll_call_print(r, now_us, &text);
    assert_string_equal(buf_string(&text), wanted);
    buf_release(&text);
}

static void assert_advises(const struct roll_call *r, const char *wanted)
{
    struct status s;
    status_init_roll_call(&s, &(struct unreached){.roll_call = r, .is_complete = true, .now_us = NOW_US});
    struct buf advice = {0};
    problem_print_advice(&s.problems.all[0], &advice);
    problem_print_commands(&s.problems.all[0], &advice);
    assert_non_null(strstr(buf_string(&advice), wanted));
    buf_release(&advice);
    status_release(&s);
}

static void an_account_replaces_the_configured_names_and_grows_stale(void **state)
{
    reply(*state, "a:1", "{" THREE "}");
    assert_lists(*state, NOW_US, "answering: a:1; silent: b:1 c:1; start rgkvd on 1 of b:1 c:1");
    assert_lists(*state, NOW_US + ROLL_CALL_FRESH_US,
                 "answering: none; silent: a:1 b:1 c:1; start rgkvd on 2 of a:1 b:1 c:1");
}

static void the_newest_members_count_and_only_voters_make_a_majority(void **state)
{
    reply(*state, "b:1", "{\"groups\": [{\"gid\": 0, \"rank\": 9, \"voters\": [\"a:1\"], \"others\": [\"b:1\"]}]}");
    reply(*state, "c:1", "{" THREE "}");
    assert_lists(*state, NOW_US, "answering: b:1; silent: a:1; start rgkvd on a:1");
}

static void a_majority_without_a_leader_is_not_told_to_start(void **state)
{
    reply(*state, "a:1", "{" THREE "}");
    reply(*state, "b:1", "the text of an older release");
    assert_lists(*state, NOW_US, "answering: a:1 b:1; silent: c:1");
    assert_advises(*state, "Enough machines run, but have elected no leader");
    assert_advises(*state, "TCP port 1 must be open");
}

static void a_majority_that_stutters_is_not_sent_to_its_firewall(void **state)
{
    reply(*state, "a:1", "{\"stutterer\": \"no machine\", " THREE "}");
    reply(*state, "b:1", "{}");
    assert_advises(*state, "Enough machines run, but have elected no leader");
    reply(*state, "b:1", "{\"stutterer\": \"a:1\"}");
    assert_advises(*state, "Check the load, swap and network of both machines");
}

static void two_reinstalled_machines_need_a_recovery(void **state)
{
    reply(*state, "a:1", "{\"replicas\": [0], " THREE "}");
    reply(*state, "b:1", "{\"replicas\": []}");
    reply(*state, "c:1", "{\"replicas\": []}");
    assert_advises(*state, "Too few machines have their data");
}

static void recover_names_the_unreachable_members_of_all_groups_that_are_down(void **state)
{
    reply(*state, "a:1", "{\"intact\": [0], \"commits\": [], " THREE "}");
    reply(*state, "d:1",
          "{\"commits\": [2], \"groups\": ["
          "{\"gid\": 1, \"rank\": 4, \"voters\": [\"c:1\", \"d:1\", \"e:1\"]}, "
          "{\"gid\": 2, \"rank\": 4, \"voters\": [\"a:1\", \"d:1\", \"f:1\"]}]}");
    assert_advises(*state, "rebooting, wait. On b:1: Start");
    assert_advises(*state, "asks first:rgkvfs recover --lost b:1,c:1,e:1\n");
}

static void without_any_controller_only_a_backup_is_left(void **state)
{
    reply(*state, "d:1", "{" THREE "}");
    assert_advises(*state, "both ways. MAY LOSE DATA. If no copy can ever continue, restore a backup");
}

static void each_shard_needs_a_leader_that_answers(void **state)
{
    assert_false(roll_call_finds_all_served(*state, NOW_US));
    reply(*state, "a:1", "{\"shards\": 3, \"serves\": [0, 1, -1, 99999999]}");
    reply(*state, "b:1", "{\"shards\": 3, \"serves\": [1]}");
    assert_false(roll_call_finds_all_served(*state, NOW_US));
    reply(*state, "b:1", "{\"shards\": 3, \"serves\": [2]}");
    assert_true(roll_call_finds_all_served(*state, NOW_US));
    assert_false(roll_call_finds_all_served(*state, NOW_US + ROLL_CALL_FRESH_US));
}

static enum problem_kind kind_while_reads_work(const struct roll_call *r)
{
    struct status s;
    status_init_roll_call(&s,
                          &(struct unreached){.roll_call = r, .is_complete = true, .serves = true, .now_us = NOW_US});
    enum problem_kind kind = s.problems.all[0].kind;
    status_release(&s);
    return kind;
}

static void files_whose_writes_wait_are_not_served(void **state)
{
    reply(*state, "a:1", "{" THREE "}");
    assert_int_equal(kind_while_reads_work(*state), PROBLEM_CONTROLLER_UNREACHED);
    reply(*state, "b:1", "{\"writes_wait\": true}");
    assert_int_equal(kind_while_reads_work(*state), PROBLEM_NO_CONTROLLER);
}

#define TEST(test) cmocka_unit_test_setup_teardown(test, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(an_account_replaces_the_configured_names_and_grows_stale),
        TEST(the_newest_members_count_and_only_voters_make_a_majority),
        TEST(a_majority_without_a_leader_is_not_told_to_start),
        TEST(a_majority_that_stutters_is_not_sent_to_its_firewall),
        TEST(two_reinstalled_machines_need_a_recovery),
        TEST(recover_names_the_unreachable_members_of_all_groups_that_are_down),
        TEST(without_any_controller_only_a_backup_is_left),
        TEST(each_shard_needs_a_leader_that_answers),
        TEST(files_whose_writes_wait_are_not_served),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
