/* Fetched rows (P111) spare the table a second read, and never change what a read gives. */
#include "tests/unit/unit.h"

#include "base/prng.h"
#include "rows/scan.h"
#include "store/table_mem.h"

enum { ROWS = 24, JOBS = 4 };

static struct table *table;
static struct overlay overlay;
static struct buf misses, seen, expected;
static unsigned table_reads, first_uncached, first_damaged;

static struct rowkey key_of(uint64_t chunk) { return row_data(0, 1, chunk, 1); }

static enum rgkv_err before_read(const struct table *t, struct bytes key, bool may_wait)
{
    struct data_id id;
    table_reads++;
    assert_true(row_data_id(key, &id));
    if (may_wait)
        return id.chunk >= first_damaged ? RGKV_DAMAGED : RGKV_OK;
    return id.chunk >= first_uncached ? RGKV_PENDING : RGKV_OK;
}

static void put(uint64_t chunk, uint64_t value, size_t len)
{
    struct rowkey key = key_of(chunk);
    le_write(memset(overlay_put(&overlay, rowkey_bytes(&key), len), 0, len), value, sizeof(value));
}

static void fill(size_t row_bytes)
{
    for (unsigned i = 0; i < ROWS; i++)
        put(i, i, row_bytes);
    overlay_freeze(&overlay);
    overlay_written(&overlay, overlay_layer_write(&overlay.under, table));
}

static int setup(void **state)
{
    table = table_mem_new();
    table_mem_before_read(table, before_read);
    first_uncached = first_damaged = UINT32_MAX;
    overlay_init(&overlay, table);
    fill(sizeof(uint64_t));
    overlay.cold = &misses;
    overlay.uses_fetched = true;
    return 0;
}

static int teardown(void **state)
{
    overlay_release(&overlay);
    table_free(table);
    buf_release(&misses);
    buf_release(&seen);
    buf_release(&expected);
    return 0;
}

/* Scans [first, end) into `out`, and returns the number of rows. After one row it seeks to `jump`, unless that is 0. */
static unsigned scan_rows(uint64_t first, uint64_t end, uint64_t jump, struct buf *out)
{
    struct rowkey from = key_of(first), to = key_of(end), later = key_of(jump);
    struct scan s;
    unsigned rows = 0;
    buf_clear(out);
    scan_open(&s, &overlay, rowkey_bytes(&from), rowkey_bytes(&to));
    for (; scan_next(&s); rows++) {
        buf_put(out, s.key);
        buf_put(out, s.value);
        if (!rows && jump)
            scan_seek(&s, rowkey_bytes(&later), rowkey_bytes(&to));
    }
    scan_close(&s);
    return rows;
}

static void fetch_misses(void)
{
    struct buf result = {0};
    assert_true(overlay.missed);
    fetched_expect(&overlay.fetched, 1);
    kv_fetch(table, buf_bytes(&misses), &result);
    fetched_arrived(&overlay.fetched, 1, &result);
    buf_release(&result);
    buf_clear(&misses);
    overlay.missed = overlay.scanned = false;
    table_reads = 0;
}

static void a_fetched_row_is_not_looked_up_again(void **state)
{
    struct rowkey key = key_of(3);
    first_uncached = 0;
    assert_false(overlay_get(&overlay, rowkey_bytes(&key), &seen));
    fetch_misses();
    assert_true(overlay_get(&overlay, rowkey_bytes(&key), &seen));
    assert_true(le_read(seen.data, seen.len) == 3 && table_reads == 0);
}

static void a_scan_whose_first_rows_were_cached_needs_no_table_after_the_fetch(void **state)
{
    first_uncached = 2;
    assert_int_equal(scan_rows(0, ROWS, 0, &seen), 2);
    fetch_misses();
    assert_int_equal(scan_rows(0, ROWS, 0, &seen), ROWS);
    assert_false(table_reads || overlay.scanned || overlay.missed);
}

static void the_fetch_of_a_long_scan_begins_at_a_late_miss(void **state)
{
    struct fetched_cursor c;
    struct rowkey last = key_of(ROWS - 1);
    fill(VALUE_CHUNK_BYTES);
    first_uncached = ROWS - 1;
    scan_rows(0, ROWS, 0, &seen);
    fetch_misses();
    assert_true(fetched_seek(&overlay.fetched, rowkey_bytes(&last), false, &c));
    assert_false(fetched_seek(&overlay.fetched, rowkey_bytes(&last), true, &c));
}

static void a_damaged_range_is_not_taken_for_a_short_one(void **state)
{
    first_uncached = 0;
    first_damaged = 5;
    scan_rows(0, ROWS, 0, &seen);
    fetch_misses();
    scan_rows(0, ROWS, 0, &seen);
    assert_true(overlay.missed);
}

/* ---- random steps ---- */

struct job {
    enum { IDLE, STARTED, READ } state;
    uint64_t number;
    struct buf result;
};

static void job_advance(struct job *j, uint64_t step, const struct cold_range *range)
{
    if (j->state == IDLE) {
        j->number = step;
        fetched_expect(&overlay.fetched, step);
    } else if (j->state == STARTED) {
        buf_clear(&misses);
        cold_add(&misses, range);
        kv_fetch(table, buf_bytes(&misses), &j->result);
    } else {
        fetched_arrived(&overlay.fetched, j->number, &j->result);
        buf_release(&j->result);
    }
    j->state = (j->state + 1) % (READ + 1);
}

static void save_advance(unsigned step)
{
    if (step % 3 == 0)
        overlay_freeze(&overlay);
    else if (step % 3 == 1)
        assert_false(overlay_layer_write(&overlay.under, table));
    else
        overlay_written(&overlay, RGKV_OK);
}

/* True if the fetched rows have served the whole scan. */
static bool compare_reads(uint64_t first, uint64_t end, uint64_t jump)
{
    struct rowkey key = key_of(first);
    struct buf row = {0};
    for (unsigned uses = 0; uses < 2; uses++) {
        struct buf *out = uses ? &seen : &expected;
        overlay.uses_fetched = uses;
        overlay.scanned = false;
        scan_rows(first, end, jump, out);
        buf_put_u8(out, overlay_get(&overlay, rowkey_bytes(&key), &row));
        buf_put(out, buf_bytes(&row));
    }
    buf_release(&row);
    assert_true(bytes_eq(buf_bytes(&seen), buf_bytes(&expected)));
    return !overlay.scanned;
}

static void fetched_rows_change_no_read_among_writes_and_saves(void **state)
{
    struct job jobs[JOBS] = {0};
    struct prng p;
    unsigned save_steps = 0, served = 0;
    prng_init(&p, 1);
    overlay.cold = NULL;
    for (uint64_t step = 1; step < 20000; step++) {
        uint64_t first = prng_below(&p, ROWS), len = 1 + prng_below(&p, ROWS / 2), choice = prng_below(&p, 32);
        struct rowkey from = key_of(first), to = key_of(first + len);
        struct cold_range range = {rowkey_bytes(&from), choice % 4 ? rowkey_bytes(&to) : BYTES_EMPTY, 1 + step % 11};
        if (choice == 0)
            overlay_delete_range(&overlay, rowkey_bytes(&from), rowkey_bytes(&to));
        else if (choice == 1)
            overlay_delete(&overlay, rowkey_bytes(&from));
        else if (choice < 4)
            save_advance(save_steps++);
        else if (choice < 16)
            put(first, step, sizeof(step));
        else
            job_advance(&jobs[step % JOBS], step, &range);
        served += compare_reads(first, first + len, step % 3 ? 0 : first + len / 2);
    }
    assert_true(served > 1000);
    for (unsigned i = 0; i < JOBS; i++)
        buf_release(&jobs[i].result);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_fetched_row_is_not_looked_up_again),
        TEST(a_scan_whose_first_rows_were_cached_needs_no_table_after_the_fetch),
        TEST(the_fetch_of_a_long_scan_begins_at_a_late_miss),
        TEST(a_damaged_range_is_not_taken_for_a_short_one),
        TEST(fetched_rows_change_no_read_among_writes_and_saves),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
