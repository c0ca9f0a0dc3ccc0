/* Which garbage is chosen. The table is a row of cells of 1 MiB, each with a key of two bytes. */
#include "tests/unit/unit.h"

#include "rows/rows.h"
#include "store/garbage.h"

#define MIB (1ull << 20)
#define CELLS_MAX 60000u
#define LOOK_US 3000000u
#define QUIET_LOOKS (GARBAGE_OVERWRITES_QUIET_US / LOOK_US)
#define DATA_KEY_BYTES 23u

static uint8_t cell_mib[CELLS_MAX];
static struct garbage g;
static unsigned whole_measures;
static uint64_t now_us;

/* A cell is also one data row in the shard of that number. */
static unsigned cell_of(struct bytes key)
{
    if (key.len > DATA_KEY_BYTES && key.data[2] == ROW_DATA)
        return (key.data[0] << 8 | key.data[1]) + 1;
    return key.len < 2 ? 0 : MIN(key.data[0] << 8 | key.data[1], (int)CELLS_MAX);
}

static uint64_t range_bytes(struct table *t, struct bytes from, struct bytes to)
{
    uint64_t mib = 0;
    whole_measures += cell_of(to) - cell_of(from) == CELLS_MAX;
    for (unsigned i = cell_of(from), end = cell_of(to); i < end; i++)
        mib += cell_mib[i];
    return mib * MIB;
}

static struct table table = {&(const struct table_ops){.range_bytes = range_bytes}};

static void notes_begin(void)
{
    g = (struct garbage){.table = &table, .file_bytes = 30 * MIB, .upper_bytes = 512 * MIB};
    prng_init(&g.prng, 0);
}

static void table_of(unsigned mib)
{
    memset(cell_mib, 0, sizeof(cell_mib));
    memset(cell_mib, 1, mib);
    notes_begin();
}

static int teardown(void **state)
{
    garbage_release(&g);
    return 0;
}

static void delete (unsigned first, unsigned n)
{
    uint16_t from = htobe16((uint16_t)first), to = htobe16((uint16_t)(first + n));
    garbage_add_batch(&g, &(struct table_change){TABLE_DELETE_RANGE, bytes_of(&from, 2), .end = bytes_of(&to, 2)}, 1);
}

static void delete_one_in(unsigned step, unsigned first, unsigned end)
{
    for (unsigned i = first; i < end; i += step)
        delete (i, 1);
}

/* Looks so many times, and takes all that is chosen. Returns the MiB of the ranges. */
static uint64_t compacted(unsigned looks, bool space_is_short)
{
    uint64_t bytes = 0;
    for (const struct garbage_note *note; looks--; now_us += LOOK_US)
        while ((note = garbage_choose(&g, space_is_short, now_us))) {
            garbage_take(&g, note, buf_bytes(&note->to));
            bytes += g.taken.bytes;
            garbage_taken_ends(&g, true);
        }
    return bytes / MIB;
}

static void a_tenth_that_lies_together_goes_at_any_size_and_in_any_order(void **state)
{
    for (unsigned mib = 20; mib <= 20000; mib *= 10) {
        table_of(mib);
        for (unsigned i = 0; i < mib / 10; i++)
            delete (mib / 3 + i * 7919 % (mib / 10), 1);
        assert_int_equal(compacted(GARBAGE_SETTLED_LOOKS, false), mib / 10);
        garbage_release(&g);
    }
    notes_begin();
}

static void scattered_garbage_goes_at_three_tenths(void **state)
{
    table_of(3000);
    for (unsigned i = 0; i < 3; i++)
        delete_one_in(10, 3 * i, 3000);
    compacted(GARBAGE_SETTLED_LOOKS, false);
    assert_in_range(garbage_bytes(&g), 0, 30 * MIB);
}

static void less_goes_only_when_space_is_short(void **state)
{
    table_of(3000);
    delete_one_in(10, 0, 3000);
    assert_in_range(g.n, 50, 200);
    assert_int_equal(compacted(10, false), 0);
    compacted(1, true);
    assert_in_range(garbage_bytes(&g), 0, 3 * MIB);
}

static void a_little_garbage_does_not_rewrite_the_upper_levels(void **state)
{
    table_of(3000);
    delete (100, 20);
    assert_int_equal(compacted(10, false), 0);
    delete (2000, 20);
    assert_int_equal(compacted(10, false), 40);
}

static void growing_garbage_waits_until_it_is_worth_more(void **state)
{
    table_of(3000);
    for (unsigned i = 0; i < 12; i++) {
        delete (10 * i, 10);
        assert_int_equal(compacted(1, false), 0);
    }
    delete (120, 10);
    assert_int_equal(compacted(1, false), 130);
}

static void a_trickle_beside_it_does_not_hold_garbage_back(void **state)
{
    uint64_t mib = 0;
    table_of(1000);
    delete (0, 100);
    for (unsigned i = 0; i < GARBAGE_SETTLED_LOOKS; i++) {
        delete (100 + i, 1);
        mib += compacted(1, false);
    }
    assert_int_equal(mib, 100 + GARBAGE_SETTLED_LOOKS);
}

static void a_range_that_still_loses_rows_waits(void **state)
{
    table_of(1000);
    for (unsigned i = 0; i < 6; i++) {
        delete_one_in(10, i, 1000);
        assert_int_equal(compacted(1, false), 0);
    }
    assert_in_range(compacted(GARBAGE_SETTLED_LOOKS, false), 950, 1000);
}

static void scattered_garbage_under_a_steady_load_waits_until_it_is_worth_more(void **state)
{
    table_of(3000);
    delete_one_in(3, 0, 200);
    for (unsigned i = 0; i < 10; i++) {
        delete (1000 + 100 * i, 1);
        assert_int_equal(compacted(1, false), 0);
    }
    assert_in_range(compacted(GARBAGE_SETTLED_LOOKS, false), 150, 200);
}

static void neighbours_are_one_piece_under_a_steady_load(void **state)
{
    const struct garbage_note *note = NULL;
    table_of(3000);
    delete_one_in(5, 0, 200);
    delete_one_in(3, 200, 800);
    delete_one_in(5, 800, 1000);
    for (unsigned i = 0; i < GARBAGE_SETTLED_LOOKS; i++) {
        delete (2000 + 100 * i, 1);
        note = garbage_choose(&g, false, now_us);
    }
    assert_non_null(note);
    assert_in_range(note->bytes / MIB, 950, 1000);
}

static void rows_that_go_during_a_compaction_stay_noted(void **state)
{
    table_of(1000);
    delete (0, 800);
    const struct garbage_note *note = garbage_choose(&g, false, now_us);
    garbage_take(&g, note, buf_bytes(&note->to));
    delete (0, 400);
    memset(cell_mib + 200, 0, 600);
    garbage_taken_ends(&g, true);
    assert_int_equal(compacted(1, false), 200);
}

static void a_batch_measures_the_whole_table_once(void **state)
{
    uint16_t keys[800];
    struct table_change changes[ARRAY_LEN(keys) / 2];
    table_of(3000);
    for (size_t i = 0; i < ARRAY_LEN(keys); i++)
        keys[i] = htobe16((uint16_t)i);
    for (size_t i = 0; i < ARRAY_LEN(changes); i++)
        changes[i] =
            (struct table_change){TABLE_DELETE_RANGE, bytes_of(keys + 2 * i, 2), .end = bytes_of(keys + 2 * i + 1, 2)};
    whole_measures = 0;
    garbage_add_batch(&g, changes, ARRAY_LEN(changes));
    assert_int_equal(whole_measures, 1);
}

static void garbage_that_other_compactions_took_is_forgotten(void **state)
{
    table_of(3000);
    delete_one_in(2, 0, 1000);
    for (unsigned i = 0; i < 1000; i += 2)
        cell_mib[i] = 0;
    assert_int_equal(compacted(10, true), 0);
    assert_int_equal(g.n, 0);
}

static void a_note_whose_range_has_grown_swallows_no_garbage(void **state)
{
    table_of(3000);
    memset(cell_mib + 1, 0, 1998);
    delete_one_in(1999, 0, 2000);
    assert_int_equal(g.n, 1);
    memset(cell_mib + 1, 1, 1998);
    delete (500, 300);
    assert_int_equal(compacted(1, false), 300);
}

static void a_piece_stays_noted_until_it_is_compacted(void **state)
{
    struct buf saved = {0};
    uint16_t end = htobe16(200);
    table_of(3000);
    delete (100, 500);
    garbage_take(&g, garbage_choose(&g, false, now_us), bytes_of(&end, 2));
    garbage_encode(&g, &saved);
    garbage_taken_ends(&g, false);
    assert_int_equal(compacted(1, false), 500);
    for (size_t len = 0; len <= saved.len; len++) {
        garbage_release(&g);
        notes_begin();
        garbage_decode(&g, bytes_first(buf_bytes(&saved), len));
        assert_int_equal(compacted(1, false), len == saved.len ? 500 : len >= saved.len / 2 ? 400 : 0);
    }
    buf_release(&saved);
}

static void garbage_returns_until_any_compaction_has_taken_it(void **state)
{
    table_of(1000);
    delete (100, 40);
    assert_int_equal(garbage_returning_bytes(&g), 40 * MIB);
    memset(cell_mib + 100, 0, 10);
    assert_int_equal(garbage_returning_bytes(&g), 30 * MIB);
    const struct garbage_note *note = garbage_choose(&g, true, now_us);
    garbage_take(&g, note, buf_bytes(&note->to));
    assert_in_range(garbage_returning_bytes(&g), 30 * MIB - 1, 30 * MIB);
    memset(cell_mib + 100, 0, 40);
    assert_int_equal(garbage_returning_bytes(&g), 0);
}

static void garbage_that_is_never_compacted_does_not_return(void **state)
{
    table_of(2000);
    g.file_bytes = 200 * MIB;
    delete_one_in(500, 0, 2000);
    assert_int_equal(garbage_bytes(&g), 4 * MIB);
    assert_int_equal(garbage_returning_bytes(&g), 0);
    assert_null(garbage_last_resort(&g));
}

static void returning_garbage_is_not_counted_again_with_its_file(void **state)
{
    uint16_t from = htobe16(100), to = htobe16(200);
    table_of(1000);
    delete (120, 30);
    delete (300, 30);
    assert_int_equal(garbage_uncounted_bytes(&g, bytes_of(&from, 2), bytes_of(&to, 2)), 70 * MIB);
}

/* ---- overwritten pages (P110) ---- */

/* Deletes the cells' rows as the collector does after an overwrite: each together with a queue row. */
static void overwrite(unsigned first, unsigned n)
{
    struct rowkey *keys = mem_alloc((size_t)n * 2 * sizeof(*keys));
    struct table_change *changes = mem_alloc((size_t)n * 2 * sizeof(*changes));
    const struct queue_item item = {.kind = QUEUE_CHUNK, .generation = 1, .revision = 2};
    for (unsigned i = 0; i < 2 * n; i++) {
        keys[i] = i % 2 ? row_queue(first + i / 2, &item) : row_data(first + i / 2, 1, 0, 1);
        changes[i] = (struct table_change){TABLE_DELETE, rowkey_bytes(&keys[i])};
    }
    garbage_add_batch(&g, changes, (size_t)n * 2);
    mem_free(changes);
    mem_free(keys);
}

static void overwritten_pages_wait_for_a_whole_quiet_time(void **state)
{
    table_of(3000);
    for (unsigned i = 0; i < 3; i++) {
        overwrite(100 * i, 100);
        assert_int_equal(compacted(QUIET_LOOKS, false), 0);
    }
    assert_in_range(compacted(1, false), 250, 300);
}

static void a_trickle_of_overwrites_does_not_prolong_the_wait(void **state)
{
    table_of(3000);
    overwrite(0, 450);
    assert_int_equal(compacted(QUIET_LOOKS, false), 0);
    while (!g.overwrites.new_bytes)
        overwrite(2000, 1);
    assert_in_range(compacted(1, false), 400, 451);
}

static void overwritten_pages_go_once_they_are_as_large_as_the_upper_levels(void **state)
{
    table_of(3000);
    overwrite(0, 400);
    assert_int_equal(compacted(10, false), 0);
    overwrite(400, 400);
    assert_in_range(compacted(GARBAGE_SETTLED_LOOKS, false), 700, 800);
}

static void overwritten_pages_go_at_once_when_space_is_short(void **state)
{
    table_of(3000);
    overwrite(0, 300);
    assert_int_equal(compacted(10, false), 0);
    assert_in_range(compacted(1, true), 200, 300);
}

static void a_deleted_file_goes_beside_overwrites_that_never_pause(void **state)
{
    uint64_t mib = 0;
    table_of(3000);
    delete (2000, 40);
    for (unsigned i = 0; i < GARBAGE_SETTLED_LOOKS; i++) {
        overwrite(100 * i, 100);
        mib += compacted(1, false);
    }
    assert_int_equal(mib, 40);
}

static void a_file_that_is_overwritten_and_deleted_does_not_wait(void **state)
{
    table_of(3000);
    overwrite(0, 100);
    overwrite(1000, 100);
    delete (0, 100);
    assert_int_equal(compacted(GARBAGE_SETTLED_LOOKS, false), 100);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_teardown(a_tenth_that_lies_together_goes_at_any_size_and_in_any_order, teardown),
        cmocka_unit_test_teardown(scattered_garbage_goes_at_three_tenths, teardown),
        cmocka_unit_test_teardown(less_goes_only_when_space_is_short, teardown),
        cmocka_unit_test_teardown(a_little_garbage_does_not_rewrite_the_upper_levels, teardown),
        cmocka_unit_test_teardown(growing_garbage_waits_until_it_is_worth_more, teardown),
        cmocka_unit_test_teardown(a_trickle_beside_it_does_not_hold_garbage_back, teardown),
        cmocka_unit_test_teardown(a_range_that_still_loses_rows_waits, teardown),
        cmocka_unit_test_teardown(scattered_garbage_under_a_steady_load_waits_until_it_is_worth_more, teardown),
        cmocka_unit_test_teardown(neighbours_are_one_piece_under_a_steady_load, teardown),
        cmocka_unit_test_teardown(rows_that_go_during_a_compaction_stay_noted, teardown),
        cmocka_unit_test_teardown(a_batch_measures_the_whole_table_once, teardown),
        cmocka_unit_test_teardown(garbage_that_other_compactions_took_is_forgotten, teardown),
        cmocka_unit_test_teardown(a_note_whose_range_has_grown_swallows_no_garbage, teardown),
        cmocka_unit_test_teardown(a_piece_stays_noted_until_it_is_compacted, teardown),
        cmocka_unit_test_teardown(garbage_returns_until_any_compaction_has_taken_it, teardown),
        cmocka_unit_test_teardown(garbage_that_is_never_compacted_does_not_return, teardown),
        cmocka_unit_test_teardown(returning_garbage_is_not_counted_again_with_its_file, teardown),
        cmocka_unit_test_teardown(overwritten_pages_wait_for_a_whole_quiet_time, teardown),
        cmocka_unit_test_teardown(a_trickle_of_overwrites_does_not_prolong_the_wait, teardown),
        cmocka_unit_test_teardown(overwritten_pages_go_once_they_are_as_large_as_the_upper_levels, teardown),
        cmocka_unit_test_teardown(overwritten_pages_go_at_once_when_space_is_short, teardown),
        cmocka_unit_test_teardown(a_deleted_file_goes_beside_overwrites_that_never_pause, teardown),
        cmocka_unit_test_teardown(a_file_that_is_overwritten_and_deleted_does_not_wait, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
