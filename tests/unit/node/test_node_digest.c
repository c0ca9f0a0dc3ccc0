/* The ranges of checks (P127). The table in memory stands for an unresolved table, so it may hold references. */
#include <stdio.h>

#include "kv/kv.h"
#include "node/verify/digest.h"
#include "rows/extent.h"
#include "store/table_mem.h"
#include "tests/unit/unit.h"

#define ROW_BYTES 1000u
#define CHUNKS 100u
#define BUDGET (UINT64_C(10) * ROW_BYTES)
#define REVISION 50u /* Of the shard, and of its one file. */
#define CHECKS_MAX 100u

static struct table *table;
static struct {
    unsigned extent_reads[CHUNKS], file_reads[CHUNKS], late_extent_reads, index_reads;
    unsigned checks, damaged_steps;
    uint64_t disk_bytes;
} seen;

static void put(struct table *t, struct rowkey key, struct buf *value)
{
    struct table_change c = {TABLE_PUT, rowkey_bytes(&key), buf_bytes(value)};
    assert_int_equal(table_write(t, &c, 1), RGKV_OK);
    buf_release(value);
}

static void put_chunk(struct table *t, struct data_id id, bool as_extent)
{
    static const uint8_t zeros[ROW_BYTES];
    struct buf value = {0};
    if (as_extent) {
        extent_encode(&(struct extent){.len = ROW_BYTES, .checksum = hash64(bytes_of(zeros, ROW_BYTES))}, &value);
    } else {
        buf_put_le32(&value, 0);
        buf_put(&value, bytes_of(zeros, ROW_BYTES));
    }
    put(t, row_data_of(0, &id), &value);
}

static struct table *table_with_file(bool as_extents)
{
    struct table *t = table_mem_new();
    struct buf shard = {0};
    buf_put_u8(&shard, KV_SERVING);
    for (unsigned i = 0; i < 16; i++)
        buf_put_le64(&shard, i == 4 ? REVISION : 0);
    assert_int_equal(kv_shard_row_revision(buf_bytes(&shard)), REVISION);
    put(t, row_shard(0), &shard);
    for (uint32_t chunk = 0; chunk < CHUNKS; chunk++)
        put_chunk(t, (struct data_id){REVISION, REVISION, chunk}, as_extents);
    return t;
}

static int setup(void **state)
{
    memset(&seen, 0, sizeof(seen));
    table = table_with_file(true);
    return 0;
}

static int teardown(void **state)
{
    table_free(table);
    return 0;
}

/* ---- checks ---- */

static bool covers(struct bytes from, struct bytes to, struct bytes key)
{
    return bytes_cmp(from, key) <= 0 && bytes_cmp(key, to) < 0;
}

static bool covers_row(struct bytes from, struct bytes to, struct rowkey key)
{
    return covers(from, to, rowkey_bytes(&key));
}

static enum rgkv_err scrub_files(struct digest *d, struct bytes from, struct bytes to, struct buf *why)
{
    for (uint32_t chunk = 0; chunk < CHUNKS; chunk++)
        seen.file_reads[chunk] += covers_row(from, to, row_data(0, REVISION, chunk, REVISION));
    seen.index_reads += covers(from, to, bytes_str(EXTENT_INDEX_KEYS "l"));
    return RGKV_OK;
}

static enum rgkv_err scrub_extents(struct digest *d, struct bytes from, struct bytes to, struct buf *why)
{
    for (uint32_t chunk = 0; chunk < CHUNKS; chunk++)
        seen.extent_reads[chunk] += covers_row(from, to, row_data(0, REVISION, chunk, REVISION));
    seen.late_extent_reads += covers_row(from, to, row_data(0, REVISION, CHUNKS + 1, REVISION + 1));
    return RGKV_OK;
}

static struct verify_reading check(struct table *t, const struct verify_cursor *from, uint64_t step_bytes)
{
    struct digest *d = digest_new(t);
    d->check = (struct verify_check){.id = 1, .count = 1, .budget = BUDGET, .audits_counters = true, .from = *from};
    d->step_bytes = step_bytes;
    while (d->stage != DIGEST_ENDED) {
        seen.damaged_steps += digest_step(d, &(struct digest_disk){scrub_files, scrub_extents}, NULL) == RGKV_DAMAGED;
        if (d->stage != DIGEST_ROWS)
            digest_release_extents(d);
    }
    struct verify_reading r = {.digests = {d->digests[0]}, .miscounted = d->miscounted, .range.end = d->end};
    assert_in_range(d->bytes, 0, BUDGET + BUDGET / 5);
    assert_in_range(++seen.checks, 1, CHECKS_MAX);
    seen.disk_bytes += d->disk_bytes;
    digest_free(d);
    return r;
}

/* Checks the whole shard. Returns true if its counters are wrong. */
static bool run(void (*between_checks)(void))
{
    struct verify_reading r = {0};
    while (!r.range.end.shards) {
        r = check(table, &r.range.end.cursor, BUDGET / 3);
        if (between_checks)
            between_checks();
    }
    return r.miscounted;
}

static void assert_all_was_read_once(void)
{
    for (uint32_t chunk = 0; chunk < CHUNKS; chunk++)
        assert_true(seen.extent_reads[chunk] == 1 && seen.file_reads[chunk] == 1);
    assert_int_equal(seen.index_reads, 1);
    assert_in_range(seen.disk_bytes, CHUNKS * ROW_BYTES, CHUNKS * ROW_BYTES * 11 / 10);
}

/* ---- the tests ---- */

static void the_checks_of_a_large_shard_read_each_row_once(void **state)
{
    assert_false(run(NULL));
    assert_int_equal(seen.checks, 10);
    assert_all_was_read_once();
}

static void members_agree_whatever_their_extents_and_steps(void **state)
{
    struct table *whole = table_with_file(false);
    for (struct verify_reading a = {0}, b = {0}; !a.range.end.shards;) {
        a = check(table, &a.range.end.cursor, 1);
        b = check(whole, &b.range.end.cursor, BUDGET);
        assert_int_equal(a.digests[0], b.digests[0]);
        assert_int_equal(verify_cursor_cmp(&a.range.end.cursor, &b.range.end.cursor), 0);
    }
    table_free(whole);
}

static void append_and_create(void)
{
    for (uint32_t i = 0; i < 30; i++)
        put_chunk(table, (struct data_id){REVISION, REVISION + 1, CHUNKS + (seen.checks - 1) * 30 + i}, true);
    for (uint32_t i = 0; i < 300; i++)
        put_chunk(table, (struct data_id){REVISION + seen.checks, REVISION + seen.checks, i}, true);
}

static void a_run_ends_beside_faster_writers(void **state)
{
    run(append_and_create);
    assert_all_was_read_once();
    assert_int_equal(seen.late_extent_reads, 0);
}

static bool is_in_bad_block(uint32_t chunk) { return (chunk >= 12 && chunk < 15) || chunk == 17 || chunk == 99; }

static enum rgkv_err fail_in_bad_blocks(const struct table *t, struct bytes key, bool may_wait)
{
    struct data_id id;
    return row_is_data(key) && row_data_id(key, &id) && is_in_bad_block(id.chunk) ? RGKV_DAMAGED : RGKV_OK;
}

static void a_damaged_block_hides_only_its_own_rows(void **state)
{
    table_mem_before_read(table, fail_in_bad_blocks);
    run(NULL);
    assert_int_equal(seen.damaged_steps, 3);
    for (uint32_t chunk = 0; chunk < CHUNKS; chunk++)
        assert_int_equal(seen.extent_reads[chunk], !is_in_bad_block(chunk));
}

static void put_counter(uint64_t files)
{
    struct buf value = {0};
    usage_counter_encode(&(struct usage_counter){.amount.files = files}, &value);
    put(table, row_usage(0, USAGE_COUNTER, 7), &value);
}

static void create_counted_file(void)
{
    const struct meta file = {.attr.type = KV_FILE};
    uint8_t row[256];
    char name[32];
    struct buf value = {0};
    snprintf(name, sizeof(name), "top/%u", seen.checks);
    meta_encode(&file, row);
    buf_put(&value, bytes_of(row, meta_size(&file)));
    put(table, row_meta(0, bytes_str(name)), &value);
    put_counter(seen.checks);
}

static void the_counters_of_a_large_shard_are_audited_at_one_moment(void **state)
{
    struct buf value = {0};
    struct usage_tag tag = usage_tag_idle(7);
    usage_tag_encode(&tag, &value);
    put(table, row_usage_tag(0, bytes_str("top")), &value);
    assert_false(run(create_counted_file));
    put_counter(1);
    assert_true(run(NULL));
}

int main(void)
{
#define DIGEST_TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)
    const struct CMUnitTest tests[] = {
        DIGEST_TEST(the_checks_of_a_large_shard_read_each_row_once),
        DIGEST_TEST(members_agree_whatever_their_extents_and_steps),
        DIGEST_TEST(a_run_ends_beside_faster_writers),
        DIGEST_TEST(a_damaged_block_hides_only_its_own_rows),
        DIGEST_TEST(the_counters_of_a_large_shard_are_audited_at_one_moment),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
