/* The size of a copy's bursts, its rests, and which requests count as a busy program (P138). */
#include "tests/unit/node_outside.h"

#define BURSTS 100u

/* Returns the mean number of pieces in a burst. */
static unsigned run_bursts(struct pacing *p, uint64_t sync_us, uint64_t piece_us)
{
    struct pacing_input in = {.mode = PACING_YIELD, .window = 32, .now_us = p->resumes_us};
    unsigned total = 0;
    for (unsigned i = 0; i < BURSTS; i++) {
        in.open = pacing_allow(p, &in);
        pacing_start(p, in.open, in.now_us);
        total += in.open;
        const uint64_t took_us = sync_us + in.open * piece_us;
        in.now_us += took_us;
        assert_int_equal(pacing_allow(p, &in), 0);
        in.open = 0;
        assert_int_equal(pacing_allow(p, &in), 0);
        in.now_us += 2 * took_us;
        assert_int_equal(p->resumes_us, in.now_us);
    }
    return total / BURSTS;
}

static void bursts_are_large_only_where_syncs_take_the_time(void **state)
{
    struct pacing p = {0};
    assert_in_range(run_bursts(&p, 20000, 1000), 7, 9);
    assert_int_equal(run_bursts(&p, 500, 10000), 1);
}

static void a_full_window_drains_before_the_first_burst(void **state)
{
    struct pacing p = {0};
    assert_int_equal(pacing_allow(&p, &(struct pacing_input){PACING_FULL, 2, 32}), 30);
    pacing_start(&p, 30, 0);
    assert_int_equal(pacing_allow(&p, &(struct pacing_input){PACING_YIELD, 1, 32}), 0);
    assert_int_equal(pacing_allow(&p, &(struct pacing_input){PACING_YIELD, 0, 32}), 1);
}

static bool is_busy_after(enum kv_op op, unsigned count)
{
    struct node n = {.now_us = 1};
    while (count--)
        demand_note_request(&n, &(struct kv_request){.op = op});
    return demand_is_near(&n);
}

static void renewals_and_a_few_lookups_are_no_busy_program(void **state)
{
    assert_false(is_busy_after(KV_VOLUME_RENEW, 100));
    assert_false(is_busy_after(KV_STAT, 3));
    assert_true(is_busy_after(KV_STAT, 10));
    assert_true(is_busy_after(KV_GET, 1));
    assert_true(is_busy_after(KV_VOLUME_BATCH, 1));
}

static void the_programs_of_a_peer_count_but_are_not_passed_on(void **state)
{
    struct node n = {.now_us = 1};
    struct msg m = {.kind = MSG_RAFT, .raft = {.serves_programs = true, .message.kind = RAFT_HEARTBEAT_REPLY}}, heard;
    struct buf frame = {0};
    msg_encode(&m, &frame);
    assert_int_equal(msg_decode(buf_bytes(&frame), &n.arena, &heard), RGKV_OK);
    demand_heard(&n, &heard.raft);
    assert_true(demand_is_near(&n));
    assert_false(demand_is_here(&n));
    n.now_us += DEMAND_LASTS_US;
    assert_false(demand_is_near(&n));
    msg_release(&heard);
    arena_release(&n.arena);
    buf_release(&frame);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(bursts_are_large_only_where_syncs_take_the_time),
        cmocka_unit_test(a_full_window_drains_before_the_first_burst),
        cmocka_unit_test(renewals_and_a_few_lookups_are_no_busy_program),
        cmocka_unit_test(the_programs_of_a_peer_count_but_are_not_passed_on),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
