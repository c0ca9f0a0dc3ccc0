/* A table whose disk was full loses nothing and works as before. This program replaces write() and fdatasync() for
 * RocksDB. */
#include "tests/unit/unit.h"

#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <pthread.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "store/rocks/table_rocks.h"
#include "tests/unit/store_dir.h"

#define EXPORT __attribute__((visibility("default")))
#define LARGE_ROWS 140u /* 9 MiB: the batch is ingested */
#define TRIES_MAX 100000000u

static struct table_rocks_shared *shared;
static _Atomic int file_error;      /* The errno of writes to .sst files. */
static _Atomic int manifest_error;  /* The errno of syncs of a MANIFEST ... */
static _Atomic int manifest_spared; /* ... after so many. */

static bool is_named(int fd, const char *part)
{
    char link[64], path[4096] = "";
    snprintf(link, sizeof(link), "/proc/self/fd/%d", fd);
    return readlink(link, path, sizeof(path) - 1) > 0 && strstr(path, part);
}

EXPORT ssize_t write(int fd, const void *buf, size_t n)
{
    int error = file_error;
    if (!error || !is_named(fd, ".sst"))
        return syscall(SYS_write, fd, buf, n);
    errno = error;
    return -1;
}

EXPORT int fdatasync(int fildes)
{
    int error = manifest_error;
    if (!error || !is_named(fildes, "MANIFEST") || manifest_spared-- > 0)
        return (int)syscall(SYS_fdatasync, fildes);
    errno = error;
    return -1;
}

static off_t reserved_bytes; /* By the last call. */

int posix_fallocate(int fd, off_t offset, off_t len)
{
    reserved_bytes = len;
    return 0;
}

static _Atomic uint64_t free_mib; /* Of a disk of 4 GiB. 0: the size is not known. */

int statvfs(const char *restrict file, struct statvfs *restrict buf)
{
    *buf = (struct statvfs){.f_frsize = 1 << 20, .f_blocks = free_mib ? 4096 : 0, .f_bavail = free_mib};
    return 0;
}

static int group_setup(void **state)
{
    shared = table_rocks_shared_new(64u << 20, 0);
    return store_dir_make(state);
}

static int group_teardown(void **state)
{
    table_rocks_shared_free(shared);
    return store_dir_remove(state);
}

static struct table *table_at(const char *name)
{
    struct table *t = NULL;
    assert_int_equal(table_rocks_open(in_store_dir(name), shared, &t, NULL), RGKV_OK);
    return t;
}

static void change(struct table *t, int kind, const char *key, const char *other)
{
    struct table_change c = {.kind = kind, .key = bytes_str(key), .value = bytes_str(other), .end = bytes_str(other)};
    assert_int_equal(table_write(t, &c, 1), RGKV_OK);
}

static enum rgkv_err write_large(struct table *t)
{
    static const uint8_t value[65536];
    static char keys[LARGE_ROWS][16];
    struct table_change changes[LARGE_ROWS];
    for (unsigned i = 0; i < LARGE_ROWS; i++) {
        snprintf(keys[i], sizeof(keys[i]), "large%03u", i);
        changes[i] = (struct table_change){.kind = TABLE_PUT,
                                           .key = bytes_str(keys[i]),
                                           .value = bytes_of(value, sizeof(value))};
    }
    return table_write(t, changes, LARGE_ROWS);
}

/* The small rows as "key=value ...", and the number of large ones. */
static void assert_rows(struct table *t, const char *expected, unsigned expected_large)
{
    char text[256] = "";
    unsigned large = 0;
    struct table_iter *i = table_iter(t, NULL, BYTES_EMPTY, BYTES_EMPTY);
    while (t->ops->iter_next(i)) {
        struct bytes key = t->ops->iter_key(i), value = t->ops->iter_value(i);
        size_t at = strlen(text);
        if (value.len > 100)
            large++;
        else
            snprintf(text + at, sizeof(text) - at, "%.*s=%.*s ", (int)key.len, (const char *)key.data, (int)value.len,
                     (const char *)value.data);
    }
    enum rgkv_err err = t->ops->iter_error(i);
    t->ops->iter_free(i);
    assert_int_equal(err, RGKV_OK);
    assert_string_equal(text, expected);
    assert_int_equal(large, expected_large);
}

static void flush_fails(struct table *t, int error)
{
    file_error = error;
    enum rgkv_err err = table_rocks_flush(t);
    file_error = 0;
    assert_int_equal(err, RGKV_NO_SPACE);
}

static void flush_at_last(struct table *t)
{
    enum rgkv_err err = RGKV_NO_SPACE;
    for (unsigned i = 0; err == RGKV_NO_SPACE && i < TRIES_MAX; i++)
        err = table_rocks_flush(t);
    assert_int_equal(err, RGKV_OK);
}

static void rows_of_the_write_buffers_outlive(int error, const char *name)
{
    struct table *t = table_at(name);
    change(t, TABLE_PUT, "a", "flushed");
    change(t, TABLE_PUT, "b1", "flushed");
    change(t, TABLE_PUT, "b2", "flushed");
    change(t, TABLE_PUT, "c", "flushed");
    assert_int_equal(table_rocks_flush(t), RGKV_OK);
    change(t, TABLE_DELETE, "a", "");
    change(t, TABLE_PUT, "b3", "gone");
    change(t, TABLE_DELETE_RANGE, "b", "c");
    change(t, TABLE_PUT, "b2", "first");
    change(t, TABLE_PUT, "b2", "second");
    change(t, TABLE_PUT, "d", "");
    for (unsigned i = 0; i < 2; i++) { /* The second flush fails in a database that was opened again. */
        flush_fails(t, error);
        assert_rows(t, "b2=second c=flushed d= ", 0);
    }
    flush_at_last(t);
    table_free(t);
    t = table_at(name);
    assert_rows(t, "b2=second c=flushed d= ", 0);
    table_free(t);
}

static void unflushed_rows_outlive_a_full_disk(void **state) { rows_of_the_write_buffers_outlive(ENOSPC, "disk"); }
static void unflushed_rows_outlive_a_full_quota(void **state) { rows_of_the_write_buffers_outlive(EDQUOT, "quota"); }

static void a_later_flush_does_not_succeed_without_writing(void **state)
{
    struct table *t = table_at("honest");
    change(t, TABLE_PUT, "a", "1");
    flush_fails(t, ENOSPC);
    flush_at_last(t);
    change(t, TABLE_PUT, "b", "2");
    flush_fails(t, ENOSPC);
    table_free(t);
}

static void a_large_batch_is_taken_after_a_full_disk(void **state)
{
    struct table *t = table_at("large");
    change(t, TABLE_PUT, "l1", "gone"); /* A deletion of nothing would not be written. */
    change(t, TABLE_DELETE_RANGE, "l", "m");
    flush_fails(t, ENOSPC);
    flush_at_last(t);
    change(t, TABLE_PUT, "l1", "gone");
    change(t, TABLE_DELETE_RANGE, "l", "m");
    assert_int_equal(write_large(t), RGKV_OK);
    change(t, TABLE_PUT, "a", "1");
    flush_fails(t, ENOSPC);
    flush_at_last(t);
    assert_rows(t, "a=1 ", LARGE_ROWS);
    table_free(t);
}

/* An ingestion first syncs a record that only reserves file numbers. */
static struct table *ingestion_fails(const char *name, int error, enum rgkv_err expected)
{
    struct table *t = table_at(name);
    change(t, TABLE_PUT, "a", "1");
    assert_int_equal(table_rocks_flush(t), RGKV_OK);
    manifest_spared = 1;
    manifest_error = error;
    enum rgkv_err err = write_large(t);
    if (expected == RGKV_IO) {
        table_free(t);
        t = NULL;
    }
    manifest_error = 0;
    assert_int_equal(err, expected);
    return t ? t : table_at(name);
}

static void a_failed_manifest_sync_of_an_ingestion_leaves_a_table_that_opens(void **state)
{
    struct table *t = ingestion_fails("manifest", EIO, RGKV_IO);
    assert_rows(t, "a=1 ", 0);
    assert_int_equal(write_large(t), RGKV_OK);
    table_free(t);
    t = table_at("manifest");
    assert_rows(t, "a=1 ", LARGE_ROWS);
    table_free(t);
}

static void an_ingestion_whose_manifest_met_a_quota_is_taken_later(void **state)
{
    struct table *t = ingestion_fails("manifest-quota", EDQUOT, RGKV_NO_SPACE);
    assert_int_equal(write_large(t), RGKV_OK);
    assert_rows(t, "a=1 ", LARGE_ROWS);
    table_free(t);
}

static void reads_go_on_while_no_database_could_be_opened(void **state)
{
    struct table *t = table_at("unopenable");
    change(t, TABLE_PUT, "a", "1");
    flush_fails(t, ENOSPC);
    manifest_spared = 0;
    manifest_error = ENOSPC;
    enum rgkv_err err = table_rocks_flush(t);
    manifest_error = 0;
    assert_int_equal(err, RGKV_NO_SPACE);
    assert_rows(t, "a=1 ", 0);
    flush_at_last(t);
    table_free(t);
}

static void an_older_snapshot_fails_and_keeps_its_current_row(void **state)
{
    struct table *t = table_at("snapshot");
    struct buf value = {0};
    change(t, TABLE_PUT, "a", "1");
    change(t, TABLE_PUT, "b", "2");
    struct table_snapshot *s = table_snapshot(t);
    struct table_iter *i = table_iter(t, s, BYTES_EMPTY, BYTES_EMPTY);
    assert_true(t->ops->iter_next(i));
    struct bytes first = t->ops->iter_value(i);
    flush_fails(t, ENOSPC);
    flush_at_last(t);
    assert_true(bytes_eq(first, bytes_str("1")));
    assert_false(t->ops->iter_next(i));
    assert_int_equal(t->ops->iter_error(i), RGKV_IO);
    assert_int_equal(table_get(t, s, bytes_str("a"), &value), RGKV_IO);
    t->ops->iter_free(i);
    table_snapshot_free(t, s);
    table_free(t);
}

struct reading {
    struct table *table;
    _Atomic bool stop;
    _Atomic unsigned misses;
};

static void *read_on(void *arg)
{
    struct reading *r = arg;
    struct buf value = {0};
    while (!r->stop) {
        struct table_iter *i = table_iter(r->table, NULL, BYTES_EMPTY, BYTES_EMPTY);
        buf_clear(&value);
        r->misses += !r->table->ops->iter_next(i) || table_get(r->table, NULL, bytes_str("a"), &value);
        r->table->ops->iter_free(i);
        sched_yield();
    }
    buf_release(&value);
    return NULL;
}

static void readers_on_other_threads_miss_no_row(void **state)
{
    struct reading r = {.table = table_at("readers")};
    pthread_t threads[2];
    change(r.table, TABLE_PUT, "a", "1");
    for (unsigned i = 0; i < ARRAY_LEN(threads); i++)
        assert_int_equal(pthread_create(&threads[i], NULL, read_on, &r), 0);
    flush_fails(r.table, ENOSPC);
    flush_at_last(r.table);
    r.stop = true;
    for (unsigned i = 0; i < ARRAY_LEN(threads); i++)
        pthread_join(threads[i], NULL);
    assert_int_equal(r.misses, 0);
    table_free(r.table);
}

/* A few files with long keys stand for the thousands of a large table. */
static void the_reserve_has_room_for_a_large_manifest(void **state)
{
    static char key[300000];
    struct table *t = table_at("manifest");
    glob_t found;
    struct stat manifest;
    for (int i = 0; i < 10; i++) {
        memset(key, 'a' + i, sizeof(key) - 1);
        change(t, TABLE_PUT, key, "");
        flush_at_last(t);
    }
    change(t, TABLE_PUT, "z", "");
    flush_fails(t, ENOSPC);
    flush_at_last(t);
    table_free(t);
    assert_int_equal(glob(in_store_dir("manifest/MANIFEST-*"), 0, NULL, &found), 0);
    assert_int_equal(stat(found.gl_pathv[0], &manifest), 0);
    globfree(&found);
    assert_in_range(manifest.st_size, 10 * sizeof(key), reserved_bytes);
}

/* RocksDB writes its present options into a new file with each change. */
static uint64_t largest_compaction_mib(const char *pattern)
{
    const char name[] = "  max_compaction_bytes=";
    char line[4096];
    uint64_t bytes = 0;
    glob_t found;
    assert_int_equal(glob(in_store_dir(pattern), 0, NULL, &found), 0);
    FILE *f = fopen(found.gl_pathv[found.gl_pathc - 1], "r");
    assert_non_null(f);
    while (fgets(line, sizeof(line), f))
        if (text_starts(line, name))
            bytes = strtoull(line + strlen(name), NULL, 10);
    assert_int_equal(fclose(f), 0);
    globfree(&found);
    return bytes >> 20;
}

/* No write need follow, and a trim would then make files whose compaction never fits. */
static void compactions_fit_the_free_space_after_each_opening(void **state)
{
    free_mib = 100;
    struct table *t = table_at("levels");
    assert_in_range(largest_compaction_mib("levels/OPTIONS-*"), 1, free_mib / 2);
    change(t, TABLE_PUT, "a", "");
    flush_fails(t, ENOSPC);
    flush_at_last(t);
    assert_in_range(largest_compaction_mib("levels/OPTIONS-*"), 1, free_mib / 2);
    table_free(t);
    free_mib = 0;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(unflushed_rows_outlive_a_full_disk),
        cmocka_unit_test(unflushed_rows_outlive_a_full_quota),
        cmocka_unit_test(a_later_flush_does_not_succeed_without_writing),
        cmocka_unit_test(a_large_batch_is_taken_after_a_full_disk),
        cmocka_unit_test(a_failed_manifest_sync_of_an_ingestion_leaves_a_table_that_opens),
        cmocka_unit_test(an_ingestion_whose_manifest_met_a_quota_is_taken_later),
        cmocka_unit_test(reads_go_on_while_no_database_could_be_opened),
        cmocka_unit_test(an_older_snapshot_fails_and_keeps_its_current_row),
        cmocka_unit_test(readers_on_other_threads_miss_no_row),
        cmocka_unit_test(the_reserve_has_room_for_a_large_manifest),
        cmocka_unit_test(compactions_fit_the_free_space_after_each_opening),
    };
    return cmocka_run_group_tests_name("table full", tests, group_setup, group_teardown);
}
