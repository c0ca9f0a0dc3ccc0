/* What a table reads and writes in the background is in proportion to what that achieves. */
#include "tests/unit/unit.h"

#include <dlfcn.h>
#include <fcntl.h>
#include <stdio.h>
#include <time.h>
#include <unistd.h>

#include "rows/rows.h"
#include "store/garbage.h"
#include "store/rocks/internal.h"
#include "tests/unit/store_dir.h"

#define MIB (1u << 20)
#define BATCH_ROWS 128u
#define DAY_S 86400
#define LOOK_US 3000000u
#define QUIET_LOOKS (GARBAGE_OVERWRITES_QUIET_US / LOOK_US)

static struct table_rocks_shared *shared;
static struct table *t;
static struct prng prng;
static uint64_t now_us;
static _Atomic time_t days_ago;

/* Overrides the C library's time(), from which RocksDB takes the age of its files. */
time_t time(time_t *ret_now)
{
    struct timespec now;
    clock_gettime(CLOCK_REALTIME, &now);
    now.tv_sec -= days_ago * DAY_S;
    if (ret_now)
        *ret_now = now.tv_sec;
    return now.tv_sec;
}

static void table_open(void) { assert_int_equal(table_rocks_open(in_store_dir("t"), shared, &t, NULL), RGKV_OK); }
static uint64_t property(const char *name) { return table_rocks_property(table_rocks_of(t), name); }
static uint64_t on_disk(void) { return property("rocksdb.live-sst-files-size"); }

static int setup(void **state)
{
    if (store_dir_make(state))
        return -1;
    prng_init(&prng, 1);
    shared = table_rocks_shared_new(512 * MIB, 0);
    table_open();
    return 0;
}

static int teardown(void **state)
{
    table_free(t);
    table_rocks_shared_free(shared);
    return store_dir_remove(state);
}

struct io {
    unsigned long long read_bytes, written_bytes;
};

static struct io io_so_far(void)
{
    struct io io;
    FILE *file = fopen("/proc/self/io", "r");
    assert_non_null(file);
    assert_int_equal(fscanf(file, "rchar: %llu wchar: %llu", &io.read_bytes, &io.written_bytes), 2);
    fclose(file);
    return io;
}

static void write_all(const struct table_change *changes, size_t n)
{
    enum rgkv_err err;
    while ((err = table_write(t, changes, n)) == RGKV_PENDING)
        usleep(1000);
    assert_int_equal(err, RGKV_OK);
}

struct row {
    uint32_t chunk, revision, bytes;
};

static void change_rows(int kind, const struct row *rows, size_t n)
{
    static uint64_t noise[BATCH_ROWS * VALUE_CHUNK_BYTES / 8];
    static struct rowkey keys[BATCH_ROWS];
    struct table_change changes[BATCH_ROWS];
    for (size_t i = noise[0] ? ARRAY_LEN(noise) : 0; i < ARRAY_LEN(noise); i++)
        noise[i] = prng_next(&prng);
    for (size_t i = 0; i < n; i++) {
        size_t at = i % BATCH_ROWS;
        keys[at] = row_data(1, 1, rows[i].chunk, rows[i].revision);
        changes[at] = (struct table_change){kind, rowkey_bytes(&keys[at]),
                                            bytes_of(noise + at * VALUE_CHUNK_BYTES / 8, rows[i].bytes)};
        if (at + 1 == BATCH_ROWS || i + 1 == n)
            write_all(changes, at + 1);
    }
}

static void write_chunks(uint32_t first, uint32_t n)
{
    struct row *rows = mem_alloc(n * sizeof(*rows));
    for (uint32_t i = 0; i < n; i++)
        rows[i] = (struct row){first + i, 1, VALUE_CHUNK_BYTES};
    change_rows(TABLE_PUT, rows, n);
    mem_free(rows);
}

/* ---- overwritten pages ---- */

/* A file in which each page is overwritten once in each pass, and the rows that this hides, in their order. */
struct history {
    struct row *written, *hidden;
    size_t n_written, n_hidden;
};

static struct history history_of(uint32_t file_bytes, uint32_t page_bytes, unsigned passes)
{
    uint32_t pages = file_bytes / page_bytes, in_chunk = VALUE_CHUNK_BYTES / page_bytes;
    struct history h = {mem_alloc(passes * pages * sizeof(struct row)), mem_alloc(passes * pages * sizeof(struct row))};
    uint32_t *order = mem_alloc(pages * sizeof(*order)), *revisions = mem_zalloc(pages * sizeof(*revisions));
    uint8_t *covered = mem_zalloc(pages);
    for (uint32_t n = 0; n < passes * pages; n++) {
        for (uint32_t i = 0; n % pages == 0 && i < pages; i++) {
            uint32_t other = (uint32_t)prng_below(&prng, i + 1);
            order[i] = other < i ? order[other] : i;
            order[other] = i;
        }
        uint32_t page = order[n % pages], chunk = page / in_chunk;
        if (revisions[page])
            h.hidden[h.n_hidden++] = (struct row){chunk, revisions[page], page_bytes};
        else if (++covered[chunk] == in_chunk)
            h.hidden[h.n_hidden++] = (struct row){chunk, 1, VALUE_CHUNK_BYTES};
        h.written[h.n_written++] = (struct row){chunk, revisions[page] = n + 2, page_bytes};
    }
    mem_free(order);
    mem_free(revisions);
    mem_free(covered);
    return h;
}

static void history_release(struct history *h)
{
    mem_free(h->written);
    mem_free(h->hidden);
}

/* Checks for garbage `times` times, as a node does every few seconds. Returns the number of compactions. */
static unsigned look(unsigned times)
{
    unsigned compactions = 0;
    for (bool compacted; times && t->ops->has_garbage(t); times -= !compacted) {
        assert_int_equal(table_rocks_trim_garbage(t, TABLE_HAS_ROOM, now_us, &compacted), RGKV_OK);
        now_us += compacted ? 0 : LOOK_US;
        compactions += compacted;
    }
    return compactions;
}

/* Deletes the rows as the collector does after an overwrite: each together with a queue row. */
static void collect_hidden(const struct row *rows, size_t n)
{
    for (const struct row *r = rows; r < rows + n; r++) {
        struct rowkey data = row_data(1, 1, r->chunk, r->revision);
        struct rowkey queue = row_queue(1, &(struct queue_item){now_us, QUEUE_CHUNK, 1, r->chunk, r->revision + 1});
        const struct table_change both[] = {{TABLE_DELETE, rowkey_bytes(&data)}, {TABLE_DELETE, rowkey_bytes(&queue)}};
        write_all(both, ARRAY_LEN(both));
    }
}

/* The collector deletes the hidden rows at the pace at which they were written: here over a minute. */
static void pages_give_their_space_back(uint32_t file_bytes, uint32_t page_bytes)
{
    const size_t looks = 20;
    struct history h = history_of(file_bytes, page_bytes, 3);
    write_chunks(0, file_bytes / VALUE_CHUNK_BYTES);
    change_rows(TABLE_PUT, h.written, h.n_written);
    assert_int_equal(table_rocks_flush(t), RGKV_OK);
    uint64_t before = io_so_far().written_bytes;
    for (size_t i = 0, at = 0; i < looks; i++) {
        size_t end = h.n_hidden * (i + 1) / looks;
        collect_hidden(h.hidden + at, end - at);
        at = end;
        assert_int_equal(look(1), 0);
    }
    look(QUIET_LOOKS);
    assert_int_equal(look(20), 0);
    assert_in_range(on_disk(), file_bytes, file_bytes * 1.5);
    assert_in_range(io_so_far().written_bytes - before, file_bytes, 6ull * file_bytes); /* Twice what was freed. */
    history_release(&h);
}

static void pages_of_4_kib_give_their_space_back(void **state) { pages_give_their_space_back(8 * MIB, 4096); }
static void pages_of_8_kib_give_their_space_back(void **state) { pages_give_their_space_back(16 * MIB, 8192); }
static void pages_of_64_kib_give_their_space_back(void **state) { pages_give_their_space_back(16 * MIB, 65536); }

static unsigned long settled_level_0_files(void)
{
    while (property("rocksdb.compaction-pending") || property("rocksdb.num-running-compactions"))
        usleep(1000);
    char *text = rocksdb_property_value(table_rocks_of(t)->db, "rocksdb.num-files-at-level0");
    unsigned long files = strtoul(text, NULL, 10);
    rocksdb_free(text);
    return files;
}

/* The garbage is too thin for a trim, so only RocksDB compacts here. */
static void level_0_collects_more_files_until_the_overwrites_pause(void **state)
{
    const unsigned flushes = 16;
    struct row rows[8 * 256];
    for (uint32_t i = 0; i < ARRAY_LEN(rows); i++)
        rows[i] = (struct row){i % 256, 5000 - i, 8192};
    change_rows(TABLE_PUT, rows, ARRAY_LEN(rows));
    assert_int_equal(table_rocks_flush(t), RGKV_OK);
    collect_hidden(rows, 200);
    for (unsigned i = 1; i < flushes; i++) {
        assert_int_equal(look(1), 0);
        write_chunks(1, 1);
        assert_int_equal(table_rocks_flush(t), RGKV_OK);
    }
    assert_int_equal(settled_level_0_files(), flushes);
    look(QUIET_LOOKS);
    assert_in_range(settled_level_0_files(), 0, 11);
}

/* Each chunk loses one page of eight, which is not worth a compaction. */
static void a_deleted_page_does_not_count_for_its_neighbours(void **state)
{
    struct row rows[8 * 256];
    for (uint32_t i = 0; i < ARRAY_LEN(rows); i++)
        rows[i] = (struct row){i % 256, 5000 - i, 8192};
    change_rows(TABLE_PUT, rows, ARRAY_LEN(rows));
    assert_int_equal(table_rocks_flush(t), RGKV_OK);
    change_rows(TABLE_DELETE, rows, 256);
    assert_true(t->ops->has_garbage(t));
    assert_int_equal(look(20), 0);
}

/* The memtable spans all keys, so flushing it would pull all of level 1 into each piece of the compaction. */
static void a_compaction_does_not_flush_rows_of_other_ranges(void **state)
{
    struct row rows[BATCH_ROWS];
    write_chunks(0, BATCH_ROWS);
    for (uint32_t i = 0; i < BATCH_ROWS; i++)
        rows[i] = (struct row){i, 1, VALUE_CHUNK_BYTES};
    change_rows(TABLE_DELETE, rows, BATCH_ROWS);
    assert_int_equal(table_rocks_flush(t), RGKV_OK);
    write_chunks(1000, 1);
    assert_true(look(GARBAGE_SETTLED_LOOKS));
    assert_int_equal(property("rocksdb.num-entries-active-mem-table"), 1);
}

static void delete_queue_rows(uint64_t first, uint64_t end)
{
    for (uint64_t due = first; due < end; due++) {
        struct rowkey key = row_queue_at(1, due);
        write_all(&(struct table_change){TABLE_DELETE, rowkey_bytes(&key)}, 1);
    }
}

/* A file that is full of deletions makes RocksDB rewrite level 1. */
static void collected_queue_rows_are_flushed_seldom(void **state)
{
    uint64_t before = property("rocksdb.num-entries-active-mem-table");
    delete_queue_rows(0, 100000);
    assert_int_equal(property("rocksdb.num-entries-active-mem-table"), before + 100000);
    delete_queue_rows(100000, 140000);
    assert_in_range(property("rocksdb.num-entries-active-mem-table"), 0, 40000);
}

/* ---- age ---- */

static void old_files_are_not_rewritten(void **state)
{
    days_ago = 400;
    write_chunks(0, 16);
    assert_int_equal(table_rocks_trim(t, bytes_of("\0", 1), bytes_str("\xff")), RGKV_OK);
    write_chunks(0, 16);
    assert_int_equal(table_rocks_flush(t), RGKV_OK);
    table_free(t);
    days_ago = 0;
    table_open();
    assert_int_equal(property("rocksdb.compaction-pending"), 0);
    assert_int_equal(property("rocksdb.num-running-compactions"), 0);
    assert_in_range(on_disk(), 2 * MIB, 3 * MIB);
}

/* ---- refused writes ---- */

static void a_refused_batch_is_not_built(void **state)
{
    static uint8_t value[MIB];
    struct table_change c = {TABLE_PUT, bytes_str("k"), bytes_of(value, sizeof(value))};
    rocksdb_writebatch_t *batch = table_rocks_of(t)->batch;
    rocksdb_env_set_high_priority_background_threads(shared->env, 0);
    rocksdb_env_set_background_threads(shared->env, 0);
    for (unsigned n = 0; n < 200 && table_write(t, &c, 1) == RGKV_OK;)
        n++;
    rocksdb_writebatch_clear(batch);
    enum rgkv_err err = table_write(t, &c, 1);
    rocksdb_env_set_high_priority_background_threads(shared->env, 1);
    rocksdb_env_set_background_threads(shared->env, BACKGROUND_JOBS);
    assert_int_equal(err, RGKV_PENDING);
    assert_int_equal(rocksdb_writebatch_count(batch), 0);
    write_all(&c, 1);
}

/* ---- checks of the memory use ---- */

static unsigned walks_over_files;

int rocksdb_property_int(rocksdb_t *db, const char *name, uint64_t *ret_value)
{
    typeof(rocksdb_property_int) *real = dlsym(RTLD_NEXT, "rocksdb_property_int");
    walks_over_files += strcmp(name, "rocksdb.estimate-table-readers-mem") == 0;
    return real(db, name, ret_value);
}

static void a_table_with_more_files_is_walked_less_often(void **state)
{
    struct table_rocks_memory memory;
    char *error = NULL;
    rocksdb_set_options(table_rocks_of(t)->db, 1, (const char *[]){"disable_auto_compactions"},
                        (const char *[]){"true"}, &error);
    assert_null(error);
    for (uint32_t i = 0; i < 64; i++) {
        change_rows(TABLE_PUT, &(struct row){i, 1, 8}, 1);
        assert_int_equal(table_rocks_flush(t), RGKV_OK);
    }
    for (unsigned i = 0; i < 10; i++) {
        table_rocks_memory(shared, &memory);
        assert_true(memory.indexes);
    }
    assert_int_equal(walks_over_files, 5);
}

/* ---- verification ---- */

static enum rgkv_err scrub(uint32_t first_chunk, uint32_t end_chunk)
{
    struct rowkey from = row_data(1, 1, first_chunk, 1), to = row_data(1, 1, end_chunk, 1);
    return table_rocks_scrub(t, rowkey_bytes(&from), rowkey_bytes(&to), NULL);
}

/* The key ranges of these steps have no rows, so any bytes that a step reads belong to the list of files. */
static void only_the_first_step_of_a_scrub_reads_the_list_of_files(void **state)
{
    write_chunks(0, BATCH_ROWS);
    uint64_t before = io_so_far().read_bytes;
    assert_int_equal(scrub(1000, 1001), RGKV_OK);
    uint64_t first = io_so_far().read_bytes - before;
    for (uint32_t i = 1001; i < 1100; i++)
        assert_int_equal(scrub(i, i + 1), RGKV_OK);
    assert_in_range(io_so_far().read_bytes - before, first, 2 * first);
}

static void a_scrub_goes_on_after_a_compaction_took_its_files(void **state)
{
    const uint32_t files = 8; /* Opening a database opens only a few of them. */
    for (uint32_t i = 0; i < files; i++) {
        write_chunks(i * 16, 16);
        assert_int_equal(table_rocks_flush(t), RGKV_OK);
        struct rowkey from = row_data(1, 1, i * 16, 1), to = row_data(1, 1, i * 16 + 16, 1);
        assert_int_equal(table_rocks_trim(t, rowkey_bytes(&from), rowkey_bytes(&to)), RGKV_OK);
    }
    assert_int_equal(scrub(0, 1), RGKV_OK);
    assert_int_equal(table_rocks_trim(t, bytes_of("\0", 1), bytes_str("\xff")), RGKV_OK);
    assert_int_equal(scrub(1, files * 16), RGKV_OK);
}

static void a_later_step_finds_damage_in_a_block_that_the_cache_has(void **state)
{
    struct buf row = {0}, path = {0};
    write_chunks(0, BATCH_ROWS);
    for (uint32_t i = 0; i < BATCH_ROWS; i++) {
        struct rowkey key = row_data(1, 1, i, 1);
        assert_int_equal(table_get(t, NULL, rowkey_bytes(&key), &row), RGKV_OK);
    }
    assert_int_equal(scrub(0, BATCH_ROWS), RGKV_OK);
    const rocksdb_livefiles_t *files = rocksdb_livefiles(table_rocks_of(t)->db);
    buf_printf(&path, "%s%s", in_store_dir("t"), rocksdb_livefiles_name(files, 0));
    rocksdb_livefiles_destroy(files);
    int fd = open(buf_string(&path), O_WRONLY);
    assert_int_equal(pwrite(fd, "rot", 3, 6 * MIB + VALUE_CHUNK_BYTES / 2), 3);
    close(fd);
    assert_int_equal(scrub(0, BATCH_ROWS / 2), RGKV_OK);
    assert_int_equal(scrub(BATCH_ROWS / 2, BATCH_ROWS), RGKV_DAMAGED);
    buf_release(&row);
    buf_release(&path);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(pages_of_4_kib_give_their_space_back),
        TEST(pages_of_8_kib_give_their_space_back),
        TEST(pages_of_64_kib_give_their_space_back),
        TEST(level_0_collects_more_files_until_the_overwrites_pause),
        TEST(a_deleted_page_does_not_count_for_its_neighbours),
        TEST(a_compaction_does_not_flush_rows_of_other_ranges),
        TEST(collected_queue_rows_are_flushed_seldom),
        TEST(old_files_are_not_rewritten),
        TEST(a_refused_batch_is_not_built),
        TEST(a_table_with_more_files_is_walked_less_often),
        TEST(only_the_first_step_of_a_scrub_reads_the_list_of_files),
        TEST(a_scrub_goes_on_after_a_compaction_took_its_files),
        TEST(a_later_step_finds_damage_in_a_block_that_the_cache_has),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
