/* When a read goes to the node on the client's machine, and when to the leader (V14, P150). */
#include "client/extents/extents.h"
#include "rows/extent_map.h"
#include "rows/rows.h"
#include "tests/unit/client_fake.h"

#define LEADER "a1:1"
#define LOCAL "a2:1"
#define MS UINT64_C(1000)

static void link_comes_up(struct fake *f, const char *addr, bool local)
{
    client_step(f->c, &(struct client_input){.kind = CLIENT_LINK_UP, .now_us = f->now, .addr = addr, .local = local});
    fake_drain(f);
}

/* Starts a read, and returns the first message that the client sends for it. */
static struct fake_sent begin_read(struct fake *f, uint64_t length)
{
    uint8_t key[KEY_NUMBER_BYTES];
    const uint64_t ino = UINT64_C(1) << INO_SHARD_BIT | 1; /* In shard 0. */
    fake_forget(f);
    fake_kv(f, &(struct kv_request){.op = KV_GET, .key = key_for_ino(ino, key), .length = length, .local = {7, 3}}, 0);
    return *fake_last(f);
}

static bool is_local(const struct fake_sent *s) { return kv_is_local_read(&s->m.kv_request.request); }

static struct fake_sent *expect_ordinary_copy(struct fake *f)
{
    assert_string_equal(fake_last(f)->addr, LEADER);
    assert_false(is_local(fake_last(f)));
    return fake_last(f);
}

/* The first read connects to all members. `local` may be NULL. */
static struct fake *begin(const char *local)
{
    struct fake *f = fake_connected();
    struct fake_sent first = begin_read(f, 1);
    assert_false(is_local(&first));
    if (strcmp(first.addr, LEADER) != 0)
        fake_reply(f, &first, RGKV_NOT_LEADER, LEADER);
    fake_reply(f, fake_last(f), RGKV_OK, NULL);
    if (local)
        link_comes_up(f, local, true);
    return f;
}

/* The local node is silent, and the leader replies. */
static void lose_read(struct fake *f)
{
    struct fake_sent first = begin_read(f, 1);
    assert_true(is_local(&first));
    fake_to(f, f->now + 5 * MS);
    fake_reply(f, expect_ordinary_copy(f), RGKV_OK, NULL);
}

static void win_read(struct fake *f)
{
    struct fake_sent first = begin_read(f, 1);
    assert_true(is_local(&first));
    fake_reply(f, &first, RGKV_OK, NULL);
    assert_int_equal(f->n_done, 1);
}

static void expect_pause(struct fake *f, uint64_t us)
{
    fake_to(f, f->now + us - 1);
    begin_read(f, 1);
    fake_reply(f, expect_ordinary_copy(f), RGKV_OK, NULL);
    fake_to(f, f->now + 1);
}

static void a_local_reply_ends_the_read_and_names_no_leader(void **state)
{
    struct fake *f = begin(LOCAL);
    struct fake_sent first = begin_read(f, 1);
    assert_string_equal(first.addr, LOCAL);
    assert_int_equal(first.m.kv_request.request.local.token, 7);
    assert_int_equal(first.m.kv_request.request.local.batch, 3);
    fake_reply(f, &first, RGKV_OK, NULL);
    assert_int_equal(f->n_done, 1);
    fake_get(f, 0, 0);
    expect_ordinary_copy(f);
    fake_free(f);
}

/* Starts a read by inode number in a shared directory, and returns the first message for it. */
static struct fake_sent begin_shared_read(struct fake *f, struct kv_request q)
{
    q.op = KV_GET;
    q.flags |= KV_IF_INO | KV_MUST_EXIST;
    q.key = bytes_str(fake_key(0, 0));
    q.ino = UINT64_C(1) << INO_SHARD_BIT | 1;
    q.length = 1;
    fake_forget(f);
    fake_kv(f, &q, 0);
    return *fake_last(f);
}

static void a_pinned_read_names_its_version(void **state)
{
    const struct kv_request pinned = {.flags = KV_IF_VERSION, .version = 5};
    struct fake *f = begin(LOCAL);
    struct fake_sent first = begin_shared_read(f, pinned);
    assert_string_equal(first.addr, LOCAL);
    assert_int_equal(first.m.kv_request.request.local.version, 5);
    assert_true(first.m.kv_request.request.omits_zeros);
    fake_reply(f, &first, RGKV_STALE, NULL);
    assert_int_equal(expect_ordinary_copy(f)->m.kv_request.request.version, 5);
    fake_free(f);
}

static void reads_without_a_lease_and_reads_of_removed_files_go_to_the_leader(void **state)
{
    struct fake *f = begin(LOCAL);
    begin_shared_read(f, (struct kv_request){.hints.may_be_overtaken = true});
    expect_ordinary_copy(f);
    begin_shared_read(f, (struct kv_request){.flags = KV_IF_VERSION | KV_NAMELESS, .version = 5});
    expect_ordinary_copy(f);
    fake_free(f);
}

static void a_map_never_goes_to_the_leader(void **state)
{
    struct fake *f = begin(LOCAL);
    client_extents_set(f->c, &(struct extent_options){true, true, EXTENT_CACHE_SIZE_MIN});
    for (unsigned silent = 0; silent < 2; silent++) {
        struct fake_sent map = begin_shared_read(f, (struct kv_request){.flags = KV_IF_VERSION, .version = 5});
        assert_true(is_local(&map) && map.m.kv_request.request.flags & KV_MAP);
        fake_reply(f, &f->sent[0], RGKV_OK, NULL);
        if (!silent)
            fake_reply(f, &map, RGKV_BUSY, NULL);
        fake_to(f, f->now + 2000 * MS);
        assert_int_equal(f->n_sent, 2);
    }
    fake_free(f);
}

static void other_machines_get_ordinary_reads(void **state)
{
    struct fake *f = begin(NULL);
    begin_read(f, 1);
    expect_ordinary_copy(f);
    fake_free(f);
}

static void a_local_leader_is_preferred_and_gets_no_early_copy(void **state)
{
    struct fake *f = begin("a3:1");
    link_comes_up(f, LEADER, true);
    struct fake_sent first = begin_read(f, 1);
    assert_true(is_local(&first));
    assert_string_equal(first.addr, LEADER);
    fake_to(f, f->now + 100 * MS);
    assert_int_equal(f->n_sent, 1);
    fake_free(f);
}

static void any_local_error_sends_the_read_to_the_leader_at_once(void **state)
{
    static const enum rgkv_err errors[] = {RGKV_DAMAGED, RGKV_IO,     RGKV_NOT_LEADER, RGKV_NOT_FOUND,
                                           RGKV_BUSY,    RGKV_MOVING, RGKV_PROTOCOL};
    for (unsigned i = 0; i < ARRAY_LEN(errors); i++) {
        struct fake *f = begin(LOCAL);
        struct fake_sent first = begin_read(f, 1);
        fake_reply(f, &first, errors[i], "a3:1");
        assert_int_equal(f->n_done, 0);
        fake_reply(f, expect_ordinary_copy(f), RGKV_OK, NULL);
        assert_int_equal(f->n_done, 1);
        assert_int_equal(f->done[0].err, RGKV_OK);
        fake_free(f);
    }
}

static void a_late_local_success_counts_and_a_late_error_does_not(void **state)
{
    for (unsigned fails = 0; fails < 2; fails++) {
        struct fake *f = begin(LOCAL);
        struct fake_sent first = begin_read(f, 1);
        fake_to(f, f->now + 5 * MS);
        expect_ordinary_copy(f);
        fake_reply(f, &first, fails ? RGKV_DAMAGED : RGKV_OK, NULL);
        assert_int_equal(f->n_done, !fails);
        assert_int_equal(f->n_sent, 2);
        fake_free(f);
    }
}

static void a_node_that_is_late_and_wins_gets_more_time_for_a_while(void **state)
{
    struct fake *f = begin(LOCAL);
    struct fake_sent first = begin_read(f, 1);
    fake_to(f, f->now + 5 * MS);
    fake_reply(f, &first, RGKV_OK, NULL);
    begin_read(f, 1);
    fake_to(f, f->now + 39 * MS);
    assert_int_equal(f->n_sent, 1);
    fake_to(f, f->now + MS);
    fake_reply(f, expect_ordinary_copy(f), RGKV_OK, NULL);
    fake_to(f, f->now + 5000 * MS);
    lose_read(f);
    fake_free(f);
}

static void a_large_read_gets_more_time(void **state)
{
    struct fake *f = begin(LOCAL);
    begin_read(f, 500000);
    fake_to(f, f->now + 24 * MS);
    assert_int_equal(f->n_sent, 1);
    fake_to(f, f->now + MS);
    expect_ordinary_copy(f);
    fake_free(f);
}

static void a_node_that_serves_other_reads_gets_at_most_200_ms(void **state)
{
    struct fake *f = begin(LOCAL);
    begin_read(f, 1);
    for (unsigned i = 0; i < 50; i++) {
        assert_true(is_local(fake_last(f)));
        win_read(f);
        fake_to(f, f->now + 4 * MS);
    }
    expect_ordinary_copy(f);
    fake_free(f);
}

static void a_node_that_keeps_losing_is_avoided_ever_longer(void **state)
{
    struct fake *f = begin(LOCAL);
    lose_read(f);
    lose_read(f);
    for (unsigned i = 0; i < 6; i++) {
        lose_read(f);
        expect_pause(f, MIN(1u << i, 16) * 1000 * MS);
    }
    for (unsigned i = 0; i < 12; i++)
        win_read(f);
    for (unsigned i = 0; i < 3; i++)
        lose_read(f);
    expect_pause(f, 1000 * MS);
    win_read(f);
    fake_free(f);
}

static void one_stall_and_rare_losses_pause_nothing(void **state)
{
    struct fake *f = begin(LOCAL);
    for (unsigned round = 0; round < 10; round++) {
        for (unsigned i = 0; i < 16; i++)
            begin_read(f, 1);
        fake_forget(f);
        fake_to(f, f->now + 5 * MS);
        assert_int_equal(f->n_sent, 16);
        for (unsigned i = 0; i < 16; i++)
            fake_reply(f, &f->sent[i], RGKV_OK, NULL);
        for (unsigned i = 0; i < 4; i++)
            win_read(f);
    }
    fake_free(f);
}

static void each_connection_says_anew_whether_it_is_local(void **state)
{
    struct fake *f = begin(LOCAL);
    begin_read(f, 1);
    fake_link(f, LOCAL, false);
    fake_reply(f, expect_ordinary_copy(f), RGKV_OK, NULL);
    link_comes_up(f, LOCAL, false);
    begin_read(f, 1);
    fake_reply(f, expect_ordinary_copy(f), RGKV_OK, NULL);
    strcpy(f->groups[0].members[1].addr, "new:1");
    fake_view_newer(f);
    begin_read(f, 1);
    assert_int_equal(f->n_connects, 1);
    assert_string_equal(f->connects[0], "new:1");
    link_comes_up(f, "new:1", true);
    struct fake_sent first = begin_read(f, 1);
    assert_string_equal(first.addr, "new:1");
    fake_free(f);
}

#define TEST(name) cmocka_unit_test(name)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_local_reply_ends_the_read_and_names_no_leader),
        TEST(a_pinned_read_names_its_version),
        TEST(reads_without_a_lease_and_reads_of_removed_files_go_to_the_leader),
        TEST(a_map_never_goes_to_the_leader),
        TEST(other_machines_get_ordinary_reads),
        TEST(a_local_leader_is_preferred_and_gets_no_early_copy),
        TEST(any_local_error_sends_the_read_to_the_leader_at_once),
        TEST(a_late_local_success_counts_and_a_late_error_does_not),
        TEST(a_node_that_is_late_and_wins_gets_more_time_for_a_while),
        TEST(a_large_read_gets_more_time),
        TEST(a_node_that_serves_other_reads_gets_at_most_200_ms),
        TEST(a_node_that_keeps_losing_is_avoided_ever_longer),
        TEST(one_stall_and_rare_losses_pause_nothing),
        TEST(each_connection_says_anew_whether_it_is_local),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
