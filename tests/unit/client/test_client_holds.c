/* The notices with which a client ends its holds (P154), and the reads that must reach the leader. */
#include "tests/unit/client_fake.h"

#include "client/cache/caching.h"
#include "client/handover.h"
#include "client/holds.h"
#include "kv/hold.h"

#define REPEAT_US 100000u

static int setup(void **state)
{
    struct fake *f = *state = fake_connected();
    fake_know_shard(f, 0);
    return 0;
}

static int teardown(void **state)
{
    fake_free(*state);
    return 0;
}

static void request_succeeds(struct fake *f, struct kv_request q)
{
    q.key = bytes_str(fake_key(0, 0));
    const uint64_t id = fake_kv(f, &q, 0);
    assert_int_equal(fake_last(f)->m.kv_request.request.hold, q.hold);
    fake_reply(f, fake_last(f), RGKV_OK, NULL);
    assert_int_equal(fake_outcome(f, id)->err, RGKV_OK);
}

static uint64_t write_held(struct fake *f)
{
    const uint64_t hold = client_hold_begin(f->c);
    request_succeeds(f, (struct kv_request){.op = KV_PUT, .hold = hold});
    return hold;
}

static void end(struct fake *f, uint64_t hold)
{
    client_hold_end(f->c, hold, f->now);
    fake_drain(f);
}

static bool last_notice_ends(struct fake *f, uint64_t hold)
{
    const struct kv_request *q = &fake_last(f)->m.kv_request.request;
    assert_true(q->op == KV_HOLD_NOTICE && hold_notice_is_valid(q->data));
    return hold_notice_ends(q->data, hold);
}

/* Answers each notice at once, and returns their number. */
static unsigned notices_within(struct fake *f, uint64_t us)
{
    unsigned count = 0;
    for (uint64_t end_us = f->now + us; f->now < end_us;) {
        fake_forget(f);
        fake_to(f, f->now + REPEAT_US);
        count += fake_count(f, KV_HOLD_NOTICE);
        if (f->n_sent)
            fake_reply(f, fake_last(f), RGKV_OK, NULL);
    }
    return count;
}

static void an_end_is_sent_at_once_and_leaves_other_holds_open(void **state)
{
    struct fake *f = *state;
    const uint64_t older = write_held(f), hold = write_held(f), newer = write_held(f);
    end(f, hold);
    assert_true(last_notice_ends(f, hold));
    assert_false(last_notice_ends(f, older) || last_notice_ends(f, newer));
    assert_false(last_notice_ends(f, client_hold_begin(f->c)));
}

static void ends_are_coalesced_behind_the_notice_in_flight(void **state)
{
    struct fake *f = *state;
    const uint64_t holds[] = {write_held(f), write_held(f), write_held(f)};
    struct client_stats before, after;
    client_stats(f->c, &before);
    fake_forget(f);
    for (unsigned i = 0; i < ARRAY_LEN(holds); i++)
        end(f, holds[i]);
    assert_int_equal(f->n_sent, 1);
    fake_reply(f, fake_last(f), RGKV_OK, NULL);
    assert_int_equal(f->n_sent, 2);
    assert_true(last_notice_ends(f, holds[1]) && last_notice_ends(f, holds[2]));
    client_stats(f->c, &after);
    assert_true(!f->n_done && !after.inflight && after.submitted == before.submitted && after.done == before.done);
}

static void a_hold_that_was_never_sent_needs_no_notice(void **state)
{
    struct fake *f = *state;
    end(f, client_hold_begin(f->c));
    assert_int_equal(f->n_sent + notices_within(f, FAKE_SECOND), 0);
}

static void notices_are_repeated_until_the_holds_have_lapsed(void **state)
{
    struct fake *f = *state;
    end(f, write_held(f));
    fake_reply(f, fake_last(f), RGKV_OK, NULL);
    assert_int_equal(notices_within(f, HOLD_LAPSE_US), HOLD_LAPSE_US / REPEAT_US);
    assert_true(notices_within(f, FAKE_SECOND) > 0);
    assert_int_equal(notices_within(f, FAKE_SECOND), 0);
}

static void an_unanswered_notice_is_repeated_beyond_the_lapse(void **state)
{
    struct fake *f = *state;
    const uint64_t hold = write_held(f);
    end(f, hold);
    fake_to(f, f->now + 5 * HOLD_LAPSE_US);
    fake_forget(f);
    fake_to(f, f->now + 2 * HOLD_LAPSE_US);
    assert_true(fake_count(f, KV_HOLD_NOTICE) > 0);
}

static void the_end_of_a_long_hold_is_still_sent(void **state)
{
    struct fake *f = *state;
    const uint64_t hold = write_held(f);
    notices_within(f, 3 * HOLD_LAPSE_US);
    end(f, hold);
    assert_true(last_notice_ends(f, hold));
}

static void a_notice_never_ends_an_open_hold_that_does_not_fit(void **state)
{
    struct fake *f = *state;
    uint64_t open[HOLD_NOTICE_OPEN_MAX + 2];
    const uint64_t hold = write_held(f);
    for (unsigned i = 0; i < ARRAY_LEN(open); i++)
        open[i] = client_hold_begin(f->c);
    end(f, hold);
    assert_true(last_notice_ends(f, hold));
    for (unsigned i = 0; i < ARRAY_LEN(open); i++)
        assert_false(last_notice_ends(f, open[i]));
}

static void the_target_of_a_rename_gets_the_notice_too(void **state)
{
    struct fake *f = *state;
    const uint64_t hold = write_held(f);
    request_succeeds(f, (struct kv_request){.op = KV_RENAME, .key2 = bytes_str(fake_key(6, 0)), .hold = hold});
    fake_forget(f);
    end(f, hold);
    assert_int_equal(fake_count(f, KV_HOLD_NOTICE), 2);
    assert_true(f->sent[0].m.kv_request.gid == 101 && f->sent[1].m.kv_request.gid == 102);
}

static void a_successor_ends_its_predecessors_holds_and_uses_new_numbers(void **state)
{
    struct fake *f = *state;
    const uint64_t hold = write_held(f);
    struct archive_pass saved, loaded;
    struct archive a;
    archive_save(&saved, &a);
    client_archive(&a, f->c);
    archive_leave(&a);
    client_free(f->c);
    f->c = client_new(&(struct client_options){1, .now_us = f->now, .n_controllers = 1, .controllers = {"a:1"}});
    archive_load(&loaded, buf_bytes(&saved.out), &a);
    client_archive(&a, f->c);
    archive_leave(&a);
    assert_string_equal(loaded.failure, "");
    archive_pass_release(&saved);
    archive_pass_release(&loaded);
    const uint64_t next = client_hold_begin(f->c);
    fake_drain(f);
    fake_forget(f);
    fake_to(f, f->now + REPEAT_US);
    assert_true(next > hold && last_notice_ends(f, hold) && !last_notice_ends(f, next));
}

/* Returns true if the cache has looked for the answer, as it does for each read that it may answer. */
static bool asks_cache(struct fake *f, struct kv_request q)
{
    struct cache_stats before, after;
    client_cache_stats(f->c, &before);
    q.key = bytes_str(fake_key(0, 0));
    fake_kv(f, &q, 0);
    client_cache_stats(f->c, &after);
    return after.hits + after.misses > before.hits + before.misses;
}

static void held_reads_and_margins_bypass_the_cache(void **state)
{
    struct fake *f = *state;
    client_cache_set(f->c, &(struct cache_options){.bytes_max = 1 << 20}, f->now);
    assert_true(asks_cache(f, (struct kv_request){.op = KV_GET}));
    assert_false(asks_cache(f, (struct kv_request){.op = KV_GET, .hints.is_held = true}));
    assert_true(asks_cache(f, (struct kv_request){.op = KV_STAT}));
    assert_false(asks_cache(f, (struct kv_request){.op = KV_STAT, .asks_margin = true}));
}

static void a_held_read_is_not_local(void **state)
{
    struct fake *f = *state;
    struct kv_request q = {.op = KV_GET, .flags = KV_IF_INO | KV_MUST_EXIST | KV_IF_VERSION, .ino = 9, .version = 5};
    q.key = bytes_str(fake_key(0, 0));
    fake_kv(f, &q, 0);
    client_step(f->c, &(struct client_input){CLIENT_LINK_UP, f->now, fake_last(f)->addr, .local = true});
    fake_kv(f, &q, 0);
    assert_true(kv_is_local_read(&fake_last(f)->m.kv_request.request));
    q.hints.is_held = true;
    fake_kv(f, &q, 0);
    assert_false(kv_is_local_read(&fake_last(f)->m.kv_request.request));
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(an_end_is_sent_at_once_and_leaves_other_holds_open),
        TEST(ends_are_coalesced_behind_the_notice_in_flight),
        TEST(a_hold_that_was_never_sent_needs_no_notice),
        TEST(notices_are_repeated_until_the_holds_have_lapsed),
        TEST(an_unanswered_notice_is_repeated_beyond_the_lapse),
        TEST(the_end_of_a_long_hold_is_still_sent),
        TEST(a_notice_never_ends_an_open_hold_that_does_not_fit),
        TEST(the_target_of_a_rename_gets_the_notice_too),
        TEST(a_successor_ends_its_predecessors_holds_and_uses_new_numbers),
        TEST(held_reads_and_margins_bypass_the_cache),
        TEST(a_held_read_is_not_local),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
