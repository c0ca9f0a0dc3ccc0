/* A scan over a damaged table file gives the right rows, or fails. store/rocks/shadow_iter.c names the cases in which
 * RocksDB 7.8 by itself goes on without the file. Writes go on beside the damage. */
#include "tests/unit/unit.h"

#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/prng.h"
#include "store/rocks/internal.h"
#include "tests/unit/store_dir.h"

#define FILES 4u
#define FILE_ROWS 200u
#define ROWS (FILES * FILE_ROWS)
#define VALUE_BYTES 400u
#define BLOCK_STRIDE 8000u /* Just less than a block, so that each block is hit. */
#define FOOTER_BYTES 8u    /* The magic number at the end of a file's footer. */
#define WAYS 4u            /* The number of scans in scan_in_each_way(). */
#define WRONG_ROWS RGKV_INVALID

static struct table_rocks_shared *shared;
static struct table *t;
static uint8_t versions[ROWS]; /* Of each row in the table; 0: it is deleted. */

/* ---- a disk that counts the reads of this thread, and fails one ---- */

static thread_local uint64_t reads, failing_read;

ssize_t pread64(int fd, void *buf, size_t nbytes, off64_t offset)
{
    if (++reads != failing_read)
        return syscall(SYS_pread64, fd, buf, nbytes, offset);
    errno = EIO;
    return -1;
}

#ifndef __USE_FILE_OFFSET64
ssize_t pread(int fd, void *buf, size_t nbytes, off_t offset) { return pread64(fd, buf, nbytes, offset); }
#endif

/* Syncs are skipped for speed: the tests open the table hundreds of times, and simulate no crash. */
int fsync(int fd) { return 0; }
int fdatasync(int fildes) { return 0; }

/* ---- the table ---- */

struct row {
    char key[8];
    uint8_t value[VALUE_BYTES];
};

static struct row row_of(unsigned number, uint8_t version)
{
    struct row r;
    struct prng p;
    snprintf(r.key, sizeof(r.key), "k%05u", number % 100000);
    prng_init(&p, (uint64_t)number * 256 + version);
    for (unsigned i = 0; i < VALUE_BYTES; i++)
        r.value[i] = (uint8_t)prng_below(&p, 256);
    return r;
}

static void table_close(void)
{
    table_free(t);
    table_rocks_shared_free(shared);
}

static enum rgkv_err table_open(void)
{
    t = NULL;
    shared = table_rocks_shared_new(64u << 20, 10);
    return table_rocks_open(in_store_dir("t"), shared, &t, NULL);
}

/* Empties the cache. */
static enum rgkv_err reopen(void)
{
    table_close();
    return table_open();
}

/* The file goes to the lowest level that it does not overlap, so the test decides the levels. */
static void ingest(unsigned from, unsigned to, uint8_t version)
{
    char *text = NULL;
    const char *path = in_store_dir("new.sst");
    rocksdb_envoptions_t *env = rocksdb_envoptions_create();
    rocksdb_ingestexternalfileoptions_t *how = rocksdb_ingestexternalfileoptions_create();
    rocksdb_sstfilewriter_t *file = rocksdb_sstfilewriter_create(env, table_rocks_of(t)->options);
    rocksdb_sstfilewriter_open(file, path, &text);
    for (unsigned i = from; i < to; i++) {
        struct row r = row_of(i, versions[i] = version);
        rocksdb_sstfilewriter_put(file, r.key, strlen(r.key), (const char *)r.value, VALUE_BYTES, &text);
    }
    rocksdb_sstfilewriter_finish(file, &text);
    rocksdb_ingest_external_file(table_rocks_of(t)->db, &path, 1, how, &text);
    assert_null(text);
    rocksdb_sstfilewriter_destroy(file);
    rocksdb_ingestexternalfileoptions_destroy(how);
    rocksdb_envoptions_destroy(env);
}

static void ingest_level(uint8_t version)
{
    for (unsigned i = 0; i < FILES; i++)
        ingest(i * FILE_ROWS, (i + 1) * FILE_ROWS, version);
}

static void delete_row(unsigned number)
{
    struct row r = row_of(number, versions[number] = 0);
    assert_int_equal(table_write(t, &(struct table_change){TABLE_DELETE, bytes_str(r.key)}, 1), RGKV_OK);
}

static void delete_range(unsigned from, unsigned to)
{
    struct row first = row_of(from, 0), end = row_of(to, 0);
    const struct table_change c = {TABLE_DELETE_RANGE, bytes_str(first.key), .end = bytes_str(end.key)};
    assert_int_equal(table_write(t, &c, 1), RGKV_OK);
    assert_int_equal(table_rocks_flush(t), RGKV_OK);
    memset(versions + from, 0, to - from);
}

static int setup(void **state)
{
    memset(versions, 0, sizeof(versions));
    return store_dir_make(state) || table_open() ? -1 : 0;
}

static int teardown(void **state)
{
    failing_read = 0;
    table_close();
    return store_dir_remove(state);
}

/* ---- damage ---- */

struct file {
    char path[128];
    uint64_t bytes;
};

/* Returns the number of files. The one with this index in the order of their creation goes to *ret_f. */
static unsigned file_find(unsigned index, struct file *ret_f)
{
    const rocksdb_livefiles_t *all = rocksdb_livefiles(table_rocks_of(t)->db);
    int n = rocksdb_livefiles_count(all);
    for (int i = 0; i < n; i++) {
        unsigned older = 0;
        for (int k = 0; k < n; k++)
            older += strcmp(rocksdb_livefiles_name(all, k), rocksdb_livefiles_name(all, i)) < 0;
        if (older != index)
            continue;
        snprintf(ret_f->path, sizeof(ret_f->path), "%s%s", in_store_dir("t"), rocksdb_livefiles_name(all, i));
        ret_f->bytes = rocksdb_livefiles_size(all, i);
    }
    rocksdb_livefiles_destroy(all);
    return (unsigned)n;
}

/* A second call undoes the damage. */
static void flip_bit(const struct file *f, uint64_t offset)
{
    uint8_t byte;
    int fd = open(f->path, O_RDWR);
    assert_int_equal(pread(fd, &byte, 1, (off_t)offset), 1);
    byte ^= 1;
    assert_int_equal(pwrite(fd, &byte, 1, (off_t)offset), 1);
    close(fd);
}

static void damage_first_block(unsigned index)
{
    struct file f;
    assert_true(index < file_find(index, &f));
    flip_bit(&f, 100);
    assert_int_equal(reopen(), RGKV_OK);
}

/* ---- scans ---- */

static unsigned next_live(unsigned from)
{
    while (from < ROWS && !versions[from])
        from++;
    return from;
}

static bool is_on_row(const struct table_iter *i, unsigned number)
{
    if (number == ROWS)
        return false;
    struct row r = row_of(number, versions[number]);
    return bytes_eq(t->ops->iter_key(i), bytes_str(r.key)) &&
           bytes_eq(t->ops->iter_value(i), bytes_of(r.value, VALUE_BYTES));
}

/* Returns WRONG_ROWS or the iterator's error, and frees the iterator. The rows before an error must be right, too. */
static enum rgkv_err scan(struct table_iter *i, unsigned from)
{
    unsigned at = next_live(from);
    bool right = true;
    while (right && t->ops->iter_next(i))
        if ((right = is_on_row(i, at)))
            at = next_live(at + 1);
    right = right && !t->ops->iter_next(i);
    enum rgkv_err err = t->ops->iter_error(i);
    t->ops->iter_free(i);
    return right && (err || at == ROWS) ? err : WRONG_ROWS;
}

static enum rgkv_err scan_snapshot(struct bytes from, struct bytes to)
{
    struct table_snapshot *s = table_snapshot(t);
    enum rgkv_err err = scan(table_iter(t, s, from, to), 0);
    table_snapshot_free(t, s);
    return err;
}

/* Scans like a digest or pull, a raft snapshot, a listing, and the event loop. Returns the number of failed scans. */
static unsigned scan_in_each_way(void)
{
    struct bytes from = bytes_str("k"), to = bytes_str("l");
    const enum rgkv_err results[] = {scan_snapshot(from, to), scan_snapshot(BYTES_EMPTY, BYTES_EMPTY),
                                     scan(table_iter(t, NULL, from, to), 0), scan(t->ops->iter_cached(t, from, to), 0)};
    unsigned failed = 0;
    for (size_t i = 0; i < ARRAY_LEN(results); i++) {
        assert_true(results[i] == RGKV_OK || results[i] == RGKV_DAMAGED);
        failed += results[i] != RGKV_OK;
    }
    return failed;
}

static void scan_with_each_block_damaged(void)
{
    struct file f;
    unsigned failed = 0;
    assert_int_equal(scan_in_each_way(), 0);
    for (unsigned index = 0; index < file_find(index, &f); index++)
        for (uint64_t offset = 100; offset < f.bytes; offset += BLOCK_STRIDE) {
            flip_bit(&f, offset);
            failed += reopen() ? 0 : scan_in_each_way();
            flip_bit(&f, offset);
            if (!t)
                assert_int_equal(reopen(), RGKV_OK);
        }
    assert_true(failed >= FILES * WAYS);
}

/* ---- tests ---- */

static void a_scan_fails_at_a_file_whose_first_block_is_damaged(void **state)
{
    ingest_level(1);
    assert_int_equal(scan_in_each_way(), 0);
    damage_first_block(2);
    assert_int_equal(scan_in_each_way(), WAYS);
}

static void a_damaged_file_does_not_uncover_older_rows(void **state)
{
    ingest_level(1);
    ingest_level(2);
    damage_first_block(FILES + 1);
    assert_int_equal(scan_in_each_way(), WAYS);
}

static void a_seek_behind_the_damage_forgets_the_error(void **state)
{
    ingest_level(1);
    damage_first_block(1);
    struct table_iter *i = table_iter(t, NULL, bytes_str("k"), bytes_str("l"));
    while (t->ops->iter_next(i))
        continue;
    enum rgkv_err err = t->ops->iter_error(i);
    struct row behind = row_of(2 * FILE_ROWS, 0);
    t->ops->iter_seek(i, bytes_str(behind.key));
    assert_int_equal(scan(i, 2 * FILE_ROWS), RGKV_OK);
    assert_int_equal(err, RGKV_DAMAGED);
}

/* Short and long deleted ranges, with few rows between them, and ending where files do. */
static void delete_ranges(void)
{
    delete_range(30, 50);
    delete_range(90, FILE_ROWS);
    delete_range(FILE_ROWS + 5, 2 * FILE_ROWS + 50);
    delete_range(2 * FILE_ROWS + 55, 3 * FILE_ROWS - 1);
    delete_range(3 * FILE_ROWS + 60, ROWS);
}

static void no_damaged_block_goes_unnoticed_beside_deleted_ranges(void **state)
{
    ingest_level(1);
    ingest(10, 3 * FILE_ROWS + 10, 2);
    delete_ranges();
    scan_with_each_block_damaged();
}

/* A snapshot keeps the deleted rows through the compaction, so that they share a file with their deletions. */
static void no_damaged_block_goes_unnoticed_among_deleted_rows_of_the_same_file(void **state)
{
    ingest_level(1);
    struct table_snapshot *s = table_snapshot(t);
    delete_ranges();
    assert_int_equal(table_rocks_trim(t, bytes_str("k"), bytes_str("l")), RGKV_OK);
    table_snapshot_free(t, s);
    scan_with_each_block_damaged();
}

/* RocksDB opens only 125 files at its start, and the others when a scan reaches them. */
static void a_scan_fails_at_a_file_that_cannot_be_opened(void **state)
{
    const unsigned files = 200, rows = ROWS / files, damaged = 180;
    struct file f;
    for (unsigned i = 0; i < files; i++)
        ingest(i * rows, (i + 1) * rows, 1);
    for (unsigned round = 0; round < 2; round++) {
        file_find(damaged, &f);
        flip_bit(&f, f.bytes - FOOTER_BYTES);
        assert_int_equal(reopen(), RGKV_OK);
        assert_int_equal(scan_in_each_way(), WAYS);
        flip_bit(&f, f.bytes - FOOTER_BYTES);
        delete_range(1, damaged * rows - 1); /* The second round jumps up to the last row before the file. */
    }
}

static void a_scan_fails_at_a_file_that_cannot_be_opened_between_two_deleted_ranges(void **state)
{
    const unsigned files = 200, rows = ROWS / files, damaged = 160;
    struct file f;
    for (unsigned i = 0; i < files; i++)
        ingest(i * rows, (i + 1) * rows, 1);
    file_find(damaged, &f);
    delete_range(1, damaged * rows - 1);
    delete_row(damaged * rows - 1);
    delete_range((damaged + 1) * rows, ROWS);
    assert_int_equal(scan_in_each_way(), 0);
    flip_bit(&f, f.bytes - FOOTER_BYTES);
    assert_int_equal(reopen(), RGKV_OK);
    assert_int_equal(scan_in_each_way(), WAYS);
}

static enum rgkv_err scan_newest(struct bytes from, struct bytes to) { return scan(table_iter(t, NULL, from, to), 0); }

static void scan_with_each_read_failing(enum rgkv_err (*scan_range)(struct bytes from, struct bytes to))
{
    unsigned failed = 0;
    for (uint64_t n = 1; failing_read <= reads; n++) {
        assert_int_equal(reopen(), RGKV_OK);
        failing_read = reads + n;
        enum rgkv_err err = scan_range(bytes_str("k"), bytes_str("l"));
        assert_true(err == RGKV_OK || err == RGKV_IO);
        failed += err != RGKV_OK;
    }
    assert_true(failed > FILES);
}

static void a_read_that_fails_only_once_takes_no_row_from_the_scan_of_a_snapshot(void **state)
{
    ingest_level(1);
    ingest(10, 3 * FILE_ROWS + 10, 2);
    delete_ranges();
    scan_with_each_read_failing(scan_snapshot);
}

/* The main iterator passes the deleted rows at the end of a file, and reads the next file before the shadow does. */
static void a_read_that_fails_only_once_takes_no_row_from_a_listing(void **state)
{
    ingest_level(1);
    for (unsigned end = FILE_ROWS; end < ROWS; end += FILE_ROWS) {
        delete_range(end - 10, end - 1);
        delete_row(end - 1);
    }
    assert_int_equal(table_rocks_flush(t), RGKV_OK);
    scan_with_each_read_failing(scan_newest);
}

/* The table leaves out the deletion of a range in which a scan finds no row. */
static void a_range_is_deleted_although_its_first_live_row_is_unreadable(void **state)
{
    struct file f;
    ingest_level(1);
    delete_row(FILE_ROWS - 1);
    file_find(1, &f);
    damage_first_block(1);
    delete_range(FILE_ROWS - 1, ROWS);
    flip_bit(&f, 100);
    assert_int_equal(reopen(), RGKV_OK);
    assert_int_equal(scan_in_each_way(), 0);
}

static void a_compaction_fails_at_a_damaged_first_block_and_drops_no_row(void **state)
{
    struct file f;
    ingest_level(1);
    delete_range(1, 2);
    ingest(2, ROWS, 2);
    file_find(2, &f);
    damage_first_block(2);
    assert_int_not_equal(table_rocks_trim(t, bytes_str("k"), bytes_str("l")), RGKV_OK);
    flip_bit(&f, 100);
    assert_int_equal(reopen(), RGKV_OK);
    assert_int_equal(scan_in_each_way(), 0);
}

static void a_scan_does_not_read_a_long_deleted_range(void **state)
{
    const uint64_t blocks = ROWS * VALUE_BYTES / BLOCK_STRIDE;
    ingest_level(1);
    delete_range(1, ROWS - 1);
    assert_int_equal(reopen(), RGKV_OK);
    uint64_t before = reads;
    assert_int_equal(scan(table_iter(t, NULL, bytes_str("k"), bytes_str("l")), 0), RGKV_OK);
    assert_in_range(reads - before, 1, blocks / 2);
}

static void a_scan_passes_a_damaged_block_near_the_start_of_a_deleted_range(void **state)
{
    struct file f;
    ingest_level(1);
    file_find(0, &f);
    flip_bit(&f, BLOCK_STRIDE * 3 / 2);
    assert_int_equal(reopen(), RGKV_OK);
    assert_int_equal(scan_in_each_way(), WAYS);
    delete_range(5, 55);
    assert_int_equal(scan_in_each_way(), 0);
}

/* ---- writes beside damage (P99) ---- */

/* The node repeats a write that is PENDING. */
static void write_patiently(const struct table_change *changes, size_t n)
{
    enum rgkv_err err;
    while ((err = table_write(t, changes, n)) == RGKV_PENDING)
        usleep(1000);
    assert_int_equal(err, RGKV_OK);
}

static void put_row(unsigned number, uint8_t version)
{
    struct row r = row_of(number, versions[number] = version);
    write_patiently(&(struct table_change){TABLE_PUT, bytes_str(r.key), bytes_of(r.value, VALUE_BYTES)}, 1);
}

static void expect_damage_report(void)
{
    struct buf why = {0};
    assert_int_equal(t->ops->take_read_error(t, &why), RGKV_DAMAGED);
    assert_non_null(strstr(buf_string(&why), ".sst"));
    buf_release(&why);
}

static void mend_and_expect_all_rows(const struct file *f)
{
    assert_int_equal(table_rocks_flush(t), RGKV_OK);
    flip_bit(f, 100);
    assert_int_equal(reopen(), RGKV_OK);
    assert_int_equal(scan_in_each_way(), 0);
}

static struct file damaged_file_on_level_0(void)
{
    struct file f;
    for (unsigned i = 0; i < ROWS; i++)
        put_row(i, 1);
    assert_int_equal(table_rocks_flush(t), RGKV_OK);
    file_find(0, &f);
    damage_first_block(0);
    return f;
}

static void writes_go_on_after_a_trim_has_met_damage(void **state)
{
    struct file f = damaged_file_on_level_0();
    put_row(0, 2);
    assert_int_equal(table_rocks_trim(t, bytes_str("k"), bytes_str("l")), RGKV_DAMAGED);
    expect_damage_report();
    put_row(1, 2);
    delete_range(300, 500);
    assert_int_equal(table_rocks_trim(t, bytes_str("k"), bytes_str("l")), RGKV_DAMAGED);
    mend_and_expect_all_rows(&f);
}

/* This many files on level 0 would stop the writes of a table that waits for their compaction. The row that is written
 * after each flush is only in memory when the compaction fails. */
static void writes_go_on_after_an_automatic_compaction_has_met_damage(void **state)
{
    struct file f = damaged_file_on_level_0();
    for (uint8_t i = 0; i < 3 * FIRST_FILES_WAITING; i++) {
        put_row(0, i + 2);
        put_row(ROWS - 1, i + 2);
        assert_int_equal(table_rocks_flush(t), RGKV_OK);
        put_row(i + 1u, 2);
    }
    expect_damage_report();
    mend_and_expect_all_rows(&f);
}

/* The keys of the batch lie between two rows of the damaged block, which the ingestion of its file has to read. */
static void a_large_batch_is_written_over_a_damaged_block(void **state)
{
    static uint8_t value[1u << 20];
    struct table_change changes[10];
    char keys[ARRAY_LEN(changes)][16];
    struct buf found = {0};
    damaged_file_on_level_0();
    for (unsigned i = 0; i < ARRAY_LEN(changes); i++) {
        snprintf(keys[i], sizeof(keys[i]), "k00001-%u", i);
        changes[i] = (struct table_change){TABLE_PUT, bytes_str(keys[i]), bytes_of(value, sizeof(value))};
    }
    write_patiently(changes, ARRAY_LEN(changes));
    expect_damage_report();
    assert_int_equal(table_get(t, NULL, changes[3].key, &found), RGKV_OK);
    assert_int_equal(found.len, sizeof(value));
    buf_release(&found);
}

/* RocksDB would open the older state without an error, and delete the newer file. */
static void P120_a_table_is_not_reopened_with_a_manifest_that_has_lost_a_flush(void **state)
{
    glob_t manifest;
    struct stat before;
    assert_int_equal(glob(in_store_dir("t/MANIFEST-*"), 0, NULL, &manifest), 0);
    const char *newest = manifest.gl_pathv[manifest.gl_pathc - 1]; /* An older one is deleted in the background. */
    for (unsigned i = 0; i < 2; i++) {
        assert_int_equal(stat(newest, &before), 0);
        put_row(i, 1);
        assert_int_equal(table_rocks_flush(t), RGKV_OK);
    }
    put_row(2, 1);
    assert_int_equal(truncate(newest, before.st_size), 0);
    table_rocks_note(table_rocks_of(t), RGKV_NO_SPACE);
    assert_int_equal(table_rocks_flush(t), RGKV_DAMAGED);
    assert_int_equal(unlink(in_store_dir("t/CURRENT")), 0);
    assert_int_equal(table_rocks_flush(t), RGKV_DAMAGED);
    globfree(&manifest);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_scan_fails_at_a_file_whose_first_block_is_damaged),
        TEST(a_damaged_file_does_not_uncover_older_rows),
        TEST(a_seek_behind_the_damage_forgets_the_error),
        TEST(no_damaged_block_goes_unnoticed_beside_deleted_ranges),
        TEST(no_damaged_block_goes_unnoticed_among_deleted_rows_of_the_same_file),
        TEST(a_scan_fails_at_a_file_that_cannot_be_opened),
        TEST(a_scan_fails_at_a_file_that_cannot_be_opened_between_two_deleted_ranges),
        TEST(a_read_that_fails_only_once_takes_no_row_from_the_scan_of_a_snapshot),
        TEST(a_read_that_fails_only_once_takes_no_row_from_a_listing),
        TEST(a_range_is_deleted_although_its_first_live_row_is_unreadable),
        TEST(a_compaction_fails_at_a_damaged_first_block_and_drops_no_row),
        TEST(a_scan_does_not_read_a_long_deleted_range),
        TEST(a_scan_passes_a_damaged_block_near_the_start_of_a_deleted_range),
        TEST(writes_go_on_after_a_trim_has_met_damage),
        TEST(writes_go_on_after_an_automatic_compaction_has_met_damage),
        TEST(P120_a_table_is_not_reopened_with_a_manifest_that_has_lost_a_flush),
        TEST(a_large_batch_is_written_over_a_damaged_block),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
