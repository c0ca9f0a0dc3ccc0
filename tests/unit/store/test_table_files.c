/* Large batches are ingested as SST files. They must act like other batches: in order, and atomically. */
#include "tests/unit/unit.h"

#include <dirent.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/prng.h"
#include "store/rocks/internal.h"
#include "store/table_mem.h"
#include "tests/unit/store_dir.h"

#define ROW_BYTES 65536u
#define LARGE_ROWS 140u /* 9 MiB */
#define ROWS_MAX (LARGE_ROWS + 20u)

static struct table_rocks_shared *shared;

static int group_setup(void **state)
{
    shared = table_rocks_shared_new(64u << 20, 10);
    return store_dir_make(state);
}

static int group_teardown(void **state)
{
    table_rocks_shared_free(shared);
    return store_dir_remove(state);
}

static struct table *table_at(const char *path)
{
    struct table *t = NULL;
    assert_int_equal(table_rocks_open(path, shared, &t, NULL), RGKV_OK);
    return t;
}

/* The rows of a large value, small rows on both sides of it, and a row with the number of the batch. */
struct batch {
    struct table_change changes[ROWS_MAX];
    char keys[ROWS_MAX][16];
    uint8_t number;
    size_t n;
};

static uint8_t bytes_all[256][ROW_BYTES];

static void batch_add(struct batch *b, int kind, struct bytes value)
{
    b->changes[b->n] = (struct table_change){.kind = kind, .key = bytes_str(b->keys[b->n]), .value = value};
    b->n++;
}

static struct bytes value_of(uint8_t number, size_t len)
{
    memset(bytes_all[number], number, len);
    return bytes_of(bytes_all[number], len);
}

static void batch_make(struct batch *b, uint8_t number, unsigned value, unsigned n_large)
{
    *b = (struct batch){.number = number};
    for (unsigned i = 0; i < 3; i++) {
        snprintf(b->keys[b->n], sizeof(b->keys[0]), "a%u", i);
        batch_add(b, (number + i) % 3 ? TABLE_PUT : TABLE_DELETE, value_of(number, 8));
    }
    for (unsigned i = 0; i < n_large; i++) {
        snprintf(b->keys[b->n], sizeof(b->keys[0]), "d%03u-%04u", value, i);
        batch_add(b, TABLE_PUT, value_of(number, i % 50 == 49 ? 100 : ROW_BYTES));
    }
    snprintf(b->keys[b->n], sizeof(b->keys[0]), "m%u", value);
    batch_add(b, TABLE_PUT, value_of(number, 8));
    memcpy(b->keys[b->n], TABLE_APPLIED_KEY, sizeof(TABLE_APPLIED_KEY));
    batch_add(b, TABLE_PUT, value_of(number, 8));
}

static enum rgkv_err write_to(struct table *t, const struct batch *b) { return table_write(t, b->changes, b->n); }

static unsigned files_below_the_first_level(struct table *t)
{
    const rocksdb_livefiles_t *files = rocksdb_livefiles(table_rocks_of(t)->db);
    unsigned n = 0;
    for (int i = 0; i < rocksdb_livefiles_count(files); i++)
        n += rocksdb_livefiles_level(files, i) > 1;
    rocksdb_livefiles_destroy(files);
    return n;
}

static void assert_same(struct table *a, const struct table_snapshot *sa, struct table *b,
                        const struct table_snapshot *sb)
{
    struct table_iter *i = table_iter(a, sa, BYTES_EMPTY, BYTES_EMPTY),
                      *j = table_iter(b, sb, BYTES_EMPTY, BYTES_EMPTY);
    while (a->ops->iter_next(i)) {
        assert_true(b->ops->iter_next(j));
        assert_true(bytes_eq(a->ops->iter_key(i), b->ops->iter_key(j)));
        assert_true(bytes_eq(a->ops->iter_value(i), b->ops->iter_value(j)));
    }
    assert_false(b->ops->iter_next(j));
    assert_int_equal(b->ops->iter_error(j), RGKV_OK);
    a->ops->iter_free(i);
    b->ops->iter_free(j);
}

static void large_and_small_batches_agree_with_the_table_in_memory(void **state)
{
    struct table *mem = table_mem_new(), *rocks = table_at(in_store_dir("agree"));
    struct table_snapshot *m = NULL, *r = NULL;
    static struct batch b;
    for (uint8_t i = 1; i <= 12; i++) {
        batch_make(&b, i, i < 9 ? i : i - 8u, i % 3 ? LARGE_ROWS : 2); /* the last ones write over the first ones */
        assert_int_equal(write_to(mem, &b), RGKV_OK);
        assert_int_equal(write_to(rocks, &b), RGKV_OK);
        assert_same(mem, NULL, rocks, NULL);
        if (i == 5) {
            m = table_snapshot(mem);
            r = table_snapshot(rocks);
        }
    }
    assert_same(mem, m, rocks, r);
    assert_true(files_below_the_first_level(rocks) > 0);
    table_snapshot_free(mem, m);
    table_snapshot_free(rocks, r);
    table_free(rocks);
    rocks = table_at(in_store_dir("agree"));
    assert_same(mem, NULL, rocks, NULL);
    table_free(rocks);
    table_free(mem);
}

static void a_snapshot_after_a_large_first_batch_loses_no_row_in_a_compaction(void **state)
{
    struct table *mem = table_mem_new(), *rocks = table_at(in_store_dir("first"));
    static struct batch b;
    batch_make(&b, 1, 1, LARGE_ROWS);
    assert_int_equal(write_to(mem, &b), RGKV_OK);
    assert_int_equal(write_to(rocks, &b), RGKV_OK);
    struct table_snapshot *s = table_snapshot(rocks);
    assert_int_equal(table_rocks_trim(rocks, bytes_str("a"), bytes_str("z")), RGKV_OK);
    table_snapshot_free(rocks, s);
    assert_same(mem, NULL, rocks, NULL);
    table_free(rocks);
    table_free(mem);
}

/* Runs in a process of its own (RocksDB's threads do not survive a fork), started by the next test. */
static int write_and_die(const char *path, unsigned batches)
{
    static struct batch b;
    struct table_rocks_shared *own = table_rocks_shared_new(64u << 20, 0);
    struct table *t = NULL;
    bool ok = !table_rocks_open(path, own, &t, NULL);
    for (uint8_t i = 1; ok && i <= batches; i++) {
        batch_make(&b, i, i, i % 2 ? 2 : LARGE_ROWS);
        ok = !write_to(t, &b);
    }
    _exit(ok ? 7 : 1);
}

static void killed_after(const char *path, unsigned batches)
{
    char number[8];
    int status = 0;
    snprintf(number, sizeof(number), "%u", batches);
    pid_t child = fork();
    if (child == 0) {
        execl("/proc/self/exe", "test_table_files", path, number, (char *)NULL);
        _exit(1);
    }
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_int_equal(WEXITSTATUS(status), 7);
}

static void a_killed_process_leaves_all_batches_up_to_one_of_them(void **state)
{
    static struct batch b;
    for (unsigned batches = 2; batches <= 5; batches++) {
        char name[16];
        struct buf applied = {0};
        snprintf(name, sizeof(name), "killed%u", batches);
        killed_after(in_store_dir(name), batches);
        struct table *mem = table_mem_new(), *rocks = table_at(in_store_dir(name));
        assert_int_equal(table_get(rocks, NULL, bytes_str(TABLE_APPLIED_KEY), &applied), RGKV_OK);
        assert_in_range(applied.data[0], batches / 2 * 2, batches); /* a large batch is durable at once */
        for (uint8_t i = 1; i <= applied.data[0]; i++) {
            batch_make(&b, i, i, i % 2 ? 2 : LARGE_ROWS);
            assert_int_equal(write_to(mem, &b), RGKV_OK);
        }
        assert_same(mem, NULL, rocks, NULL);
        buf_release(&applied);
        table_free(rocks);
        table_free(mem);
    }
}

/* As after a crash between the two steps in which RocksDB gives a file its new name. */
static void link_a_file_of_the_table(const char *path, const char *name)
{
    DIR *dir = opendir(path);
    const struct dirent *d;
    char from[512], to[512];
    snprintf(to, sizeof(to), "%s/%s", path, name);
    while ((d = readdir(dir)) && !strstr(d->d_name, ".sst"))
        ;
    assert_non_null(d);
    snprintf(from, sizeof(from), "%s/%s", path, d->d_name);
    assert_int_equal(link(from, to), 0);
    closedir(dir);
}

static void a_leftover_of_a_crash_is_not_overwritten(void **state)
{
    static struct batch b;
    struct table *mem = table_mem_new(), *rocks = table_at(in_store_dir("left"));
    for (uint8_t i = 1; i <= 3; i++) {
        batch_make(&b, i, i, LARGE_ROWS);
        assert_int_equal(write_to(mem, &b), RGKV_OK);
        assert_int_equal(write_to(rocks, &b), RGKV_OK);
        table_free(rocks);
        link_a_file_of_the_table(in_store_dir("left"), "batch-0");
        rocks = table_at(in_store_dir("left"));
        assert_int_equal(access(in_store_dir("left/batch-0"), F_OK), -1);
        assert_same(mem, NULL, rocks, NULL);
    }
    table_free(rocks);
    table_free(mem);
}

int main(int argc, char **argv)
{
    if (argc == 3)
        return write_and_die(argv[1], (unsigned)atoi(argv[2]));
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(large_and_small_batches_agree_with_the_table_in_memory),
        cmocka_unit_test(a_snapshot_after_a_large_first_batch_loses_no_row_in_a_compaction),
        cmocka_unit_test(a_killed_process_leaves_all_batches_up_to_one_of_them),
        cmocka_unit_test(a_leftover_of_a_crash_is_not_overwritten),
    };
    return cmocka_run_group_tests_name("table files", tests, group_setup, group_teardown);
}
