/* Every member knows how much of the log the other voters hold (P61). */
#include "tests/unit/raft_one.h"

#define TEST(name) static void name(void **state)
#define NONE 1000u

/* Member 1 has entries 3 to 5 only on its disk, and entry 6 in memory. All are committed. */
static struct one restarted(unsigned voters, unsigned learners)
{
    struct raft_entry e = {.index = 6, .term = 1, .kind = RAFT_NOOP};
    struct raft_restored from = {.hard_state = {.term = 1, .commit = 6},
                                 .compacted_index = 5,
                                 .compacted_term = 1,
                                 .n_kept = 3,
                                 .config = one_config(voters, learners),
                                 .applied = 5,
                                 .n_entries = 1,
                                 .entries = &e};
    return one_restored(&from, false);
}

/* Member 2 leads, and reports the position of `member`. */
static void hear_position(struct one *o, uint64_t member, uint64_t index)
{
    one_hear(o,
             (struct raft_message){.kind = RAFT_HEARTBEAT, .from = 2, .term = 1, .position = {member + 1, index + 1}});
}

/* Returns the position.next that the leader's heartbeats to member 2 carry for `member`. */
static uint64_t reported(struct one *o, uint64_t member)
{
    for (unsigned i = 0; i < 3; i++) {
        one_hear(o, (struct raft_message){.kind = RAFT_HEARTBEAT_REPLY, .from = 2, .term = 2});
        one_tick(o, HEARTBEAT_US);
        const struct raft_message *m = one_said(o, RAFT_HEARTBEAT, 2);
        if (m->position.member == member + 1)
            return m->position.next;
    }
    fail_msg("no heartbeat names the member");
    return 0;
}

TEST(a_restarted_member_keeps_all_until_it_hears_the_positions)
{
    struct one o = restarted(3, 1);
    hear_position(&o, 2, 6);
    assert_int_equal(raft_lowest_position(o.r, 2, NONE), 2);
    hear_position(&o, 3, 4);
    assert_int_equal(raft_lowest_position(o.r, 2, NONE), 4); /* The learner does not count. */
    raft_free(o.r);
}

TEST(a_voter_before_the_log_does_not_hide_another_one)
{
    struct one o = restarted(4, 0);
    hear_position(&o, 2, 6);
    hear_position(&o, 3, 1);
    hear_position(&o, 4, 3);
    assert_int_equal(raft_lowest_position(o.r, 2, NONE), 3);
    raft_free(o.r);
}

TEST(a_new_leader_passes_on_what_it_heard)
{
    struct one o = restarted(3, 0);
    hear_position(&o, 3, 4);
    one_lead(&o);
    assert_int_equal(reported(&o, 3), 4 + 1);
    raft_free(o.r);
}

TEST(a_leader_reports_no_guess_and_no_uncommitted_entry)
{
    struct one o = restarted(3, 0);
    one_lead(&o);
    one_persisted(&o, 7, 2);
    assert_int_equal(reported(&o, 3), 0);
    assert_int_equal(reported(&o, 1), 6 + 1);
    raft_free(o.r);
}

TEST(a_peer_that_forgot_its_commit_index_gets_the_kept_log)
{
    struct one o = restarted(3, 0);
    one_lead(&o);
    struct raft_message refusal = {.kind = RAFT_APPEND_REPLY,
                                   .from = 2,
                                   .term = 2,
                                   .rejected = true,
                                   .log_index = 6,
                                   .hint_index = 4,
                                   .hint_term = 1,
                                   .commit = 1};
    one_hear(&o, refusal);
    refusal.log_index = 4; /* Its entry 4 is of another term. */
    one_hear(&o, refusal);
    assert_true(o.ready.n_snapshot_peers == 0 && o.ready.n_fetches == 1 && o.ready.fetches[0].first == 3);
    refusal.log_index = refusal.hint_index = 2;
    one_hear(&o, refusal);
    assert_int_equal(o.ready.n_snapshot_peers, 1);
    raft_free(o.r);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_restarted_member_keeps_all_until_it_hears_the_positions),
        cmocka_unit_test(a_voter_before_the_log_does_not_hide_another_one),
        cmocka_unit_test(a_new_leader_passes_on_what_it_heard),
        cmocka_unit_test(a_leader_reports_no_guess_and_no_uncommitted_entry),
        cmocka_unit_test(a_peer_that_forgot_its_commit_index_gets_the_kept_log),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
