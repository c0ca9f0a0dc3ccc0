/* A member that has lost entries, and its leader (P118). */
#include "tests/unit/raft_one.h"

#define TEST(name) cmocka_unit_test(name)

static struct one one_that_has_lost(unsigned voters, uint64_t index, uint64_t term)
{
    struct raft_restored restored = {.hard_state.term = 10, .config = one_config(voters, 0), .lost = {index, term}};
    return one_restored(&restored, false);
}

static bool votes_for_log(struct one *o, uint64_t index, uint64_t term)
{
    struct raft_message m = {RAFT_PRE_VOTE, 2, .term = one_status(o).term + 1, .log_index = index, .log_term = term};
    one_hear(o, m);
    bool would = !one_said(o, RAFT_PRE_VOTE_REPLY, 2)->rejected;
    m.kind = RAFT_VOTE;
    one_hear(o, m);
    assert_int_equal(would, !one_said_after_sync(o, RAFT_VOTE_REPLY, 2)->rejected);
    return would;
}

static bool campaigns(struct one *o)
{
    one_tick(o, 3 * ELECTION_US);
    return one_status(o).role != RAFT_FOLLOWER;
}

static void a_member_votes_as_if_it_had_its_lost_entries(void **state)
{
    struct one o = one_that_has_lost(3, 5, 2);
    assert_false(votes_for_log(&o, 4, 2));
    assert_false(votes_for_log(&o, 9, 1));
    assert_true(votes_for_log(&o, 5, 2));
    assert_true(votes_for_log(&o, 3, 3));
    raft_free(o.r);
}

static void a_member_campaigns_only_once_it_has_its_entries_again(void **state)
{
    for (unsigned voters = 1; voters <= 3; voters += 2) {
        struct one o = one_that_has_lost(voters, 3, 2);
        assert_false(campaigns(&o));
        one_append(&o, 2, 11, 0, 0, TERMS(2, 2), 0);
        one_hear(&o, (struct raft_message){RAFT_TIMEOUT_NOW, 2, .term = 11, .transfer = true});
        assert_false(campaigns(&o));
        one_append(&o, 2, 11, 2, 2, TERMS(2), 0);
        assert_true(campaigns(&o));
        raft_free(o.r);
    }
}

static void an_entry_of_a_later_term_makes_up_for_uncommitted_entries(void **state)
{
    struct one o = one_that_has_lost(3, 9, 2);
    one_append(&o, 2, 11, 0, 0, TERMS(2, 11), 0);
    assert_false(raft_lacks_entries(o.r));
    raft_free(o.r);
}

static void a_heartbeat_shows_a_follower_its_loss(void **state)
{
    struct one o = one_new(3, 0);
    one_append(&o, 2, 4, 0, 0, TERMS(4, 4), 0);
    one_heartbeat(&o, 2, 4, 9, 4);
    assert_int_equal(one_status(&o).commit, 0);
    assert_true(o.ready.must_sync && o.ready.lost.index == 9 && o.ready.hard_state.term > 4 + RAFT_TERM_MARGIN);
    assert_false(votes_for_log(&o, 8, 4));
    assert_true(votes_for_log(&o, 9, 4));
    raft_free(o.r);
}

/* A follower of an older release never notices its loss. */
static void a_leader_sends_acknowledged_entries_again_only_after_lasting_refusals(void **state)
{
    struct one o = one_new(3, 0);
    struct raft_message refusal = {RAFT_APPEND_REPLY, 2, .term = 1, .log_index = 1, .rejected = true};
    unsigned beats = 0;
    one_lead(&o);
    one_ack(&o, 2, 1, 1);
    assert_int_equal(one_propose(&o, "x"), RGKV_OK);
    do {
        assert_true(++beats < 30);
        one_tick(&o, HEARTBEAT_US);
        one_hear(&o, (struct raft_message){RAFT_HEARTBEAT_REPLY, 2, .term = 1, .round = one_status(&o).round});
        one_hear(&o, refusal);
    } while (!one_said(&o, RAFT_APPEND, 2) || one_said(&o, RAFT_APPEND, 2)->log_index);
    assert_true(beats > 10);
    raft_free(o.r);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_member_votes_as_if_it_had_its_lost_entries),
        TEST(a_member_campaigns_only_once_it_has_its_entries_again),
        TEST(an_entry_of_a_later_term_makes_up_for_uncommitted_entries),
        TEST(a_heartbeat_shows_a_follower_its_loss),
        TEST(a_leader_sends_acknowledged_entries_again_only_after_lasting_refusals),
    };
    return cmocka_run_group_tests_name("raft_loss", tests, NULL, NULL);
}
