/* What a table costs in memory, and in bytes that it reads and writes again. */
#include "tests/unit/unit.h"

#include <stdio.h>
#include <unistd.h>

#include "base/prng.h"
#include "rows/extent.h"
#include "store/rocks/internal.h"
#include "tests/unit/store_dir.h"

#define CACHE_BYTES (1u << 20)
#define ROW_BYTES 65536u
#define BATCH_ROWS 160u
#define BATCHES 8u
#define NAMES 400000u
#define NAMES_IN_BATCH 1000u

static struct table_rocks_shared *shared;

static int group_setup(void **state)
{
    shared = table_rocks_shared_new(2 * CACHE_BYTES, 0);
    return store_dir_make(state);
}

static int group_teardown(void **state)
{
    table_rocks_shared_free(shared);
    return store_dir_remove(state);
}

static struct table *table_named(const char *name)
{
    struct table *t = NULL;
    assert_int_equal(table_rocks_open(in_store_dir(name), shared, &t, NULL), RGKV_OK);
    return t;
}

struct batch {
    struct table_change changes[NAMES_IN_BATCH];
    char keys[NAMES_IN_BATCH][24];
    size_t n;
};
static struct batch batch;

static void add(char kind, unsigned value, unsigned chunk, unsigned revision, size_t len)
{
    static uint8_t noise[ROW_BYTES];
    static struct prng prng;
    if (!noise[0]) {
        prng_init(&prng, 1);
        for (size_t i = 0; i < sizeof(noise); i++)
            noise[i] = (uint8_t)prng_next(&prng) | !i;
    }
    char *key = batch.keys[batch.n];
    snprintf(key, sizeof(batch.keys[0]), "%c%u-%06u-%03u", kind, value % 10, chunk % 1000000, 999 - revision % 1000);
    batch.changes[batch.n++] = (struct table_change){TABLE_PUT, bytes_str(key), bytes_of(noise, len)};
}

static void add_range_deletion(const char *from, const char *to)
{
    batch.changes[batch.n++] = (struct table_change){TABLE_DELETE_RANGE, bytes_str(from), .end = bytes_str(to)};
}

static void write_batch(struct table *t)
{
    enum rgkv_err err;
    while ((err = table_write(t, batch.changes, batch.n)) == RGKV_PENDING)
        assert_int_equal(table_rocks_flush(t), RGKV_OK);
    assert_int_equal(err, RGKV_OK);
    batch.n = 0;
}

/* ---- large values ---- */

/* Compactions rewrite the first two levels again and again. The last two are far too large to be compacted. */
static void assert_data_is_on_the_last_levels(struct table *t)
{
    assert_int_equal(table_rocks_flush(t), RGKV_OK);
    const rocksdb_livefiles_t *files = rocksdb_livefiles(table_rocks_of(t)->db);
    uint64_t bytes = 0;
    for (int i = 0; i < rocksdb_livefiles_count(files); i++)
        bytes += rocksdb_livefiles_level(files, i) >= 5 ? rocksdb_livefiles_size(files, i) : 0;
    rocksdb_livefiles_destroy(files);
    assert_in_range(bytes / ROW_BYTES, BATCHES * (BATCH_ROWS - 1), BATCHES * (BATCH_ROWS + 1));
}

/* The values grow side by side. With `shared_chunks`, a batch begins in the chunk in which the last one ended. */
static void write_values(struct table *t, unsigned values, unsigned shared_chunks)
{
    unsigned rows = BATCH_ROWS / values;
    for (unsigned b = 0; b < BATCHES; b++) {
        for (unsigned i = 0; i < BATCH_ROWS; i++)
            add('d', i / rows, b * (rows - shared_chunks) + i % rows, b, ROW_BYTES);
        add('m', 0, 0, 0, 8);
        write_batch(t);
    }
}

static void a_value_in_a_new_shard_is_written_once(void **state)
{
    struct table *t = table_named("new");
    add_range_deletion("a", "z");
    write_values(t, 1, 0);
    assert_data_is_on_the_last_levels(t);
    assert_false(t->ops->has_garbage(t));
    table_free(t);
}

static void values_that_grow_side_by_side_are_written_once(void **state)
{
    struct table *t = table_named("side");
    write_values(t, 4, 0);
    assert_data_is_on_the_last_levels(t);
    table_free(t);
}

static void a_value_whose_pieces_end_inside_chunks_is_written_once(void **state)
{
    struct table *t = table_named("odd");
    write_values(t, 1, 1);
    assert_data_is_on_the_last_levels(t);
    table_free(t);
}

/* The search for a row in the range gives up after some deleted ones. */
static void a_range_deletion_takes_a_row_behind_many_deleted_ones(void **state)
{
    struct table *t = table_named("behind");
    struct buf key = {0};
    for (unsigned i = 0; i < NAMES_IN_BATCH; i++) {
        add('m', 0, i, 0, 8);
        batch.changes[i].kind = i + 1 < NAMES_IN_BATCH ? TABLE_DELETE : TABLE_PUT;
    }
    write_batch(t);
    add_range_deletion("a", "z");
    write_batch(t);
    assert_int_equal(table_get(t, NULL, bytes_str(batch.keys[NAMES_IN_BATCH - 1]), &key), RGKV_NOT_FOUND);
    table_free(t);
}

/* ---- indexes and filters ---- */

static uint64_t bytes_read(void)
{
    unsigned long long bytes = 0;
    FILE *io = fopen("/proc/thread-self/io", "r");
    assert_non_null(io);
    assert_int_equal(fscanf(io, "rchar: %llu", &bytes), 1);
    fclose(io);
    return bytes;
}

static void assert_cache_does_not_lie(struct table *t, struct bytes key)
{
    struct buf value = {0};
    enum rgkv_err err = t->ops->get_now(t, key, &value);
    assert_true(err == RGKV_PENDING || (!err && value.len == 8));
    buf_release(&value);
    struct table_iter *i = t->ops->iter_now(t, key, BYTES_EMPTY);
    if (t->ops->iter_next(i))
        assert_true(bytes_eq(t->ops->iter_key(i), key));
    else
        assert_int_equal(t->ops->iter_error(i), RGKV_PENDING);
    t->ops->iter_free(i);
}

/* The filter of these names alone is larger than a part of the cache. */
static void a_lookup_reads_little_of_indexes_that_exceed_the_cache(void **state)
{
    const unsigned lookups = 1000;
    struct table *t = table_named("names");
    struct table_rocks_memory memory;
    struct buf value = {0};
    for (unsigned i = 0; i < NAMES; i++) {
        add('m', 0, i * 7919ull % NAMES, 0, 8);
        if (batch.n == NAMES_IN_BATCH)
            write_batch(t);
    }
    assert_int_equal(table_rocks_trim(t, bytes_str("a"), bytes_str("z")), RGKV_OK);
    uint64_t before = bytes_read();
    for (unsigned i = 0; i < lookups; i++, batch.n = 0) {
        add('m', 0, i * 104729ull % NAMES, 0, 8);
        assert_cache_does_not_lie(t, batch.changes[0].key);
        assert_int_equal(table_get(t, NULL, batch.changes[0].key, &value), RGKV_OK);
    }
    assert_in_range((bytes_read() - before) / lookups, 1, 16u << 10);
    table_rocks_memory(shared, &memory);
    assert_in_range(memory.cache + memory.indexes, 1, CACHE_BYTES + CACHE_BYTES / 8);
    buf_release(&value);
    table_free(t);
}

/* Only a reference's length counts, so one row can stand for many. */
static void write_reference(struct table *t, uint32_t bytes)
{
    struct rowkey key = row_data(1, 1, 0, 1);
    struct buf reference = {0};
    extent_encode(&(struct extent){.len = bytes}, &reference);
    batch.changes[batch.n++] = (struct table_change){TABLE_PUT, rowkey_bytes(&key), buf_bytes(&reference)};
    write_batch(t);
    buf_release(&reference);
}

static unsigned halvings_of(struct table *t)
{
    assert_int_equal(table_rocks_flush(t), RGKV_OK);
    return table_rocks_of(t)->levels.halvings;
}

static void level_1_is_small_only_while_extents_are_nearly_all_that_is_written(void **state)
{
    struct table *t = table_named("references");
    unsigned usual = halvings_of(t);
    write_reference(t, 900u << 20);
    assert_int_equal(halvings_of(t), usual);
    write_reference(t, UINT32_MAX);
    assert_true(halvings_of(t) >= 4);
    add('m', 0, 0, 0, ROW_BYTES);
    for (unsigned i = 0; i < (256u << 20) / ROW_BYTES; i++)
        table_rocks_levels_count(table_rocks_of(t), batch.changes, 1);
    write_batch(t);
    assert_in_range(halvings_of(t), 0, usual + 1); /* The level grows only if twice its need is free. */
    table_free(t);
}

/* ---- tiny flushes ---- */

static uint64_t bytes_written(void)
{
    unsigned long long bytes = 0;
    FILE *io = fopen("/proc/self/io", "r");
    assert_non_null(io);
    assert_int_equal(fscanf(io, "rchar: %*u wchar: %llu", &bytes), 1);
    fclose(io);
    return bytes;
}

/* Each flush spans all keys. Returns the bytes that the flushes and their compactions have written. */
static uint64_t flush_often(struct table *t, unsigned flushes)
{
    const uint64_t before = bytes_written();
    while (flushes--) {
        add('a', 0, 0, 0, 8);
        add('m', 0, 0, 0, 8);
        write_batch(t);
        assert_int_equal(table_rocks_flush(t), RGKV_OK);
        while (table_rocks_property(table_rocks_of(t), "rocksdb.compaction-pending") ||
               table_rocks_property(table_rocks_of(t), "rocksdb.num-running-compactions"))
            usleep(1000);
    }
    return bytes_written() - before;
}

static unsigned long files_on_level_0(struct table *t)
{
    char *files = rocksdb_property_value(table_rocks_of(t)->db, "rocksdb.num-files-at-level0");
    unsigned long count = strtoul(files, NULL, 10);
    rocksdb_free(files);
    return count;
}

static void write_small_files(struct table *t, unsigned directory, unsigned files)
{
    for (unsigned i = 0; i < files; i++) {
        add('d', directory, i, 0, 16000);
        if (i % 100 == 99)
            write_batch(t);
    }
}

static void P140_tiny_flushes_do_not_rewrite_the_rows_that_nobody_changes(void **state)
{
    struct table *t = table_named("clips");
    const unsigned usual = halvings_of(t);
    write_small_files(t, 0, 4000);
    flush_often(t, usual ? 24 : 1); /* On a short disk the rows are rewritten once as they move down. */
    /* Until level 0 is compacted. RocksDB 9 merges tiny files within that level, which then never becomes empty. */
    for (unsigned long before = 0, files; (files = files_on_level_0(t)) > before; before = files)
        flush_often(t, 1);
    assert_in_range(flush_often(t, 36), 1, 36u << 20); /* A flush frees at least 1 MiB. */
    write_small_files(t, 1, 600);
    assert_in_range(halvings_of(t), 0, usual + 1);
    table_free(t);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_value_in_a_new_shard_is_written_once),
        cmocka_unit_test(values_that_grow_side_by_side_are_written_once),
        cmocka_unit_test(a_value_whose_pieces_end_inside_chunks_is_written_once),
        cmocka_unit_test(a_range_deletion_takes_a_row_behind_many_deleted_ones),
        cmocka_unit_test(level_1_is_small_only_while_extents_are_nearly_all_that_is_written),
        cmocka_unit_test(P140_tiny_flushes_do_not_rewrite_the_rows_that_nobody_changes),
        cmocka_unit_test(a_lookup_reads_little_of_indexes_that_exceed_the_cache),
    };
    return cmocka_run_group_tests_name("table costs", tests, group_setup, group_teardown);
}
