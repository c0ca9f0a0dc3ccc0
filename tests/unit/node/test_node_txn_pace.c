/* Large transactions wait for a follower that has logged the earlier ones, but has not applied them (P165). */
#include "tests/unit/node_outside.h"

#include "kv/txn/txn.h"
#include "node/cross/txn_pace.h"

#define TERM 8u
#define PORTION_TXNS (TXN_PACE_PORTION_LINES / TXN_LINES_MAX)

/* Offers a transaction of so many lines. If it is admitted, an entry in the log stands for it. */
static bool offer(struct outside *w, unsigned n_lines)
{
    struct buf data = {0};
    txn_caller_put(&data, &(struct txn_caller){0});
    for (unsigned i = 1; i <= n_lines; i++)
        txn_line_put(&data, &(struct txn_line){.verb = TXN_REMOVE, .number = i, .key = bytes_str("a/b")});
    const bool is_admitted =
        txn_pace_admits(w->n, w->n->replicas[0], &(struct kv_request){.op = KV_TXN, .data = buf_bytes(&data)});
    buf_release(&data);
    if (is_admitted)
        propose(w, 1);
    return is_admitted;
}

/* The follower reports that it has the whole log, and has applied all or nothing of it. */
static void follower_reports(struct outside *w, bool has_applied)
{
    struct raft_status s;
    raft_status(w->n->replicas[0]->raft, &s);
    other_says(w, (struct raft_message){.kind = RAFT_APPEND_REPLY,
                                        .term = TERM,
                                        .log_index = s.last_index,
                                        .log_term = TERM,
                                        .commit = has_applied ? s.last_index : 0});
}

/* Returns the number of full transactions that are admitted in a row. */
static unsigned admit_until_refusal(struct outside *w)
{
    unsigned count = 0;
    for (; count < 10 * PORTION_TXNS && offer(w, TXN_LINES_MAX); count++)
        follower_reports(w, false);
    return count;
}

static void large_transactions_wait_for_a_follower_but_not_for_ever(void **state)
{
    struct outside w = member();
    start(&w);
    one_entry_is_committed(&w);
    lead_after(&w, TERM - 1);
    assert_int_equal(admit_until_refusal(&w), 2 * PORTION_TXNS);
    assert_true(offer(&w, TXN_PACE_LINES_MIN - 1));
    assert_false(offer(&w, TXN_PACE_LINES_MIN));

    follower_reports(&w, true);
    assert_true(offer(&w, TXN_LINES_MAX));
    assert_in_range(admit_until_refusal(&w), PORTION_TXNS - 1, 2 * PORTION_TXNS - 1);

    for (uint64_t us = 0; us < TXN_PACE_WAIT_US; us += 50000) {
        assert_false(offer(&w, TXN_LINES_MAX));
        tick(&w, 50000);
        follower_reports(&w, false);
    }
    assert_int_equal(admit_until_refusal(&w), PORTION_TXNS);
    stop(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(large_transactions_wait_for_a_follower_but_not_for_ever),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
