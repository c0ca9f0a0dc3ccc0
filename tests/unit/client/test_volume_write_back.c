/* The kernel's write-back of mappings is stored, or the mount loses its ownership (V10). */
#include "tests/unit/volume_rig.h"

#include "client/volume/write_back.h"
#include "kv/lock/protocol.h"
#include "kv/volume/batch.h"

#define PIECE ((uint64_t)VOLUME_IO_BYTES_MAX)

static struct world *w;
static uint64_t ino;

static struct volume_call write_of(uint64_t piece, uint8_t byte, uint32_t flags)
{
    static uint8_t bytes[PIECE];
    return (struct volume_call){VOLUME_WRITE, flags, ino, .offset = piece * PIECE,
                                .data = bytes_of(memset(bytes, byte, PIECE), PIECE)};
}

static enum rgkv_err write_back(uint64_t piece) { return world_call(w, write_of(piece, 'm', VOLUME_WRITE_BACK)).err; }
static enum rgkv_err sync_file(void) { return world_call(w, (struct volume_call){VOLUME_SYNC, .ino = ino}).err; }

static struct volume_result on_file(enum volume_op op)
{
    return world_call(w, (struct volume_call){op, .ino = w->root, .name = bytes_str("f"), .mode = S_IFREG});
}

static uint8_t stored_byte(uint64_t piece)
{
    struct kv_request q = {.op = KV_GET, .key = bytes_str("v/f"), .offset = piece * PIECE, .length = 1};
    assert_int_equal(rig_read(w->rig, q), RGKV_OK);
    return w->rig->out.data[0];
}

static void limit_to(const char *limit)
{
    world_set_limit(w, limit);
    world_pass(w, LEASE_RENEW_US);
}

/* No request gets a reply meanwhile. */
static void stall_for(uint64_t us)
{
    w->now_us += us;
    world_take_effects(w);
}

static void mount_anew(void)
{
    world_pass(w, SECOND);
    volume_free(w->volume);
    world_mount(w, LARGE_CACHE);
    assert_int_equal(on_file(VOLUME_LOOKUP).err, RGKV_OK);
}

static int setup(void **state)
{
    w = world_new();
    world_mount(w, LARGE_CACHE);
    ino = on_file(VOLUME_CREATE).file.ino;
    world_call(w, (struct volume_call){VOLUME_SETATTR, .ino = ino, .set = VOLUME_SET_SIZE, .size = 1 << 30});
    world_drain(w);
    return 0;
}

static int teardown(void **state)
{
    world_free(w);
    return 0;
}

static void write_back_beyond_the_overdraft_loses_the_volume_and_leaves_a_prefix(void **state)
{
    uint64_t n = 0;
    limit_to("100K");
    assert_int_equal(world_call(w, write_of(0, 'w', 0)).err, RGKV_QUOTA);
    while (!write_back(n) && !sync_file())
        assert_true(++n <= OVERDRAFT_BYTES / PIECE);
    assert_int_equal(n, OVERDRAFT_BYTES / PIECE);
    assert_int_equal(world_status(w).state, VOLUME_LOST);
    assert_non_null(strstr(world_status(w).why, "overdraft of 64 MiB"));
    assert_true(stored_byte(n - 1) == 'm' && !stored_byte(n));

    mount_anew(); /* The new mount gets no new overdraft. Its renewal overtakes the reply to the batch. */
    assert_true(!write_back(0) && !sync_file() && !write_back(n));
    stall_for(LEASE_RENEW_US);
    flight_execute(w, flight_of(w, KV_VOLUME_BATCH));
    w->renewals_fail = RGKV_DISOWNED;
    flight_deliver(w, flight_of(w, KV_VOLUME_RENEW));
    w->renewals_fail = RGKV_OK;
    assert_int_equal(sync_file(), RGKV_FENCED);
    assert_non_null(strstr(world_status(w).why, "overdraft"));

    mount_anew(); /* A higher limit pays the overdraft back, and a lowered one does not use it up. */
    limit_to("1G");
    for (unsigned i = 0; i < 4; i++)
        assert_int_equal(world_call(w, write_of(n++, 'w', VOLUME_DURABLE)).err, RGKV_OK);
    limit_to("1K");
    assert_true(!write_back(n) && !sync_file());
    assert_true(!on_file(VOLUME_UNLINK).err && !sync_file());
}

static void an_outage_delays_the_sync_and_not_the_write_back(void **state)
{
    struct outcome written, synced, read;
    stall_for(LEASE_TRUST_US);
    for (int byte = 'a'; byte <= 'z'; byte++) {
        world_begin(w, write_of(0, byte, VOLUME_WRITE_BACK | VOLUME_DURABLE), &written);
        assert_true(written.done && !written.result.err);
    }
    assert_true(world_status(w).queued > world_status(w).stored);
    world_begin(w, (struct volume_call){VOLUME_READ, .ino = ino, .length = 1}, &read);
    world_begin(w, (struct volume_call){VOLUME_SYNC, .ino = ino}, &synced);
    assert_false(read.done || synced.done);
    assert_int_equal(world_await(w, &read).data.data[0], 'z');
    assert_int_equal(world_await(w, &synced).err, RGKV_OK);
    assert_int_equal(stored_byte(0), 'z');
}

static void write_back_beyond_the_memory_waits_and_an_unmount_stores_it(void **state)
{
    struct outcome written;
    struct volume_result result;
    stall_for(LEASE_TRUST_US);
    for (uint64_t i = 0; i <= WRITE_BACK_BYTES_MAX / PIECE; i++) {
        bool fits = i < WRITE_BACK_BYTES_MAX / PIECE;
        world_begin(w, write_of(!fits, 'm', VOLUME_WRITE_BACK), &written);
        assert_int_equal(written.done, fits);
    }
    assert_int_equal(volume_cancel(w->volume, &written, &result), VOLUME_NOT_SAFE);
    volume_forget(w->volume, ino, 1);
    world_unmount(w);
    assert_true(stored_byte(0) == 'm' && stored_byte(1) == 'm');
}

static void write_back_does_not_wait_for_a_check_that_stalls(void **state)
{
    struct outcome checked, written;
    limit_to("1M");
    world_begin(w, write_of(0, 'w', 0), &checked);
    world_begin(w, write_of(0, 'm', VOLUME_WRITE_BACK), &written);
    assert_false(written.done);
    stall_for(WRITE_BACK_STALL_US);
    assert_true(written.done && !checked.done);
    assert_int_equal(sync_file(), RGKV_OK);
    assert_true(!checked.result.err && stored_byte(0) == 'm');
}

static void any_other_refusal_loses_and_releases_the_volume(void **state)
{
    assert_int_equal(write_back(VALUE_BYTES_MAX / PIECE), RGKV_FENCED);
    assert_int_equal(world_status(w).state, VOLUME_LOST);
    assert_int_equal(write_back(0), RGKV_FENCED);
    world_pass(w, SECOND);
    assert_int_equal(on(w->rig, KV_DELETE, "v/f"), RGKV_OK);
}

/* Returns the number of pieces that a copy writes before it must wait for the store. */
static unsigned pieces_until_a_write_waits(void)
{
    struct outcome written;
    unsigned n = 0;
    for (world_begin(w, write_of(n, 'c', 0), &written); written.done; world_begin(w, write_of(n, 'c', 0), &written))
        n++;
    assert_int_equal(world_await(w, &written).err, RGKV_OK);
    world_drain(w);
    return n;
}

static void a_copy_yields_after_a_sync_or_a_durable_write_of_another_file(void **state)
{
    const struct volume_call create = {VOLUME_CREATE, .ino = w->root, .name = bytes_str("log"), .mode = S_IFREG};
    struct volume_call line = {VOLUME_WRITE, .ino = world_call(w, create).file.ino, .data = bytes_str("line")};
    assert_true(pieces_until_a_write_waits() > 2);
    assert_int_equal(world_call(w, line).err, RGKV_OK);
    assert_int_equal(world_call(w, (struct volume_call){VOLUME_SYNC, .ino = line.ino}).err, RGKV_OK);
    assert_int_equal(pieces_until_a_write_waits(), 1);
    world_pass(w, SECOND);
    assert_true(pieces_until_a_write_waits() > 2);
    line.flags = VOLUME_DURABLE;
    assert_int_equal(world_call(w, line).err, RGKV_OK);
    assert_int_equal(pieces_until_a_write_waits(), 1);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(write_back_beyond_the_overdraft_loses_the_volume_and_leaves_a_prefix),
        TEST(an_outage_delays_the_sync_and_not_the_write_back),
        TEST(write_back_beyond_the_memory_waits_and_an_unmount_stores_it),
        TEST(write_back_does_not_wait_for_a_check_that_stalls),
        TEST(a_copy_yields_after_a_sync_or_a_durable_write_of_another_file),
        TEST(any_other_refusal_loses_and_releases_the_volume),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
