/* A table on disk finds the space of deleted rows, and gives it back. */
#include "tests/unit/unit.h"

#include "rows/rows.h"
#include "store/garbage.h"
#include "store/rocks/internal.h"
#include "tests/unit/store_dir.h"

#define TABLE_BYTES 40000000u

static struct table_rocks_shared *shared;
static struct table *t;
static unsigned file_bytes, n_files;

static void table_open(void) { assert_int_equal(table_rocks_open(in_store_dir("t"), shared, &t, NULL), RGKV_OK); }
static uint64_t on_disk(void) { return table_rocks_property(table_rocks_of(t), "rocksdb.live-sst-files-size"); }

static int setup(void **state)
{
    if (store_dir_make(state))
        return -1;
    shared = table_rocks_shared_new(512u << 20, 0);
    table_open();
    return 0;
}

static int teardown(void **state)
{
    table_free(t);
    table_rocks_shared_free(shared);
    return store_dir_remove(state);
}

/* A small file is its meta row. */
static struct rowkey key_of(unsigned file, unsigned chunk)
{
    char name[32];
    snprintf(name, sizeof(name), "d/photo-%06u.jpg", file);
    return file_bytes <= VALUE_INLINE_BYTES ? row_meta(1, bytes_str(name))
                                            : row_data(1, 3 * file + 1, chunk, 3 * file + 1);
}

static void change_file(int kind, unsigned file)
{
    static uint64_t value[VALUE_CHUNK_BYTES / 8];
    static struct rowkey keys[64];
    struct table_change changes[64];
    struct prng p;
    size_t n = 0;
    prng_init(&p, file);
    for (unsigned at = 0; at < file_bytes; at += VALUE_CHUNK_BYTES, n++) {
        keys[n] = key_of(file, (unsigned)n);
        changes[n] =
            (struct table_change){kind, rowkey_bytes(&keys[n]), bytes_of(value, MIN(file_bytes - at, sizeof(value)))};
    }
    for (size_t i = 0; kind == TABLE_PUT && i <= (changes[0].value.len - 1) / 8; i++)
        value[i] = prng_next(&p);
    assert_int_equal(table_write(t, changes, n), RGKV_OK);
}

static void fill(unsigned bytes)
{
    file_bytes = bytes;
    n_files = TABLE_BYTES / bytes;
    for (unsigned i = 0; i < n_files; i++)
        change_file(TABLE_PUT, i);
    assert_int_equal(table_rocks_trim(t, bytes_of("\0", 1), bytes_str("\xff")), RGKV_OK);
}

static void delete_files(unsigned first, unsigned end, unsigned step)
{
    for (unsigned i = first; i < end; i += step)
        change_file(TABLE_DELETE, i);
}

/* Returns the bytes that the table's files lost. */
static uint64_t trim(enum table_pressure pressure)
{
    uint64_t before = on_disk();
    for (unsigned looks = 0; looks < GARBAGE_SETTLED_LOOKS && t->ops->has_garbage(t);) {
        bool compacted;
        assert_int_equal(table_rocks_trim_garbage(t, pressure, 0, &compacted), RGKV_OK);
        looks += !compacted;
    }
    return before - MIN(before, on_disk());
}

static void a_tenth_returns(unsigned bytes)
{
    struct buf row = {0};
    fill(bytes);
    unsigned first = n_files / 2, end = first + n_files / 10;
    delete_files(first, end, 1);
    assert_in_range(trim(TABLE_HAS_ROOM), TABLE_BYTES * 0.07, TABLE_BYTES * 0.11);
    for (unsigned i = first - 1; i <= end; i++) {
        struct rowkey key = key_of(i, 0);
        assert_int_equal(table_get(t, NULL, rowkey_bytes(&key), &row),
                         i < first || i == end ? RGKV_OK : RGKV_NOT_FOUND);
    }
    buf_release(&row);
}

static void a_tenth_of_files_of_2_kb_returns(void **state) { a_tenth_returns(2000); }
static void a_tenth_of_files_of_10_kb_returns(void **state) { a_tenth_returns(10000); }
static void a_tenth_of_files_of_2_mb_returns(void **state) { a_tenth_returns(2000000); }

static void files_of_older_releases_are_measured_too(void **state)
{
    struct table_rocks *rocks = table_rocks_of(t);
    rocksdb_close(rocks->db);
    assert_int_equal(table_rocks_open_database(rocks, "block_based_table_factory={index_shortening=kShortenSeparators}",
                                               NULL),
                     RGKV_OK);
    a_tenth_returns(10000);
}

/* Each 4 MiB of noted garbage cost two syncs. The rows are as small as the references of an image. */
static void P140_the_row_lists_of_a_file_do_not_count_as_garbage_of_its_chunks(void **state)
{
    const unsigned chunks = 20000;
    for (unsigned i = 0; i < 2 * chunks; i++) {
        struct rowkey key = row_data(1, 1, i < chunks ? i : CHUNK_LISTS + i, 1);
        uint64_t value[8];
        for (size_t word = 0; word < ARRAY_LEN(value); word++)
            value[word] = hash64_seeded(rowkey_bytes(&key), word);
        const struct table_change put = {TABLE_PUT, rowkey_bytes(&key), bytes_of(value, sizeof(value))};
        assert_int_equal(table_write(t, &put, 1), RGKV_OK);
    }
    assert_int_equal(table_rocks_flush(t), RGKV_OK);
    for (unsigned i = 0; i < chunks; i += 40) {
        struct rowkey key = row_data(1, 1, i, 1);
        assert_int_equal(table_write(t, &(struct table_change){TABLE_DELETE, rowkey_bytes(&key)}, 1), RGKV_OK);
    }
    assert_false(t->ops->has_garbage(t));
}

static void a_scattered_tenth_stays_until_space_is_short(void **state)
{
    fill(10000);
    delete_files(0, n_files, 10);
    assert_int_equal(trim(TABLE_HAS_ROOM), 0);
    assert_true(trim(TABLE_SPACE_SHORT) > TABLE_BYTES * 0.07);
}

/* Overwrites in a large file leave so little in each range. */
static void thin_garbage_returns_on_a_full_disk(void **state)
{
    fill(10000);
    delete_files(0, n_files, 30);
    assert_true(trim(TABLE_SPACE_SHORT) < TABLE_BYTES * 0.3 / 30);
    assert_true(trim(TABLE_DISK_FULL) > TABLE_BYTES * 0.6 / 30);
}

static void a_scattered_third_returns(void **state)
{
    fill(10000);
    delete_files(0, n_files, 3);
    assert_true(trim(TABLE_HAS_ROOM) > TABLE_BYTES * 0.7 / 3);
}

static void garbage_waits_for_a_snapshot_that_sees_it(void **state)
{
    fill(2000000);
    struct table_snapshot *s = table_snapshot(t);
    delete_files(0, 5, 1);
    assert_int_equal(trim(TABLE_HAS_ROOM), 0);
    assert_true(t->ops->has_garbage(t));
    table_snapshot_free(t, s);
    assert_true(trim(TABLE_HAS_ROOM) > 9000000);
}

/* A copy of the directory is what a crash leaves. */
static void a_crash_after_the_deletion_does_not_keep_the_space(void **state)
{
    char command[512];
    fill(2000000);
    delete_files(0, 6, 1);
    assert_int_equal(table_rocks_flush(t), RGKV_OK);
    snprintf(command, sizeof(command), "cp -r %s %s", in_store_dir("t"), in_store_dir("crashed"));
    assert_int_equal(system(command), 0); /* NOLINT(bugprone-command-processor): the paths are the test's own. */
    table_free(t);
    assert_int_equal(table_rocks_open(in_store_dir("crashed"), shared, &t, NULL), RGKV_OK);
    assert_true(trim(TABLE_HAS_ROOM) > 11000000);
}

static void a_trim_that_was_ended_is_done_after_the_restart(void **state)
{
    fill(2000000);
    delete_files(0, 6, 1);
    table_rocks_trims_end(shared);
    assert_int_equal(trim(TABLE_HAS_ROOM), 0);
    table_free(t);
    table_rocks_shared_free(shared);
    shared = table_rocks_shared_new(512u << 20, 0);
    table_open();
    assert_true(trim(TABLE_HAS_ROOM) > 11000000);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_tenth_of_files_of_2_kb_returns),
        TEST(a_tenth_of_files_of_10_kb_returns),
        TEST(a_tenth_of_files_of_2_mb_returns),
        TEST(files_of_older_releases_are_measured_too),
        TEST(P140_the_row_lists_of_a_file_do_not_count_as_garbage_of_its_chunks),
        TEST(a_scattered_tenth_stays_until_space_is_short),
        TEST(thin_garbage_returns_on_a_full_disk),
        TEST(a_scattered_third_returns),
        TEST(garbage_waits_for_a_snapshot_that_sees_it),
        TEST(a_crash_after_the_deletion_does_not_keep_the_space),
        TEST(a_trim_that_was_ended_is_done_after_the_restart),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
