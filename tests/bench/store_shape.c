/* Builds and measures one store with the shape of terabytes: RocksDB and an extent table, without a node. Each extent
 * has 128 bytes and stands for a row of 16 KiB, and each segment has 32 extents. All files lie in one shard. The first
 * file has a tenth of the rows, and each other file has 256.
 *
 *     store-shape DIRECTORY SEGMENTS build|compare|verify|delete-small|delete-large
 *
 * `build` needs an empty directory, and 4 KiB for each segment. Each verb also prints the cost of the start. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <time.h>
#include <unistd.h>

#include "node/catch_up/range.h"
#include "node/verify/digest.h"
#include "server/replica_files.h"
#include "tests/sim/extents/rig.h"

#define ROW_BYTES 128u
#define WHOLE_ROW_BYTES ((size_t)ROW_BYTES + EXTENT_KEY_BYTES_MAX + DATA_HEAD_BYTES)
#define REAL_ROW_BYTES (16u << 10)
#define CHUNK_ROWS (VALUE_CHUNK_BYTES / REAL_ROW_BYTES)
#define SEGMENT_ROWS 32u
#define FILE_ROWS 256u
#define STEP_ROWS 128u /* A step and a check of a verification at 8 MiB/s. */
#define CHECK_ROWS 15360u
#define TABLE_BUDGET_BYTES (256u << 20) /* The default of a node. */
#define RETRY_US 2000u
#define LARGE_FILE 1u

static struct extent_rig rig;
static uint64_t n_rows;
static struct buf why;

static void must(enum rgkv_err err)
{
    if (!err)
        return;
    fprintf(stderr, "store-shape: %s: %s\n", rgkv_err_sentence(err), buf_string(&why));
    exit(1);
}

/* ---- costs ---- */

struct cost {
    double seconds; /* Of the processor, in all threads. */
    double read, written, reads;
};

static double io_counter(const char *name)
{
    char line[80];
    double value = 0;
    FILE *f = fopen("/proc/self/io", "re");
    must(f ? RGKV_OK : RGKV_IO);
    while (fgets(line, sizeof(line), f))
        if (text_starts(line, name))
            value = strtod(line + strlen(name), NULL);
    fclose(f);
    return value;
}

/* Prints the cost since the last call. */
static void report(const char *what)
{
    static struct cost last;
    struct rusage usage;
    const struct cost now = {(double)clock() / CLOCKS_PER_SEC, io_counter("rchar:"), io_counter("wchar:"),
                             io_counter("syscr:")};
    getrusage(RUSAGE_SELF, &usage);
    printf("%-14s %8.3f s, read %9.2f MB in %7.0f calls, wrote %8.2f MB, peak memory %4ld MiB\n", what,
           now.seconds - last.seconds, (now.read - last.read) / 1e6, now.reads - last.reads,
           (now.written - last.written) / 1e6, usage.ru_maxrss >> 10);
    last = now;
}

/* ---- changes ---- */

static void write_batch(const struct table_change *changes, size_t n)
{
    enum rgkv_err err;
    while ((err = table_write(rig.table, changes, n)) == RGKV_PENDING)
        usleep(RETRY_US);
    must(err);
}

static void collect(void)
{
    for (bool more = true; more;)
        must(replica_table_collect(rig.table, TABLE_SPACE_SHORT, 1, &more, &why));
}

static struct rowkey key_of(uint64_t row)
{
    const uint64_t large_rows = n_rows / 10;
    const uint64_t in_file = row < large_rows ? row : (row - large_rows) % FILE_ROWS;
    const struct data_id id = {.generation = LARGE_FILE + (row < large_rows ? 0 : 1 + (row - large_rows) / FILE_ROWS),
                               .chunk = (uint32_t)(in_file / CHUNK_ROWS),
                               .revision = 1,
                               .slice = in_file % CHUNK_ROWS};
    return row_data_of(0, &id);
}

static void build(void)
{
    static struct rowkey keys[SEGMENT_ROWS];
    static struct buf values[SEGMENT_ROWS];
    struct table_change changes[SEGMENT_ROWS];
    extent_table_allow_own_segments(rig.table, true);
    for (uint64_t row = 0; row < n_rows;) {
        for (unsigned i = 0; i < SEGMENT_ROWS; i++, row++) {
            keys[i] = key_of(row);
            buf_clear(&values[i]);
            buf_put_le32(&values[i], 0);
            rig_put_noise(&values[i], row, ROW_BYTES);
            changes[i] = (struct table_change){TABLE_PUT, rowkey_bytes(&keys[i]), buf_bytes(&values[i])};
        }
        write_batch(changes, SEGMENT_ROWS);
    }
    collect();
    must(extent_table_flush(rig.table));
    printf("%" PRIu64 " references\n", rig_extent_bytes(rig.table, BYTES_EMPTY, RIG_ROWS_END) / ROW_BYTES);
}

static void delete_file(uint64_t generation)
{
    const struct rowkey from = row_generation(0, generation), to = row_generation(0, generation + 1);
    write_batch(&(struct table_change){TABLE_DELETE_RANGE, rowkey_bytes(&from), .end = rowkey_bytes(&to)}, 1);
    report("batch");
    printf("%" PRIu64 " extents are expected to return\n", extents_shared_returning_bytes(rig.shared) / ROW_BYTES);
    while (extents_shared_returning_bytes(rig.shared))
        collect();
}

static void delete_small(void) { delete_file(n_rows / FILE_ROWS / 2); }
static void delete_large(void) { delete_file(LARGE_FILE); }

/* ---- a comparison: the store is both the leader and the member ---- */

static void compare_list(const struct range_job *list)
{
    struct range_job j = {.work = RANGE_COMPARE_LIST, .table = rig.table, .bytes_max = SNAPSHOT_CHUNK_BYTES};
    for (unsigned done = 0; done < list->n_batch; done += j.n_batch) {
        for (j.n_batch = 0; done + j.n_batch < list->n_batch; j.n_batch++)
            j.batch[j.n_batch] = list->batch[done + j.n_batch];
        must(range_job_run(&j));
    }
    for (unsigned i = 0; i < list->n_batch; i++)
        must(list->batch[i]->agrees ? RGKV_OK : RGKV_DAMAGED);
}

/* A range has about as many rows as with real extents. */
static void compare(void)
{
    static struct range ranges[RANGE_BATCH_MAX];
    struct range_job j = {.work = RANGE_LIST, .table = rig.table, .snapshot = table_snapshot(rig.table)};
    struct buf cursor = {0};
    j.bytes_max = SNAPSHOT_CHUNK_BYTES / REAL_ROW_BYTES * WHOLE_ROW_BYTES;
    j.iter = range_stored_iter(rig.table, j.snapshot, BYTES_EMPTY, BYTES_EMPTY);
    do {
        for (j.n_batch = 0; j.n_batch < RANGE_BATCH_MAX; j.n_batch++)
            range_release(j.batch[j.n_batch] = &ranges[j.n_batch]);
        buf_set(&ranges[0].from, buf_bytes(&cursor));
        must(range_job_run(&j));
        compare_list(&j);
        buf_set(&cursor, buf_bytes(&ranges[j.n_batch - 1].to));
    } while (cursor.len);
    rig.inner->ops->iter_free(j.iter);
    table_snapshot_free(rig.table, j.snapshot);
    buf_release(&cursor);
}

/* ---- a verification ---- */

static enum rgkv_err scrub_files(struct digest *d, struct bytes from, struct bytes to, struct buf *cause)
{
    return replica_table_scrub(d->table, from, to, cause);
}

static enum rgkv_err scrub_extents(struct digest *d, struct bytes from, struct bytes to, struct buf *cause)
{
    return extent_table_scrub(d->table, d->snapshot, from, to, NULL, cause);
}

/* Advances the cursor. False: the shard has ended. */
static bool check(struct verify_cursor *cursor, uint64_t rows)
{
    struct digest *d = digest_new(rig.table);
    d->check = (struct verify_check){.count = 1, .budget = rows * WHOLE_ROW_BYTES, .from = *cursor};
    d->step_bytes = STEP_ROWS * WHOLE_ROW_BYTES;
    while (d->stage != DIGEST_ENDED)
        must(digest_step(d, &(struct digest_disk){scrub_files, scrub_extents}, &why));
    const bool more = !d->end.shards;
    *cursor = d->end.cursor;
    digest_free(d);
    return more;
}

/* Two checks of one row show the fixed costs. */
static void verify(void)
{
    struct verify_cursor cursor = {0};
    check(&cursor, 1);
    report("first check");
    check(&cursor, 1);
    report("later check");
    while (check(&cursor, CHECK_ROWS))
        ;
}

/* ---- the program ---- */

/* A reservation covers as many rows as with real segments, so the table is flushed as often. */
static void run(const char *dir, const char *name, void (*verb)(void))
{
    const struct extent_sizes real = EXTENT_SIZES_DEFAULT;
    const uint32_t reserved = real.own_segments_reserved * (real.own_segment_bytes / REAL_ROW_BYTES / SEGMENT_ROWS);
    struct table_rocks_shared *rocks = table_rocks_shared_new(TABLE_BUDGET_BYTES, 0);
    struct wal_recovered recovered = {0};
    char path[VFS_PATH_BYTES];
    rig = (struct extent_rig){vfs_posix_new(), dir, .flush = table_rocks_flush, .segment_bytes = 1u << 20};
    rig.sizes = (struct extent_sizes){ROW_BYTES, 1, 1, real.block_bytes, 1, reserved};
    vfs_path(path, dir, "table");
    report("process");
    must(table_rocks_open(path, rocks, &rig.inner, &why));
    must(rig_open(&rig, &recovered, &why));
    collect();
    report("start");
    verb();
    report(name);
    wal_recovered_release(&recovered);
    rig_close(&rig);
    table_free(rig.inner);
    table_rocks_shared_free(rocks);
    vfs_posix_free(rig.vfs);
}

int main(int argc, char **argv)
{
    static const struct verb {
        const char *name;
        void (*run)(void);
    } verbs[] = {{"build", build},
                 {"compare", compare},
                 {"verify", verify},
                 {"delete-small", delete_small},
                 {"delete-large", delete_large}};
    n_rows = argc == 4 ? strtoull(argv[2], NULL, 10) * SEGMENT_ROWS : 0;
    ARRAY_FOR_EACH(const struct verb, v, verbs, ARRAY_LEN(verbs))
        if (n_rows && strcmp(argv[3], v->name) == 0) {
            run(argv[1], v->name, v->run);
            return 0;
        }
    fprintf(stderr, "usage: store-shape DIRECTORY SEGMENTS build|compare|verify|delete-small|delete-large\n");
    return 2;
}
