/* A log-only member, and the candidate that it supplies with entries (P133). */
#include "tests/unit/raft_one.h"

#define TEST(name) cmocka_unit_test(name)

static const struct raft_entry old_log[] = {{1, 1, RAFT_NOOP}, {2, 1, RAFT_NOOP}, {3, 1, RAFT_NOOP}};
static const struct raft_entry new_log[] = {{1, 1, RAFT_NOOP}, {2, 2, RAFT_NOOP}, {3, 2, RAFT_NOOP}};

/* It has new_log, of which only the last entry is in memory. */
static struct one log_only_member(void)
{
    struct raft_options options = {.id = 1, .election_us = ELECTION_US, .heartbeat_us = HEARTBEAT_US, .log_only = true};
    struct raft_restored restored = {{2, 0, 2},      2,          2, .n_kept = 2, one_config(3, 0), .applied = 2,
                                     .n_entries = 1, new_log + 2};
    return (struct one){.r = raft_new(&options, &restored), .now_us = 1};
}

static struct one candidate_with(const struct raft_entry log[3])
{
    struct raft_restored restored = {{2, 0, 1}, .config = one_config(3, 0), .n_entries = 3, log};
    struct one o = one_restored(&restored, false);
    one_time_out(&o);
    return o;
}

/* Answers `request` from the log, or makes an offer if that is NULL. Returns the candidate's next request, or NULL. */
static const struct raft_message *supply(struct one *o, const struct raft_entry log[3],
                                         const struct raft_message *request)
{
    struct raft_message m = {RAFT_SUPPLY, 2, .term = 2, .commit = 2, .hint_index = 3, .hint_term = log[2].term};
    if (request) {
        m.round = request->round;
        m.log_index = request->log_index;
        m.log_term = log[m.log_index - 1].term;
        m.entries = log + m.log_index;
        m.n_entries = 3 - (unsigned)m.log_index;
    }
    one_hear(o, m);
    return one_said_after_sync(o, RAFT_SUPPLY_WANTED, 2);
}

static void a_log_only_member_takes_entries_but_no_snapshot_and_never_campaigns(void **state)
{
    struct one o = log_only_member();
    one_append(&o, 2, 2, 3, 2, TERMS(2), 3);
    assert_int_equal(one_said_after_sync(&o, RAFT_APPEND_REPLY, 2)->log_index, 4);
    one_hear(&o, (struct raft_message){RAFT_SNAPSHOT, 2, .term = 2, .log_index = 9, .log_term = 2});
    assert_false(o.ready.snapshot_accepted);
    one_hear(&o, (struct raft_message){RAFT_TIMEOUT_NOW, 2, .term = 2, .transfer = true});
    one_tick(&o, 3 * ELECTION_US);
    assert_int_equal(one_status(&o).role, RAFT_FOLLOWER);
    raft_free(o.r);
}

static void a_log_only_member_refuses_its_vote_and_supplies_from_disk_and_memory(void **state)
{
    struct one o = log_only_member();
    one_hear(&o, (struct raft_message){RAFT_PRE_VOTE, 2, .term = 6, .log_index = 1, .log_term = 1});
    assert_int_equal(one_said(&o, RAFT_SUPPLY, 2)->term, 5);
    one_hear(&o, (struct raft_message){RAFT_VOTE, 2, .term = 5, .log_index = 1, .log_term = 1});
    assert_true(one_said_after_sync(&o, RAFT_VOTE_REPLY, 2)->rejected);
    one_hear(&o, (struct raft_message){RAFT_SUPPLY_WANTED, 2, .term = 5, .log_index = 1});
    assert_true(o.ready.n_fetches == 1 && o.ready.fetches[0].first == 2);
    struct raft_input read = {RAFT_FETCHED, .log_index = 2, .log_term = 1, .peer = 2, .n_entries = 1, new_log + 1};
    assert_int_equal(one_step(&o, read), RGKV_OK);
    one_collect(&o);
    assert_int_equal(one_said(&o, RAFT_SUPPLY, 2)->entries[0].index, 2);
    one_hear(&o, (struct raft_message){RAFT_SUPPLY_WANTED, 2, .term = 5, .log_index = 2});
    assert_int_equal(one_said(&o, RAFT_SUPPLY, 2)->entries[0].index, 3);
    raft_free(o.r);
}

static void a_candidate_replaces_its_stale_entries_in_a_new_term_and_acknowledges_nothing(void **state)
{
    struct one o = candidate_with(old_log);
    const struct raft_message *request = supply(&o, new_log, supply(&o, new_log, NULL));
    assert_int_equal(request->log_index, 1);
    assert_null(supply(&o, new_log, request));
    struct raft_status s = one_status(&o);
    assert_true(s.last_index == 3 && s.last_term == 2 && s.commit == 2 && s.term == 3);
    assert_int_equal(o.ready.n_messages + o.ready.n_messages_after_sync, 0);
    raft_free(o.r);
}

static void a_candidate_takes_nothing_from_an_older_log(void **state)
{
    struct one o = candidate_with(new_log);
    assert_null(supply(&o, old_log, NULL));
    supply(&o, old_log, &(struct raft_message){.log_index = 1});
    assert_int_equal(one_status(&o).last_term, 2);
    raft_free(o.r);
}

static void a_member_with_a_leader_takes_no_supply(void **state)
{
    struct one o = candidate_with(old_log);
    one_heartbeat(&o, 3, 2, 1, 1);
    assert_null(supply(&o, new_log, NULL));
    raft_free(o.r);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_log_only_member_takes_entries_but_no_snapshot_and_never_campaigns),
        TEST(a_log_only_member_refuses_its_vote_and_supplies_from_disk_and_memory),
        TEST(a_candidate_replaces_its_stale_entries_in_a_new_term_and_acknowledges_nothing),
        TEST(a_candidate_takes_nothing_from_an_older_log),
        TEST(a_member_with_a_leader_takes_no_supply),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
