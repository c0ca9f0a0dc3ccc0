/* The copy to a member that joins for balancing rests between bursts (P104). The node is the only voter of group 3, and
 * the test plays the learner, member 2, whose acknowledgements take a round of ROUND_TICKS. */
#include "tests/unit/node_outside.h"

#define ROUND_TICKS 5u

static struct outside node;
static bool is_idle; /* No program uses the node. */
static struct learner {
    uint64_t index, pass, ranges;
} learner, in_flight[ROUND_TICKS];

static struct replica *replica(void) { return node.n->replicas[0]; }

static void watch(struct outside *w, uint64_t conn, const struct msg *m)
{
    const struct raft_message *a = &m->raft.message;
    if (m->kind == MSG_RAFT && a->kind == RAFT_APPEND)
        learner.index = a->log_index + a->n_entries;
    if (m->kind == MSG_RANGE) {
        learner.pass = m->range.pass;
        learner.ranges += m->range.step == RANGE_STEP_ROWS;
    }
}

static void begin(bool paced)
{
    struct ctrl_shard shards[4];
    struct ctrl_group g = group_here(3, 1, 1);
    for (unsigned s = 0; s < ARRAY_LEN(shards); s++)
        shards[s] = (struct ctrl_shard){.holder = 3, .epoch = 1};
    g.members[g.n++] = (struct ctrl_member){2, 6, .state = CTRL_MEMBER_JOINING, .addr = OTHER, .paced = paced};
    learner = (struct learner){0};
    node = with_large_value();
    if (is_idle)
        tick(&node, DEMAND_LASTS_US);
    node.watch = watch;
    node.n->options.snapshot_bytes = -1;
    answer_poll(&node, (struct ctrl_view){CLUSTER, 9, .nshards = 4, .shards = shards, .n_groups = 1, .groups = &g});
    tick(&node, TICK_US);
    memset(in_flight, 0, sizeof(in_flight));
}

static void write_entries(unsigned count)
{
    static const uint8_t data[256u << 10];
    struct kv_command c = {.kind = KV_CHUNK, .rows = bytes_of(data, sizeof(data))}; /* It changes nothing. */
    while (count--) {
        assert_int_equal(replica_propose(node.n, replica(), kv_command_encode(&c), 0, 0), RGKV_OK);
        collect(&node);
    }
}

static void learner_says(enum raft_message_kind kind, uint64_t index)
{
    uint64_t term = replica()->role_term;
    other_says(&node, (struct raft_message){kind, .term = term, .log_index = index, .log_term = term});
}

/* Lets a tick pass, and returns the learner's state of one round ago. */
static struct learner next_tick(unsigned ticks)
{
    in_flight[ticks % ROUND_TICKS] = learner;
    if (!is_idle)
        demand_note_wait(node.n, DEMAND_LASTS_US);
    tick(&node, TICK_US);
    return in_flight[(ticks + 1) % ROUND_TICKS];
}

static unsigned rounds_to_catch_up(bool paced, unsigned writes_per_tick)
{
    unsigned ticks = 0;
    begin(paced);
    write_entries(200);
    for (; !raft_config_has_voter(raft_config(replica()->raft), 2); ticks++) {
        assert_true(ticks < 100 * ROUND_TICKS);
        write_entries(writes_per_tick);
        uint64_t index = next_tick(ticks).index;
        learner_says(index ? RAFT_APPEND_REPLY : RAFT_HEARTBEAT_REPLY, index);
    }
    stop(&node);
    return ticks / ROUND_TICKS;
}

static void entries_are_sent_with_rests(void **state)
{
    assert_true(rounds_to_catch_up(true, 0) >= 2 * rounds_to_catch_up(false, 0));
}

/* A burst has 15 entries, so full rests would leave only one for each tick. */
static void a_steady_writer_shortens_the_rests(void **state) { assert_true(rounds_to_catch_up(true, 1) < 60); }

static uint64_t ranges_in_12_rounds(bool paced, uint64_t free_bytes, uint64_t logged_bytes_per_tick)
{
    begin(paced);
    step(&node, (struct node_input){.kind = NODE_DISK_SPACE, .disk_free = free_bytes, .disk_total = 1u << 30});
    replica()->disk_bytes = node.log_bytes = 10u << 20;
    node.n->options.chunk_bytes = 1;
    for (uint8_t i = 0; i < 250; i++)
        assert_int_equal(table_write(node.tables[0], &(struct table_change){TABLE_PUT, bytes_of((uint8_t[]){9, i}, 2)},
                                     1),
                         RGKV_OK);
    learner_says(RAFT_SNAPSHOT_WANTED, replica()->applied.index);
    for (unsigned ticks = 0; ticks < 12 * ROUND_TICKS; ticks++) {
        uint64_t finished = next_tick(ticks).ranges;
        replica()->disk_bytes = node.log_bytes += logged_bytes_per_tick;
        struct msg m = {.kind = MSG_RANGE_REPLY, .cluster = CLUSTER};
        m.range_reply =
            (struct msg_range_reply){{3, 1, 2, 1}, learner.pass, PASS_RUNS, 1, .next = finished, .empty = true};
        receive(&node, &m);
    }
    stop(&node);
    return learner.ranges;
}

static void ranges_are_sent_with_rests_unless_the_log_would_fill_the_disk(void **state)
{
    assert_int_equal(ranges_in_12_rounds(false, 500u << 20, 0), 12 * RANGES_IN_FLIGHT);
    assert_int_equal(ranges_in_12_rounds(true, 500u << 20, 0), 1 + 2 + 4 + 8); /* A burst in each third round. */
    assert_int_equal(ranges_in_12_rounds(true, 90u << 20, 0), 12 * RANGES_IN_FLIGHT);
    assert_int_equal(ranges_in_12_rounds(true, 120u << 20, 0), 12 * RANGES_IN_FLIGHT); /* The disk is 88 % full. */
}

static void writers_that_outrun_a_pass_end_its_rests(void **state)
{
    assert_int_equal(ranges_in_12_rounds(true, 500u << 20, 100), 12 * 4);
}

static void P138_nothing_rests_while_no_program_waits(void **state)
{
    is_idle = true;
    assert_int_equal(ranges_in_12_rounds(true, 500u << 20, 0), 12 * RANGES_IN_FLIGHT);
    assert_int_equal(rounds_to_catch_up(true, 0), rounds_to_catch_up(false, 0));
    is_idle = false;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(entries_are_sent_with_rests),
        cmocka_unit_test(a_steady_writer_shortens_the_rests),
        cmocka_unit_test(ranges_are_sent_with_rests_unless_the_log_would_fill_the_disk),
        cmocka_unit_test(writers_that_outrun_a_pass_end_its_rests),
        cmocka_unit_test(P138_nothing_rests_while_no_program_waits),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
