/* Slow entries wait for a voter that has logged the earlier ones, but has not applied them (P165). */
#include "tests/unit/node_outside.h"

#include <stdio.h>

#include "base/prng.h"
#include "kv/txn/txn.h"

#define TERM 8u
#define FOLLOWERS 2u
#define SHARDS 4u
#define STEP_US 50000u
#define SLOW_ENTRIES_MAX 4096u

/* The leader of three members. The followers log each entry at once, and apply what the test says. */
struct group {
    struct outside w;
    uint64_t applied[FOLLOWERS]; /* UINT64_MAX: the whole log. */
    uint64_t seq;
    unsigned n_slow;
    struct slow_entry slow[SLOW_ENTRIES_MAX]; /* All large transactions that were logged. */
};

static uint64_t last_index(const struct group *g)
{
    struct raft_status s;
    raft_status(g->w.n->replicas[0]->raft, &s);
    return s.last_index;
}

static void followers_report(struct group *g)
{
    for (unsigned i = 0; i < FOLLOWERS; i++)
        member_says(&g->w, 2 + i,
                    (struct raft_message){.kind = RAFT_APPEND_REPLY,
                                          .term = TERM,
                                          .log_index = last_index(g),
                                          .log_term = TERM,
                                          .commit = MIN(g->applied[i], last_index(g))});
}

static void wait_for(struct group *g, uint64_t us)
{
    for (uint64_t waited_us = 0; waited_us < us; waited_us += STEP_US) {
        tick(&g->w, STEP_US);
        followers_report(g);
    }
}

static struct group *group_new(void)
{
    struct group *g = mem_zalloc(sizeof *g);
    struct ctrl_shard shards[SHARDS];
    struct ctrl_group group = group_here(3, 1, 1);
    g->w = member_of_three();
    g->applied[0] = g->applied[1] = UINT64_MAX;
    start(&g->w);
    one_entry_is_committed(&g->w);
    lead_after(&g->w, TERM - 1);
    group.n = 3;
    group.members[1] = (struct ctrl_member){.id = 2, .node = 6, .founding = true, .addr = OTHER};
    group.members[2] = (struct ctrl_member){.id = 3, .node = 7, .founding = true, .addr = THIRD};
    for (uint64_t version = 2; version <= 3; version++) {
        for (unsigned s = 0; s < SHARDS; s++)
            shards[s] = (struct ctrl_shard){.target = version == 2 ? 3 : 0, .holder = version == 3 ? 3 : 0, .epoch = 1};
        answer_poll(&g->w, (struct ctrl_view){.cluster = CLUSTER,
                                              .version = version,
                                              .format = FORMAT_NEWEST,
                                              .nshards = SHARDS,
                                              .shards = shards,
                                              .n_groups = 1,
                                              .groups = &group});
        wait_for(g, 1000000);
    }
    assert_int_equal(status_of(&g->w, 0).state, KV_SERVING);
    return g;
}

static void group_free(struct group *g)
{
    stop(&g->w);
    mem_free(g);
}

/* Sends a transaction whose lines name the files of the directory `d`. True: it has succeeded. False: it must wait. */
static bool send_lines(struct group *g, enum txn_verb verb, unsigned n_lines)
{
    const uint32_t shard = kv_key_shard(bytes_str("d"), SHARDS);
    struct buf data = {0};
    txn_caller_put(&data, &(struct txn_caller){0});
    for (unsigned i = 1; i <= n_lines; i++) {
        char key[16] = "d";
        if (verb != TXN_MKDIR)
            (void)snprintf(key, sizeof key, "d/%u", i);
        txn_line_put(&data, &(struct txn_line){.verb = verb, .number = i, .shard = shard, .key = bytes_str(key)});
    }
    g->seq++;
    const struct kv_request q = {.op = KV_TXN,
                                 .client = 1,
                                 .seq = g->seq,
                                 .floor = g->seq,
                                 .born_us = status_of(&g->w, shard).time_us,
                                 .shard = shard,
                                 .data = buf_bytes(&data)};
    g->w.answers[1] = RGKV_ERR_COUNT;
    receive(&g->w, &(struct msg){.kind = MSG_KV_REQUEST, .id = 1, .cluster = CLUSTER, .kv_request = {3, .request = q}});
    buf_release(&data);
    followers_report(g);
    if (g->w.answers[1] == RGKV_BUSY)
        return false;
    assert_int_equal(g->w.answers[1], RGKV_OK);
    if (n_lines >= LARGE_TXN_LINES)
        g->slow[g->n_slow++] = (struct slow_entry){last_index(g), g->w.now_us};
    return true;
}

/* ---- the model ---- */

/* Returns the oldest large transaction that the follower has not applied, or `n_slow`. */
static unsigned first_unapplied(const struct group *g, unsigned follower)
{
    unsigned i = g->n_slow;
    while (i && g->slow[i - 1].index > g->applied[follower])
        i--;
    return i;
}

/* Offers a large transaction, and checks the answer against the rule. True: it was admitted. */
static bool offer_checked(struct group *g)
{
    bool may_wait = false, must_wait = false;
    for (unsigned f = 0; f < FOLLOWERS; f++) {
        const unsigned first = first_unapplied(g, f);
        if (g->n_slow - first < APPLY_LAG_ENTRIES)
            continue;
        may_wait |= g->w.now_us < g->slow[g->n_slow - APPLY_LAG_ENTRIES].logged_us + APPLY_LAG_WAIT_US;
        must_wait |= g->w.now_us < g->slow[first].logged_us + APPLY_LAG_WAIT_US;
    }
    const bool is_admitted = send_lines(g, TXN_IF_ABSENT, LARGE_TXN_LINES);
    assert_false(is_admitted ? must_wait : !may_wait);
    assert_true(send_lines(g, TXN_IF_ABSENT, LARGE_TXN_LINES - 1));
    return is_admitted;
}

/* Each follower changes its speed now and then, between standing still and keeping up. */
static void run_seed(uint64_t seed, unsigned *n_admitted, unsigned *n_refused)
{
    static const unsigned speeds[] = {0, 0, 1, 2, 5, 1000}; /* Entries in a step. */
    struct group *g = group_new();
    unsigned speed[FOLLOWERS] = {0};
    struct prng random;
    prng_init(&random, seed);
    for (unsigned step = 0; step < 1000; step++) {
        for (unsigned f = 0; f < FOLLOWERS; f++) {
            if (!step || prng_chance(&random, 1, 200))
                speed[f] = speeds[prng_below(&random, ARRAY_LEN(speeds))];
            g->applied[f] = step ? MIN(g->applied[f] + speed[f], last_index(g)) : last_index(g);
        }
        wait_for(g, STEP_US);
        for (uint64_t n = prng_below(&random, 4); n; n--)
            ++*(offer_checked(g) ? n_admitted : n_refused);
    }
    group_free(g);
}

static void large_transactions_follow_the_rule_at_any_speed_of_the_followers(void **state)
{
    unsigned n_admitted = 0, n_refused = 0;
    for (uint64_t seed = 1; seed <= 20; seed++)
        run_seed(seed, &n_admitted, &n_refused);
    assert_true(n_admitted > 1000 && n_refused > 1000);
}

/* ---- examples ---- */

static void a_stuck_follower_delays_the_group_only_once(void **state)
{
    struct group *g = group_new();
    uint64_t waited_us = 0;
    g->applied[1] = last_index(g);
    while (g->n_slow < 10 * APPLY_LAG_ENTRIES && waited_us <= APPLY_LAG_WAIT_US) {
        if (offer_checked(g))
            continue;
        wait_for(g, STEP_US);
        waited_us += STEP_US;
    }
    assert_int_equal(waited_us, APPLY_LAG_WAIT_US);
    group_free(g);
}

/* Each step of the collector frees about one transaction's files, so it needs 2 * APPLY_LAG_ENTRIES steps. */
static void the_collector_waits_for_a_follower(void **state)
{
    struct group *g = group_new();
    assert_true(send_lines(g, TXN_MKDIR, 1));
    for (unsigned i = 0; i < 2 * APPLY_LAG_ENTRIES; i++)
        assert_true(send_lines(g, TXN_PUT, TXN_LINES_MAX) && send_lines(g, TXN_REMOVE, TXN_LINES_MAX));
    wait_for(g, OLD_VERSION_TTL_US - 1000000);
    const uint64_t before = g->applied[1] = last_index(g);
    wait_for(g, APPLY_LAG_WAIT_US - 1000000);
    assert_int_equal(last_index(g) - before, APPLY_LAG_ENTRIES);

    g->applied[1] = UINT64_MAX;
    wait_for(g, 5000000);
    assert_true(last_index(g) - before >= 2ull * APPLY_LAG_ENTRIES);
    group_free(g);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(large_transactions_follow_the_rule_at_any_speed_of_the_followers),
        cmocka_unit_test(a_stuck_follower_delays_the_group_only_once),
        cmocka_unit_test(the_collector_waits_for_a_follower),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
