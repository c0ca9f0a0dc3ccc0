/* What cold reads of large rows cost with RocksDB, in bytes and in system calls. */
#include "tests/unit/unit.h"

#include <fcntl.h>
#include <stdio.h>

#include "base/prng.h"
#include "rows/scan.h"
#include "store/rocks/table_rocks.h"
#include "tests/unit/store_dir.h"

enum { CACHE_BYTES = 4 << 20, ROW_BYTES = 65536, ROWS = 4 * CACHE_BYTES / ROW_BYTES, RANGE_ROWS = 8 };

static struct table_rocks_shared *shared;
static struct table *table;
static struct overlay overlay;
static struct buf misses;
static thread_local unsigned readaheads;

/* Overrides the C library's function, to count RocksDB's calls. */
ssize_t readahead(int fd, off64_t offset, size_t count)
{
    readaheads++;
    return 0;
}

static uint64_t bytes_read(void)
{
    unsigned long long bytes = 0;
    FILE *io = fopen("/proc/thread-self/io", "r");
    assert_non_null(io);
    assert_int_equal(fscanf(io, "rchar: %llu", &bytes), 1);
    fclose(io);
    return bytes;
}

static void put(struct rowkey key, struct bytes value)
{
    assert_int_equal(table_write(table, &(struct table_change){TABLE_PUT, rowkey_bytes(&key), value}, 1), RGKV_OK);
}

static int setup(void **state)
{
    static uint8_t noise[ROW_BYTES];
    struct prng prng;
    prng_init(&prng, 1);
    for (size_t i = 0; i < sizeof(noise); i++)
        noise[i] = (uint8_t)prng_next(&prng);
    shared = table_rocks_shared_new(2 * CACHE_BYTES, 0);
    if (store_dir_make(state) || table_rocks_open(in_store_dir("t"), shared, &table, NULL))
        return -1;
    put(row_meta(0, bytes_str("hot")), bytes_str("small"));
    for (unsigned i = 0; i < ROWS; i++) {
        put(row_data(0, 1, i, 1), bytes_of(noise, sizeof(noise)));
        if (i % 16 == 15)
            assert_int_equal(table_rocks_flush(table), RGKV_OK);
    }
    assert_int_equal(table_rocks_trim(table, bytes_of("", 1), bytes_str("z")), RGKV_OK);
    overlay_init(&overlay, table);
    overlay.cold = &misses;
    return 0;
}

static int teardown(void **state)
{
    overlay_release(&overlay);
    buf_release(&misses);
    table_free(table);
    table_rocks_shared_free(shared);
    return store_dir_remove(state);
}

/* Returns how many rows of these chunks a scan gives, if it stops after `taken`. */
static unsigned scan_chunks(unsigned first, unsigned end, unsigned wanted, unsigned taken)
{
    struct rowkey from = row_data(0, 1, first, UINT64_MAX), to = row_data(0, 1, end, UINT64_MAX);
    struct scan s;
    unsigned rows = 0;
    overlay.missed = false;
    buf_clear(&misses);
    scan_open_for(&s, &overlay, rowkey_bytes(&from), rowkey_bytes(&to), wanted);
    while (rows < taken && scan_next(&s))
        rows++;
    scan_close(&s);
    return rows;
}

static void prefetch(void)
{
    assert_true(overlay.missed);
    kv_prefetch(table, buf_bytes(&misses));
}

static void only_the_prefetch_of_a_scan_reads_ahead(void **state)
{
    scan_chunks(0, RANGE_ROWS, COLD_ROWS_MAX, ROWS);
    readaheads = 0;
    prefetch();
    assert_int_not_equal(readaheads, 0);
    readaheads = 0;
    assert_int_equal(scan_chunks(0, RANGE_ROWS, COLD_ROWS_MAX, ROWS), RANGE_ROWS);
    assert_int_equal(readaheads, 0);
    overlay.scans_cached = true;
    assert_int_equal(scan_chunks(0, RANGE_ROWS, COLD_ROWS_MAX, ROWS), RANGE_ROWS);
    assert_int_equal(readaheads, 0);
}

static void a_scan_for_one_row_reads_no_neighbour(void **state)
{
    scan_chunks(5, 6, 1, 1);
    uint64_t before = bytes_read();
    prefetch();
    assert_int_equal(scan_chunks(5, 6, 1, 1), 1);
    assert_in_range(bytes_read() - before, ROW_BYTES, ROW_BYTES * 3 / 2);
}

static void a_scan_that_needs_more_than_its_one_row_gets_them_by_one_more_prefetch(void **state)
{
    for (unsigned i = 0; i < 2; i++) {
        scan_chunks(0, RANGE_ROWS, 1, ROWS);
        prefetch();
    }
    assert_int_equal(scan_chunks(0, RANGE_ROWS, 1, ROWS), RANGE_ROWS);
    assert_false(overlay.missed);
}

static void a_cold_scan_leaves_small_rows_in_memory(void **state)
{
    struct rowkey hot = row_meta(0, bytes_str("hot"));
    struct buf row = {0};
    overlay.cold = NULL;
    assert_true(overlay_get(&overlay, rowkey_bytes(&hot), &row));
    assert_int_equal(scan_chunks(0, ROWS, COLD_ROWS_MAX, ROWS), ROWS);
    overlay.cold = &misses;
    assert_int_equal(scan_chunks(0, 1, 1, 1), 0); /* The long scan has evicted this row's block. */
    assert_true(overlay_get(&overlay, rowkey_bytes(&hot), &row));
    buf_release(&row);
}

static void a_probe_lists_each_missed_row_once(void **state)
{
    struct buf row = {0};
    struct cold_range c;
    table_free(table); /* An opened table has nothing in its cache. */
    assert_int_equal(table_rocks_open(in_store_dir("t"), shared, &table, NULL), RGKV_OK);
    overlay.table = table;
    for (unsigned probe = 0; probe < 2; probe++) {
        overlay.cold_before = misses.len;
        for (unsigned lookup = 0; lookup < 3; lookup++) {
            struct rowkey hot = row_meta(0, bytes_str("hot"));
            overlay.missed = false;
            assert_false(overlay_get(&overlay, rowkey_bytes(&hot), &row));
            assert_true(overlay.missed);
        }
        struct reader added = reader_of(bytes_from(buf_bytes(&misses), overlay.cold_before));
        assert_true(cold_next(&added, &c));
        assert_false(cold_next(&added, &c));
    }
    buf_release(&row);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(only_the_prefetch_of_a_scan_reads_ahead),
        TEST(a_scan_for_one_row_reads_no_neighbour),
        TEST(a_scan_that_needs_more_than_its_one_row_gets_them_by_one_more_prefetch),
        TEST(a_cold_scan_leaves_small_rows_in_memory),
        TEST(a_probe_lists_each_missed_row_once),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
