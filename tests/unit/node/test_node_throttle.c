/* The writers of a shard that is being copied do not outrun the copy (node/cross/throttle.h), and the source's loop
 * does not read the disk. The test plays the destination, with a state machine of its own. */
#include "tests/unit/node_site.h"

#include "kv/move/size.h"
#include "rows/rows.h"

#define WRITE_BYTES (256u << 10)
#define FILE_BYTES (8u << 20)
#define PIECE_US 30000u /* The destination takes this long for a piece. */
#define EPOCH 2u

static struct {
    void (*site_watch)(struct outside *w, uint64_t conn, const struct msg *m);
    struct table *table;
    struct kv *kv;
    bool is_full;
    bool is_slow; /* The replies are still on the link. */
    struct {
        uint64_t id, received;
    } stream;
    uint64_t busy_sent; /* The number of sent pieces in the last BUSY. */
    uint64_t bytes, frozen_bytes;
} destination;

static uint32_t shard(void) { return kv_key_shard(bytes_str("f"), SHARDS); }

static void destination_apply(struct kv_command c)
{
    struct kv_result result;
    c.shard = shard();
    assert_int_equal(kv_apply(destination.kv, &c, &result), RGKV_OK);
    assert_int_equal(result.err, RGKV_OK);
    assert_int_equal(kv_finish(destination.kv, bytes_str("1")), RGKV_OK);
}

static struct kv_shard_status destination_status(void)
{
    struct kv_shard_status st;
    kv_shard_status(destination.kv, shard(), &st);
    return st;
}

static void stream_end(void) { destination.stream = (typeof(destination.stream)){.id = destination.stream.id + 1}; }

static void watch(struct outside *w, uint64_t conn, const struct msg *m)
{
    const struct msg_pull_reply *a = &m->pull_reply;
    if (m->kind != MSG_PULL_REPLY) {
        destination.site_watch(w, conn, m);
        return;
    }
    if (a->err == RGKV_BUSY)
        destination.busy_sent = a->sent;
    if (a->err || destination.is_slow || m->id != destination.stream.id)
        return;
    assert_int_equal(a->sent, destination.stream.received++);
    if (destination.is_full || a->pulled.done)
        stream_end();
    if (destination.is_full)
        return;
    destination.bytes += a->rows.len;
    destination.frozen_bytes += status_of(w, shard()).state == KV_FROZEN ? a->rows.len : 0;
    destination_apply((struct kv_command){.kind = KV_CHUNK,
                                          .epoch = EPOCH,
                                          .round = a->round,
                                          .after = a->after,
                                          .rows = a->rows,
                                          .done = a->pulled.done});
    if (a->pulled.last)
        destination_apply((struct kv_command){.kind = KV_IMPORT_END,
                                              .epoch = EPOCH,
                                              .round = a->round + 1,
                                              .count = a->pulled.count,
                                              .hash = a->pulled.hash});
}

/* Grants the next piece of the stream, or repeats that request if the piece has not arrived. */
static void pull(struct site *s)
{
    struct msg m = {.kind = MSG_PULL, .id = destination.stream.id, .cluster = CLUSTER};
    m.pull = (struct msg_pull){.gid = 3, .incarnation = 1, .shard = shard(), .epoch = EPOCH};
    m.pull.round = destination_status().import_round;
    m.pull.after = kv_import_cursor(destination.kv, shard());
    m.pull.received = destination.stream.received;
    m.pull.granted = m.pull.received + 1;
    receive(&s->w, &m);
    site_settle(s);
    site_wait(s, PIECE_US);
}

/* A refused change is sent again under its number, as a client does. */
static enum rgkv_err write_to(struct site *s, uint64_t client, const char *key)
{
    static uint8_t data[WRITE_BYTES];
    struct kv_request q = {.op = KV_PUT, .key = bytes_str(key), .data = bytes_of(data, sizeof(data))};
    q.shard = kv_key_shard(q.key, SHARDS);
    s->mounts[client].seq[q.shard] -= s->mounts[client].err == RGKV_BUSY;
    return mount_request(s, client, q);
}

/* Returns the number of changes that were answered at once. */
static unsigned write_until_slowed(struct site *s, uint64_t client)
{
    unsigned n = 0;
    while (n < 100 && write_to(s, client, "f") == RGKV_OK)
        n++;
    return n;
}

static int setup(void **state)
{
    site_setup(state);
    struct site *s = *state;
    for (unsigned i = 0; i < FILE_BYTES / WRITE_BYTES; i++)
        assert_int_equal(write_to(s, ALICE, "f"), RGKV_OK);
    destination = (typeof(destination)){.site_watch = s->w.watch, .table = table_mem_new(), .stream.id = 1};
    s->w.watch = watch;
    assert_int_equal(kv_open(destination.table, 4, SHARDS, &destination.kv), RGKV_OK);
    destination_apply((struct kv_command){.kind = KV_FORMAT, .epoch = FORMAT_NEWEST});
    destination_apply((struct kv_command){.kind = KV_IMPORT, .epoch = EPOCH, .from = 3});
    site_take_view(s, (struct ctrl_shard){.holder = 3, .target = 4, .epoch = EPOCH});
    pull(s);
    assert_true(destination.bytes);
    return 0;
}

/* A writer doubles the shard, so round 0 exceeds its allowance. The first piece after a stall begins a new budget. */
static int setup_throttled(void **state)
{
    setup(state);
    struct site *s = *state;
    while (kv_copy_size(site_replica(s)->kv, shard()).counted_bytes < FILE_BYTES)
        pull(s);
    assert_true(write_until_slowed(s, CAROL) < 100);
    site_wait(s, THROTTLE_STALL_US);
    pull(s);
    return 0;
}

static int teardown(void **state)
{
    site_teardown(state);
    kv_free(destination.kv);
    table_free(destination.table);
    return 0;
}

static void P16_a_move_ends_under_writers_that_never_rest(void **state)
{
    struct site *s = *state;
    /* Until a single piece exceeds the allowance, each round gives the writers a head start, which doubles with what
     * they earn. That is log2(2 * FILE_BYTES / piece) rounds after the first. The remaining rounds halve. */
    const uint64_t round_bytes = 2 * THROTTLE_FIRST_BYTES, bytes_max = FILE_BYTES + 7 * round_bytes + 2 * round_bytes;
    uint64_t estimate = 0;
    while (destination_status().state != KV_PREPARED) {
        for (uint64_t client = ALICE; client <= BOB; client++) {
            enum rgkv_err err = s->mounts[client].err;
            assert_true(err == RGKV_OK || err == NO_REPLY || err == RGKV_BUSY || err == RGKV_MOVING);
            if (err != NO_REPLY && err != RGKV_MOVING)
                write_to(s, client, "f");
        }
        pull(s);
        assert_true(destination.bytes < bytes_max);
        struct kv_copy_size size = kv_copy_size(site_replica(s)->kv, shard());
        estimate = size.counted_bytes + size.changed_bytes;
    }
    assert_true(destination.bytes > 2 * FILE_BYTES); /* The writers were served. */
    assert_in_range(destination.frozen_bytes, 0, PULL_CHUNK_BYTES + 2 * WRITE_BYTES);
    assert_in_range(estimate, destination.bytes * 3 / 4, destination.bytes * 5 / 4);
}

static void P16_no_writer_waits_until_the_shard_has_grown_too_much(void **state)
{
    struct site *s = *state;
    for (unsigned i = 0; i < 10; i++)
        pull(s);
    for (unsigned i = 0; i < FILE_BYTES / WRITE_BYTES; i++)
        assert_int_equal(write_to(s, ALICE, "f"), RGKV_OK);
    assert_false(throttle_slowed_lately(s->w.n, site_replica(s), shard()));
    assert_true(write_until_slowed(s, ALICE) < 100);
    assert_true(throttle_slowed_lately(s->w.n, site_replica(s), shard()));
}

static void P16_a_new_leader_gives_no_new_allowance(void **state)
{
    struct site *s = *state;
    throttle_release(site_replica(s)); /* A former follower has the counts of the table, but no throttle. */
    pull(s);
    assert_in_range(write_until_slowed(s, ALICE), 1, 20);
}

static void other_shards_and_locks_do_not_wait(void **state)
{
    struct site *s = *state;
    char key[] = "a";
    struct test_file file = mount_create(s, KV_PUT, "f");
    assert_in_range(write_until_slowed(s, ALICE), THROTTLE_FIRST_BYTES / WRITE_BYTES, 20);
    while (kv_key_shard(bytes_str(key), SHARDS) == shard())
        key[0]++;
    assert_int_equal(write_to(s, BOB, key), RGKV_OK);
    mount_lock(s, CAROL, file);
    assert_int_equal(s->mounts[CAROL].err, RGKV_OK);
    assert_int_equal(s->mounts[ALICE].err, NO_REPLY);
}

static void smaller_pieces_give_writers_a_smaller_head_start(void **state)
{
    struct site *s = *state;
    s->w.n->options.chunk_bytes = PULL_CHUNK_BYTES / 4;
    site_wait(s, THROTTLE_STALL_US); /* The first piece after a stall begins a new budget. */
    pull(s);
    unsigned writes = THROTTLE_FIRST_BYTES / 4 / WRITE_BYTES;
    assert_in_range(write_until_slowed(s, ALICE), writes, writes + 1);
}

static void P141_writers_go_on_while_the_pieces_carry_only_deletions(void **state)
{
    struct site *s = *state;
    while (destination_status().import_round == 0)
        pull(s);
    site_wait(s, THROTTLE_STALL_US);
    for (uint64_t chunk = 0; chunk < 3000; chunk++) {
        struct kv_range range = {chunk * VALUE_CHUNK_BYTES, 1};
        struct kv_request q = {.op = KV_PATCH, .shard = shard(), .key = bytes_str("f"), .data = bytes_str("x")};
        q.ranges = &range;
        q.n_ranges = 1;
        assert_int_equal(mount_request(s, ALICE, q), RGKV_OK);
    }
    assert_int_equal(write_to(s, ALICE, "f"), RGKV_OK);
    site_wait(s, 2 * OLD_VERSION_TTL_US);
    const uint64_t bytes = destination.bytes;
    while (destination.bytes == bytes)
        pull(s);
    write_until_slowed(s, BOB); /* The round exceeds its allowance. */
    site_wait(s, THROTTLE_STALL_US);
    pull(s);
    assert_in_range(write_until_slowed(s, ALICE), 1, 20);
    for (unsigned i = 0; i < 2 * WRITE_BYTES / PULL_STREAM_PIECE_BYTES; i++) /* A piece earns half of its size. */
        pull(s);
    assert_in_range(destination.bytes - bytes, 1, WRITE_BYTES / 2);
    assert_int_equal(s->mounts[ALICE].err, RGKV_OK);
}

static void a_refused_change_keeps_its_turn(void **state)
{
    struct site *s = *state;
    write_until_slowed(s, ALICE);
    site_wait(s, THROTTLE_HOLD_US);
    assert_int_equal(s->mounts[ALICE].err, RGKV_BUSY);
    assert_int_equal(write_to(s, BOB, "f"), NO_REPLY);
    assert_int_equal(write_to(s, ALICE, "f"), NO_REPLY);
    while (s->mounts[ALICE].err == NO_REPLY)
        pull(s);
    assert_int_equal(s->mounts[ALICE].err, RGKV_OK);
    assert_int_equal(s->mounts[BOB].err, NO_REPLY);
}

static void no_change_waits_beyond_the_bound(void **state)
{
    struct site *s = *state;
    write_until_slowed(s, BOB);
    for (unsigned i = 0; i < 40; i++) /* These writes use up the budget of many pieces. */
        write_to(s, BOB, "f");
    assert_int_equal(write_to(s, ALICE, "f"), NO_REPLY);
    for (unsigned i = 0; i < 3; i++) {
        pull(s);
        site_wait(s, THROTTLE_WAIT_US_MAX / 3);
        assert_int_equal(s->mounts[ALICE].err, RGKV_BUSY);
        assert_int_equal(write_to(s, ALICE, "f"), i < 2 ? NO_REPLY : RGKV_OK);
    }
    assert_int_equal(write_to(s, ALICE, "f"), NO_REPLY);
}

static void a_destination_that_takes_nothing_slows_nobody(void **state)
{
    struct site *s = *state;
    destination.is_full = true;
    pull(s);
    assert_true(write_until_slowed(s, ALICE) < 100);
    for (unsigned i = 0; i <= THROTTLE_STALL_US / PIECE_US; i++)
        pull(s);
    assert_int_equal(write_until_slowed(s, ALICE), 100);
}

static void a_repeated_request_gets_no_piece_again(void **state)
{
    struct site *s = *state;
    destination.is_slow = true;
    s->w.replies_bytes = 0;
    for (unsigned i = 0; i < 5; i++)
        pull(s);
    assert_in_range(s->w.replies_bytes, PULL_STREAM_PIECE_BYTES / 2, PULL_STREAM_PIECE_BYTES);
    assert_int_equal(destination.busy_sent, destination.stream.received + 1);
    const uint64_t bytes = destination.bytes;
    destination.is_slow = false;
    stream_end(); /* The BUSY has shown that the piece is lost. */
    pull(s);
    assert_true(destination.bytes >= bytes + PULL_STREAM_PIECE_BYTES / 2);
}

static void an_abort_frees_the_writers(void **state)
{
    struct site *s = *state;
    while (!s->w.n->poll.id)
        pull(s);
    s->w.n->poll.deadline_us = UINT64_MAX; /* The view must come as the reply to that poll. */
    write_until_slowed(s, ALICE);
    assert_int_equal(s->mounts[ALICE].err, NO_REPLY);
    site_take_view(s, (struct ctrl_shard){.holder = 3, .epoch = EPOCH + 1});
    assert_int_equal(write_until_slowed(s, ALICE), 100);
}

static void a_deposed_leader_refuses_what_waits(void **state)
{
    struct site *s = *state;
    write_until_slowed(s, ALICE);
    site_reelect(s);
    assert_int_equal(s->mounts[ALICE].err, RGKV_NOT_LEADER);
}

/* ---- a cold table ---- */

/* A cache of data rows that only prefetches fill. */
static struct {
    const struct outside *w;
    uint64_t keys[4096];
    unsigned n, loop_reads;
} cache;

static enum rgkv_err read_through_cache(const struct table *t, struct bytes key, bool may_wait)
{
    uint64_t hash = hash64(key);
    for (unsigned i = 0; i < cache.n; i++)
        if (cache.keys[i] == hash)
            return RGKV_OK;
    if (!row_is_data(key))
        return RGKV_OK;
    if (!may_wait)
        return RGKV_PENDING;
    assert_true(cache.n < ARRAY_LEN(cache.keys));
    cache.keys[cache.n++] = hash;
    cache.loop_reads += !cache.w->prefetches;
    return RGKV_OK;
}

static void make_cold(struct site *s)
{
    cache = (typeof(cache)){.w = &s->w};
    table_mem_before_read(s->w.tables[0], read_through_cache);
}

static void P125_the_loop_reads_no_cold_row_for_pieces_counts_or_saves(void **state)
{
    struct site *s = *state;
    for (unsigned i = 0; destination_status().state != KV_PREPARED; i++) {
        make_cold(s);
        if (i < 12)
            assert_int_equal(write_to(s, ALICE, "f"), RGKV_OK);
        pull(s);
        assert_int_equal(cache.loop_reads, 0);
        assert_true(i < 1000);
    }
}

static void P125_a_hanging_read_is_started_once_and_reported(void **state)
{
    struct site *s = *state;
    const uint64_t bytes = destination.bytes, jobs = s->w.asked[NODE_PREFETCH];
    make_cold(s);
    s->w.reads_hang = true;
    for (unsigned i = 0; i < HEALTH_STALL_US * 3 / 4 / PIECE_US; i++)
        pull(s);
    assert_int_equal(destination.bytes, bytes);
    assert_int_equal(s->w.asked[NODE_PREFETCH], jobs + 1);
    assert_true(s->w.n->disk_watch.waits_for_read);
    s->w.reads_hang = false;
    step(&s->w, (struct node_input){NODE_PREFETCHED, .replica = 1, .number = s->w.warm, .fetched = &(struct buf){0}});
    site_wait(s, PIECE_US);
    assert_true(destination.bytes > bytes);
}

#define MOVE_TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
#define THROTTLED_TEST(name) cmocka_unit_test_setup_teardown(name, setup_throttled, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        MOVE_TEST(P16_a_move_ends_under_writers_that_never_rest),
        MOVE_TEST(P16_no_writer_waits_until_the_shard_has_grown_too_much),
        THROTTLED_TEST(P16_a_new_leader_gives_no_new_allowance),
        THROTTLED_TEST(other_shards_and_locks_do_not_wait),
        THROTTLED_TEST(smaller_pieces_give_writers_a_smaller_head_start),
        MOVE_TEST(P141_writers_go_on_while_the_pieces_carry_only_deletions),
        THROTTLED_TEST(a_refused_change_keeps_its_turn),
        THROTTLED_TEST(no_change_waits_beyond_the_bound),
        THROTTLED_TEST(a_destination_that_takes_nothing_slows_nobody),
        MOVE_TEST(a_repeated_request_gets_no_piece_again),
        THROTTLED_TEST(an_abort_frees_the_writers),
        THROTTLED_TEST(a_deposed_leader_refuses_what_waits),
        MOVE_TEST(P125_the_loop_reads_no_cold_row_for_pieces_counts_or_saves),
        MOVE_TEST(P125_a_hanging_read_is_started_once_and_reported),
    };
    return cmocka_run_group_tests_name("throttle", tests, NULL, NULL);
}
