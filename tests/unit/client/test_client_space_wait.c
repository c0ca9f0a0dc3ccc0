/* Changes that find the disks full while space is about to be freed: on a shared mount, and on a volume. */
#include "tests/unit/volume_rig.h"

#include "kv/space_refusal.h"
#include "kv/volume/batch.h"

#define WAIT_US_MAX (60 * SECOND)

/* ---- the client engine ---- */

static uint64_t submit_append_again(struct fake *f, bool waits_for_space, uint64_t deadline_us)
{
    struct kv_request q = {.op = KV_APPEND, .key = bytes_str(fake_key(0, 0)), .data = bytes_str("x"), .mode = 0644};
    struct client_request request = {CLIENT_KV, deadline_us, .kv = &q, .waits_for_space = waits_for_space};
    uint64_t id = client_submit(f->c, &request, f->now);
    fake_drain(f);
    return id;
}

static uint64_t submit_append(struct fake *f, bool waits_for_space, uint64_t deadline_us)
{
    fake_know_shard(f, 0);
    return submit_append_again(f, waits_for_space, deadline_us);
}

static void refuse_last_with(struct fake *f, struct kv_reply refusal)
{
    struct fake_sent sent = *fake_last(f);
    struct msg m = {.kind = MSG_KV_REPLY, .id = sent.m.id, .cluster = f->view.cluster, .kv_reply = refusal};
    fake_forget(f);
    fake_receive(f, sent.addr, &m);
}

static void refuse_last(struct fake *f, bool space_is_coming)
{
    refuse_last_with(f, (struct kv_reply){.err = RGKV_NO_SPACE, .more = space_is_coming});
}

static void await_copy(struct fake *f)
{
    while (!fake_count(f, KV_APPEND)) {
        fake_to(f, f->now + 10000);
        if (f->n_sent && fake_last(f)->m.kv_request.request.op == KV_TIME)
            fake_contact(f, f->now);
    }
}

/* Returns the time until the request has ended with NO_SPACE. */
static uint64_t refuse_until_done(struct fake *f, uint64_t id, bool space_is_coming)
{
    uint64_t start_us = f->now;
    for (refuse_last(f, space_is_coming); !fake_is_done(f, id); refuse_last(f, space_is_coming))
        await_copy(f);
    assert_int_equal(fake_outcome(f, id)->err, RGKV_NO_SPACE);
    uint64_t took_us = f->now - start_us;
    fake_free(f);
    return took_us;
}

static void a_request_waits_only_if_it_may_and_space_is_coming(void **state)
{
    struct fake *f = fake_connected();
    assert_int_equal(refuse_until_done(f, submit_append(f, true, 0), false), 0);
    f = fake_connected();
    assert_int_equal(refuse_until_done(f, submit_append(f, false, 0), true), 0);
    f = fake_connected();
    assert_in_range(refuse_until_done(f, submit_append(f, true, 0), true), SPACE_WAIT_US, WAIT_US_MAX);
}

static void each_request_waits_from_its_own_first_refusal(void **state)
{
    struct fake *f = fake_connected();
    fake_know_shard(f, 0);
    for (unsigned i = 0; i < 2; i++) {
        uint64_t id = submit_append_again(f, true, 0), start_us = f->now;
        for (refuse_last_with(f, space_refusal(SECOND)); !fake_is_done(f, id);
             refuse_last_with(f, space_refusal(SECOND)))
            await_copy(f);
        assert_int_equal(fake_outcome(f, id)->err, RGKV_NO_SPACE);
        assert_in_range(f->now - start_us, SECOND, SECOND + SECOND / 4);
    }
    fake_free(f);
}

static void the_wait_does_not_count_against_a_timeout(void **state)
{
    struct fake *f = fake_connected();
    uint64_t id = submit_append(f, true, f->now + 3 * SECOND);
    assert_in_range(refuse_until_done(f, id, true), SPACE_WAIT_US, WAIT_US_MAX);
}

static void a_waiting_request_does_not_hold_the_session_back(void **state)
{
    struct fake *f = fake_connected();
    uint64_t id = submit_append(f, true, 0), first_seq = fake_last(f)->m.kv_request.request.seq;
    refuse_last(f, true);
    await_copy(f);
    assert_true(fake_last(f)->m.kv_request.request.floor > first_seq);
    fake_reply(f, fake_last(f), RGKV_OK, NULL);
    assert_int_equal(fake_outcome(f, id)->err, RGKV_OK);
    fake_free(f);
}

/* ---- a volume ---- */

static struct world *w;
static struct outcome written;

static struct volume_call on_name(enum volume_op op, const char *name)
{
    return (struct volume_call){op, .ino = w->root, .name = bytes_str(name), .mode = S_IFREG};
}

/* Starts a write on full disks. The reply to the last creation promises no room, so the write must wait for the
 * leader's check of the space. */
static int begin_write(void **state)
{
    static const uint8_t data[VOLUME_IO_BYTES_MAX];
    w = world_new();
    world_mount(w, LARGE_CACHE);
    uint64_t ino = world_call(w, on_name(VOLUME_CREATE, "new")).file.ino;
    assert_int_equal(world_call(w, on_name(VOLUME_CREATE, "old")).err, RGKV_OK);
    world_drain(w);
    w->disks_are_full = w->space_is_coming = true;
    world_call(w, on_name(VOLUME_CREATE, "other"));
    world_drain(w);
    struct volume_call write = {VOLUME_WRITE, .ino = ino, .data = bytes_of(data, sizeof(data))};
    write.timeout_us = *state ? *(const uint64_t *)*state : 0;
    world_begin(w, write, &written);
    return 0;
}

static int end_world(void **state)
{
    world_free(w);
    return 0;
}

static void a_deletion_passes_a_waiting_write_which_then_succeeds(void **state)
{
    world_pass(w, SECOND);
    assert_int_equal(world_call(w, on_name(VOLUME_UNLINK, "old")).err, RGKV_OK);
    assert_false(volume_flush_deletions(w->volume, w->now_us));
    world_pass(w, 0);
    assert_true(volume_flush_deletions(w->volume, w->now_us));
    assert_int_equal(stat_of(w->rig, "v/old"), RGKV_NOT_FOUND);
    assert_false(written.done);
    w->disks_are_full = false;
    assert_int_equal(world_await(w, &written).err, RGKV_OK);
    world_drain(w);
    assert_int_equal(stat_of(w->rig, "v/new"), RGKV_OK);
    assert_int_equal(w->rig->reply.attr.size, VOLUME_IO_BYTES_MAX);
}

static void a_waiting_write_gets_no_space_within_a_minute(void **state)
{
    uint64_t start_us = w->now_us;
    assert_int_equal(world_await(w, &written).err, RGKV_NO_SPACE);
    assert_in_range(w->now_us - start_us, SPACE_WAIT_US, WAIT_US_MAX);
    assert_int_equal(world_status(w).state, VOLUME_OWNED);
}

static void a_write_outlasts_slow_compactions(void **state)
{
    world_pass(w, 40 * SECOND);
    w->disks_are_full = false;
    assert_int_equal(world_await(w, &written).err, RGKV_OK);
}

static uint64_t timeout_us = 30 * SECOND;

static void a_write_gets_no_space_before_its_timeout(void **state)
{
    uint64_t start_us = w->now_us;
    assert_int_equal(world_await(w, &written).err, RGKV_NO_SPACE);
    assert_in_range(w->now_us - start_us, timeout_us / 2, timeout_us - SECOND);
}

static void a_write_waits_for_as_long_as_the_refusal_says(void **state)
{
    uint64_t start_us = w->now_us;
    w->space_is_coming = false;
    w->space_wait_us = SECOND;
    assert_int_equal(world_await(w, &written).err, RGKV_NO_SPACE);
    assert_in_range(w->now_us - start_us, SECOND, SECOND + SECOND / 2);
}

static void a_write_does_not_wait_if_no_space_is_coming(void **state)
{
    uint64_t start_us = w->now_us;
    w->space_is_coming = false;
    assert_int_equal(world_await(w, &written).err, RGKV_NO_SPACE);
    assert_int_equal(w->now_us, start_us);
}

#define VOLUME_TEST(name) cmocka_unit_test_setup_teardown(name, begin_write, end_world)

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_request_waits_only_if_it_may_and_space_is_coming),
        cmocka_unit_test(each_request_waits_from_its_own_first_refusal),
        cmocka_unit_test(the_wait_does_not_count_against_a_timeout),
        cmocka_unit_test(a_waiting_request_does_not_hold_the_session_back),
        VOLUME_TEST(a_deletion_passes_a_waiting_write_which_then_succeeds),
        VOLUME_TEST(a_waiting_write_gets_no_space_within_a_minute),
        VOLUME_TEST(a_write_outlasts_slow_compactions),
        cmocka_unit_test_prestate_setup_teardown(a_write_gets_no_space_before_its_timeout, begin_write, end_world,
                                                 &timeout_us),
        VOLUME_TEST(a_write_waits_for_as_long_as_the_refusal_says),
        VOLUME_TEST(a_write_does_not_wait_if_no_space_is_coming),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
