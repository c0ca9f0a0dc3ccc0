/* The client engine routes a transaction, repeats it after an abort or a redirect, and never guesses its outcome. */
#include "tests/unit/client_fake.h"

#include "client/no_change.h"
#include "kv/lock/fence.h"
#include "kv/txn/txn.h"

static int setup(void **state)
{
    struct fake *f = fake_connected();
    for (uint32_t shard = 0; shard < 6; shard++)
        fake_know_shard(f, shard);
    *state = f;
    return 0;
}

static int teardown(void **state)
{
    fake_free(*state);
    return 0;
}

/* Line 1 writes a key of shard 4, and line 2 one of shard 2. */
static uint64_t submit_fenced(struct fake *f, struct bytes fence, uint64_t deadline_us)
{
    struct buf data = {0};
    txn_caller_put(&data, &(struct txn_caller){0});
    txn_line_put(&data, &(struct txn_line){.verb = TXN_PUT, .number = 1, .key = bytes_str(fake_key(4, 0))});
    txn_line_put(&data, &(struct txn_line){.verb = TXN_PUT, .number = 2, .key = bytes_str(fake_key(2, 0))});
    uint64_t id = fake_kv(f, &(struct kv_request){.op = KV_TXN, .data = buf_bytes(&data), .fence = fence}, deadline_us);
    buf_release(&data);
    return id;
}

static uint64_t submit(struct fake *f, uint64_t deadline_us) { return submit_fenced(f, BYTES_EMPTY, deadline_us); }
static const struct kv_request *sent(struct fake *f) { return &fake_last(f)->m.kv_request.request; }

static void assert_routed(struct fake *f, uint32_t coordinator, uint32_t first, uint32_t second)
{
    struct txn t;
    struct txn_line l;
    assert_int_equal(sent(f)->shard, coordinator);
    assert_true(txn_parse(sent(f)->data, &t));
    assert_true(txn_next(&t.lines, &l));
    assert_int_equal(l.shard, first);
    assert_true(txn_next(&t.lines, &l));
    assert_int_equal(l.shard, second);
}

static void reply(struct fake *f, struct txn_result result)
{
    struct msg m = {.kind = MSG_KV_REPLY, .id = fake_last(f)->m.id, .cluster = f->view.cluster};
    txn_result_reply(&result, &m.kv_reply);
    fake_receive(f, fake_last(f)->addr, &m);
}

/* Returns the time that has passed. */
static uint64_t await_next_copy(struct fake *f)
{
    uint64_t since = f->now;
    for (unsigned before = f->n_sent; f->n_sent == before;) {
        assert_true(f->now < since + FAKE_SECOND);
        fake_to(f, f->now + 100);
    }
    return f->now - since;
}

static void the_lowest_shard_coordinates_and_a_failure_names_its_line(void **state)
{
    struct fake *f = *state;
    uint64_t id = submit(f, 0);
    assert_routed(f, 2, 4, 2);
    reply(f, (struct txn_result){.err = RGKV_CONDITION, .line = 2});
    assert_int_equal(fake_outcome(f, id)->err, RGKV_CONDITION);
    assert_int_equal(txn_result_of(&fake_outcome(f, id)->reply).line, 2);
}

static void a_redirect_moves_its_line_and_is_remembered(void **state)
{
    struct fake *f = *state;
    uint64_t id = submit(f, 0);
    reply(f, (struct txn_result){.err = RGKV_ELSEWHERE, .line = 1, .shard = 1});
    assert_routed(f, 1, 1, 2);
    reply(f, (struct txn_result){0});
    assert_int_equal(fake_outcome(f, id)->err, RGKV_OK);
    submit(f, 0);
    assert_routed(f, 1, 1, 2);
}

static void an_abort_is_repeated_as_a_new_request_after_a_random_delay(void **state)
{
    struct fake *f = *state;
    uint64_t id = submit(f, 0), shortest = UINT64_MAX, longest = 0;
    for (unsigned i = 0; i < 30; i++) {
        uint64_t seq = sent(f)->seq;
        reply(f, (struct txn_result){.err = RGKV_ABORTED});
        uint64_t delay = await_next_copy(f);
        assert_true(sent(f)->seq > seq);
        shortest = i > 10 ? MIN(shortest, delay) : shortest;
        longest = MAX(longest, delay);
    }
    assert_true(longest > 2 * shortest);
    reply(f, (struct txn_result){0});
    assert_int_equal(fake_outcome(f, id)->err, RGKV_OK);
}

static void a_late_abort_of_an_old_attempt_does_not_repeat_the_new_one(void **state)
{
    struct fake *f = *state;
    submit(f, 0);
    struct fake_sent first = *fake_last(f);
    reply(f, (struct txn_result){.err = RGKV_ABORTED});
    await_next_copy(f);
    uint64_t seq = sent(f)->seq;
    fake_reply(f, &first, RGKV_ABORTED, NULL);
    await_next_copy(f);
    assert_int_equal(sent(f)->seq, seq);
}

static void an_interrupt_after_an_abort_is_not_done(void **state)
{
    struct fake *f = *state;
    uint64_t id = submit(f, 0);
    reply(f, (struct txn_result){.err = RGKV_PENDING});
    await_next_copy(f);
    reply(f, (struct txn_result){.err = RGKV_ABORTED});
    client_cancel(f->c, id, f->now);
    fake_drain(f);
    assert_int_equal(fake_outcome(f, id)->err, RGKV_CANCELLED);
}

static void a_pending_transaction_stays_unknown_when_later_copies_are_refused(void **state)
{
    struct fake *f = *state;
    uint64_t id = submit(f, 0), seq = sent(f)->seq;
    reply(f, (struct txn_result){.err = RGKV_PENDING});
    await_next_copy(f);
    assert_int_equal(sent(f)->seq, seq);
    reply(f, (struct txn_result){.err = RGKV_MOVING});
    client_cancel(f->c, id, f->now);
    fake_drain(f);
    assert_int_equal(fake_outcome(f, id)->err, RGKV_UNKNOWN);
}

static void a_refusal_of_the_gate_is_settled_at_the_coordinator(void **state)
{
    struct fake *f = *state;
    uint64_t id = submit(f, 0);
    reply(f, (struct txn_result){.err = RGKV_PENDING});
    await_next_copy(f);
    struct msg m = {.kind = MSG_REFUSED, .id = fake_last(f)->m.id, .cluster = f->view.cluster};
    m.refused.err = RGKV_QUOTA;
    fake_receive(f, fake_last(f)->addr, &m);
    assert_true(client_is_no_change(sent(f)));
    assert_int_equal(sent(f)->shard, 2);
    assert_int_equal(kv_request_check(sent(f), FAKE_SHARDS), RGKV_OK);
    reply(f, (struct txn_result){0});
    assert_int_equal(fake_outcome(f, id)->err, RGKV_OK);
}

/* The coordinator's group gives this reply to each copy, and the other group is silent. */
static const char *sentence_after(struct fake *f, enum rgkv_err err)
{
    uint64_t id = submit(f, f->now + 2 * FAKE_SECOND);
    for (unsigned answered = 0; !fake_is_done(f, id); fake_to(f, f->now + 1000)) {
        if (answered == f->n_sent)
            continue;
        answered = f->n_sent;
        reply(f, (struct txn_result){.err = err});
    }
    return fake_outcome(f, id)->why;
}

static void a_timeout_blames_the_silent_group_and_no_move(void **state)
{
    const enum rgkv_err replies[] = {RGKV_PENDING, RGKV_MOVING, RGKV_BUSY};
    struct fake *f = *state;
    for (unsigned i = 0; i < ARRAY_LEN(replies); i++) {
        char own[32];
        const char *why = sentence_after(f, replies[i]);
        if (!strstr(why, "does not answer") || strstr(why, "moving") ||
            strstr(why, ctrl_group_name(f->view.shards[2].holder, own)))
            fail_msg("%s", why);
    }
}

static void the_fence_keeps_the_entries_of_other_shards(void **state)
{
    struct fake *f = *state;
    struct buf fence = {0};
    fence_put(&fence, &(struct fence){.client = 9});
    fence_entry_put(&fence, &(struct fence_entry){.shard = 4, .token = 100, .dir = 5});
    submit_fenced(f, buf_bytes(&fence), 0);
    assert_true(bytes_eq(sent(f)->fence, buf_bytes(&fence)));
    buf_release(&fence);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(the_lowest_shard_coordinates_and_a_failure_names_its_line),
        TEST(a_redirect_moves_its_line_and_is_remembered),
        TEST(an_abort_is_repeated_as_a_new_request_after_a_random_delay),
        TEST(a_late_abort_of_an_old_attempt_does_not_repeat_the_new_one),
        TEST(an_interrupt_after_an_abort_is_not_done),
        TEST(a_pending_transaction_stays_unknown_when_later_copies_are_refused),
        TEST(a_refusal_of_the_gate_is_settled_at_the_coordinator),
        TEST(a_timeout_blames_the_silent_group_and_no_move),
        TEST(the_fence_keeps_the_entries_of_other_shards),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
