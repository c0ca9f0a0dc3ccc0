/* The forecast of the space that the collector will free. A range's size is that of its saved rows. */
#include "tests/unit/kv_move_help.h"
#include "tests/unit/kv_snapshot_help.h"

#include "kv/gc_forecast.h"

#define CHUNKS 8u

static struct rig *rig;
static struct kv_attr file;

static uint64_t saved_bytes(struct table *unused, struct bytes from, struct bytes to)
{
    struct table_iter *i = table_iter(rig->table, NULL, from, to);
    uint64_t bytes = 0;
    while (rig->table->ops->iter_next(i))
        bytes += rig->table->ops->iter_value(i).len;
    rig->table->ops->iter_free(i);
    return bytes;
}

static struct table sizer = {&(const struct table_ops){.range_bytes = saved_bytes}};

static uint64_t chunks_after(uint64_t time_us)
{
    struct buf plan = {0}, misses = {0}, sizes = {0};
    forecast_sweep(rig->kv);
    for (; forecast_plan(rig->kv, &plan, &misses); plan.len = misses.len = sizes.len = 0) {
        kv_prefetch(rig->table, buf_bytes(&misses));
        forecast_measure(&sizer, buf_bytes(&plan), &sizes);
        forecast_learn(rig->kv, buf_bytes(&sizes));
    }
    buf_release(&plan);
    buf_release(&misses);
    buf_release(&sizes);
    return forecast_bytes(rig->kv, time_us, UINT64_MAX) / VALUE_CHUNK_BYTES;
}

static uint64_t chunks(void) { return chunks_after(0); }

static void make_file(const char *key)
{
    static uint8_t data[CHUNKS * VALUE_CHUNK_BYTES];
    struct kv_request q = ask(KV_PUT, key);
    q.data = bytes_of(memset(data, 'x', sizeof(data)), sizeof(data));
    assert_int_equal(rig_do(rig, q), RGKV_OK);
    file = rig->last.reply.attr;
    rig_save(rig);
}

static void remove_name(const char *key) { assert_int_equal(on(rig, KV_DELETE, key), RGKV_OK); }

static void clone_file(const char *key)
{
    struct kv_request q = ask(KV_PUT, key);
    q.flags = KV_CLONE;
    q.key2 = bytes_str("d/f");
    q.clone = (struct kv_clone){file.ino, file.version};
    assert_int_equal(rig_do(rig, q), RGKV_OK);
}

static void pin(uint64_t version)
{
    struct kv_request q = ask(KV_PIN, "d/f");
    q.flags = KV_IF_INO | KV_MUST_EXIST | KV_NAMELESS | (version ? KV_IF_VERSION : 0);
    q.ino = file.ino;
    q.version = version;
    assert_int_equal(rig_do(rig, q), RGKV_OK);
}

static int setup(void **state)
{
    rig = rig_new(1);
    rig->alone = true;
    assert_int_equal(on(rig, KV_MKDIR, "d"), RGKV_OK);
    make_file("d/f");
    return 0;
}

static int teardown(void **state)
{
    rig_free(rig);
    return 0;
}

static void a_removed_file_counts_until_the_table_has_its_deletion(void **state)
{
    assert_int_equal(chunks(), 0);
    remove_name("d/f");
    assert_true(forecast_measured_us(rig->kv) < kv_time_us(rig->kv));
    assert_int_equal(chunks(), CHUNKS);
    assert_int_equal(forecast_measured_us(rig->kv), kv_time_us(rig->kv));
    collect_all(rig);
    assert_true(forecast_awaits_save(rig->kv));
    assert_int_equal(chunks(), CHUNKS);
    rig_save(rig);
    assert_int_equal(chunks(), 0);
    assert_int_equal(forecast_handovers(rig->kv), 2);
}

static void only_the_deletions_after_a_stamp_count(void **state)
{
    make_file("d/g");
    remove_name("d/f");
    uint64_t stamp_us = rig->time_us++;
    remove_name("d/g");
    assert_int_equal(chunks(), 2 * CHUNKS);
    assert_int_equal(chunks_after(stamp_us), CHUNKS);
}

static void holes_count_nothing(void **state)
{
    assert_int_equal(truncate_to(rig, "d/f", 1ull << 30), RGKV_OK);
    rig_save(rig);
    remove_name("d/f");
    assert_int_equal(chunks(), CHUNKS);
}

static void a_file_that_is_truncated_and_removed_counts_once(void **state)
{
    assert_int_equal(truncate_to(rig, "d/f", 5 * (uint64_t)VALUE_CHUNK_BYTES), RGKV_OK);
    assert_int_equal(chunks(), CHUNKS - 5);
    remove_name("d/f");
    assert_int_equal(chunks(), CHUNKS);
}

static void a_file_counts_with_its_last_name(void **state)
{
    assert_int_equal(rename_to(rig, KV_HARD_LINK, "d/f", "d/g", 0), RGKV_OK);
    remove_name("d/f");
    assert_int_equal(chunks(), 0);
    remove_name("d/g");
    assert_int_equal(chunks(), CHUNKS);
}

static void shared_rows_count_once_with_their_last_clone(void **state)
{
    clone_file("d/g");
    clone_file("d/h");
    rig_save(rig);
    rig_reopen(rig); /* The count of the sharers is no longer in memory. */
    remove_name("d/f");
    assert_int_equal(chunks(), 0);
    remove_name("d/g");
    remove_name("d/h");
    assert_int_equal(chunks(), CHUNKS);
}

static void rows_of_a_snapshot_count_when_it_is_dropped(void **state)
{
    assert_int_equal(take(rig, 1), RGKV_OK);
    assert_int_equal(truncate_to(rig, "d/f", 5 * (uint64_t)VALUE_CHUNK_BYTES), RGKV_OK);
    remove_name("d/f");
    assert_int_equal(chunks(), 0);
    drop(rig, 1);
    clock_to(rig, rig->time_us + SECOND);
    assert_int_equal(chunks(), CHUNKS);
}

static void a_clone_that_a_snapshot_has_counts_nothing(void **state)
{
    clone_file("d/g");
    assert_int_equal(take(rig, 1), RGKV_OK);
    remove_name("d/f");
    remove_name("d/g");
    assert_int_equal(chunks(), 0);
}

static void a_removed_file_that_is_open_counts_nothing(void **state)
{
    remove_name("d/f");
    assert_int_equal(chunks(), CHUNKS);
    pin(0);
    assert_int_equal(chunks(), 0);
}

static void garbage_of_a_copied_shard_counts_only_if_it_is_collected(void **state)
{
    assert_int_equal(rig_apply(rig, &(struct kv_command){.kind = KV_COPY, .epoch = 2, .round = 1}), RGKV_OK);
    remove_name("d/f");
    assert_int_equal(chunks(), CHUNKS);
    kv_note_damage(rig->kv, true);
    assert_int_equal(chunks(), 0);
}

static void a_pinned_version_counts_nothing(void **state)
{
    assert_int_equal(put(rig, "d/f", "new"), RGKV_OK);
    assert_int_equal(chunks(), CHUNKS);
    pin(file.version);
    assert_int_equal(chunks(), 0);
    collect_all(rig);
    assert_int_equal(chunks(), 0);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_removed_file_counts_until_the_table_has_its_deletion),
        TEST(only_the_deletions_after_a_stamp_count),
        TEST(holes_count_nothing),
        TEST(a_file_that_is_truncated_and_removed_counts_once),
        TEST(a_file_counts_with_its_last_name),
        TEST(shared_rows_count_once_with_their_last_clone),
        TEST(rows_of_a_snapshot_count_when_it_is_dropped),
        TEST(a_clone_that_a_snapshot_has_counts_nothing),
        TEST(a_removed_file_that_is_open_counts_nothing),
        TEST(garbage_of_a_copied_shard_counts_only_if_it_is_collected),
        TEST(a_pinned_version_counts_nothing),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
