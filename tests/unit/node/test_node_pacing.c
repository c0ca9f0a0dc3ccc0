/* The size of a copy's bursts, its rests, and which programs count as busy (P138). */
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

/* A program waits for `wait_us` in each period. Returns the percentage of ten seconds in which it counts as busy. */
static unsigned busy_percent(uint64_t period_us, uint64_t wait_us)
{
    struct node n = {0};
    unsigned busy_ms = 0;
    for (n.now_us = 1000; n.now_us <= 20000000; n.now_us += 1000) {
        if (n.now_us % period_us == 0)
            demand_note_wait(&n, wait_us);
        busy_ms += n.now_us > 10000000 && demand_is_here(&n);
    }
    return busy_ms / 100;
}

static void P138_a_trickle_is_no_busy_program_although_it_waits_behind_a_copy(void **state)
{
    assert_int_equal(busy_percent(500000, 1000), 0);
    assert_in_range(busy_percent(500000, 200000), 1, 9);
    assert_in_range(busy_percent(500000, 450000), 1, 9);
    assert_int_equal(busy_percent(100000, 40000), 0);
    assert_int_equal(busy_percent(20000, 2000), 0);
}

static void P138_a_program_that_mostly_waits_is_busy(void **state)
{
    assert_int_equal(busy_percent(1000, 100), 100);
    assert_int_equal(busy_percent(40000, 20000), 100);
    assert_int_equal(busy_percent(2000000, 1900000), 100);
}

/* The program's first request waits behind a full window on a thin link, and so does the next one. */
static void P138_a_trial_lasts_until_a_busy_program_has_shown_itself(void **state)
{
    struct node n = {.now_us = 1};
    demand_note_wait(&n, 600000);
    for (unsigned i = 0; i < 5000; i++) {
        const uint64_t wait_us = i ? 1000 : 600000;
        n.now_us += wait_us;
        assert_true(demand_is_here(&n));
        demand_note_wait(&n, wait_us);
    }
    n.now_us += DEMAND_LASTS_US;
    assert_false(demand_is_here(&n));
}

static void P138_a_trial_ends_when_the_program_does_not_use_the_free_link(void **state)
{
    struct node n = {.now_us = 1};
    demand_note_wait(&n, 1500000);
    n.now_us += 500000;
    demand_note_wait(&n, 1000);
    n.now_us += 300000;
    assert_false(demand_is_here(&n));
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
        cmocka_unit_test(P138_a_trickle_is_no_busy_program_although_it_waits_behind_a_copy),
        cmocka_unit_test(P138_a_program_that_mostly_waits_is_busy),
        cmocka_unit_test(P138_a_trial_lasts_until_a_busy_program_has_shown_itself),
        cmocka_unit_test(P138_a_trial_ends_when_the_program_does_not_use_the_free_link),
        cmocka_unit_test(the_programs_of_a_peer_count_but_are_not_passed_on),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
