/* Costs, damage and real threads of an extent table. tests/sim/extents has the model of its rows and crashes. */
#include "tests/unit/unit.h"

#include <pthread.h>
#include <stdatomic.h>

#include "store/garbage.h"
#include "store/rocks/table_rocks.h"
#include "store/table_mem.h"
#include "store/wal/spares.h"
#include "tests/sim/extents/rig.h"
#include "tests/unit/store_dir.h"

#define ROW_BYTES 256u
#define STRIPE_CHUNKS 16u /* Each row of a file has a stripe of its own. */

static struct extent_rig rig;
static struct table_rocks_shared *rocks;
static uint64_t last_index;
static unsigned rows_read;
static const char *damaged_keys; /* The inner table cannot read the rows with this prefix. */

#define must(err) assert_int_equal(err, RGKV_OK)

static enum rgkv_err restart(void)
{
    struct wal_recovered recovered = {0};
    struct buf why = {0};
    rig_close(&rig);
    must(rig.flush(rig.inner));
    enum rgkv_err err = rig_open(&rig, &recovered, &why);
    assert_int_equal(why.len > 0, err != RGKV_OK);
    wal_recovered_release(&recovered);
    buf_release(&why);
    return err;
}

static enum rgkv_err before_read(const struct table *t, struct bytes key, bool may_wait)
{
    rows_read++;
    return damaged_keys && bytes_starts(key, bytes_str(damaged_keys)) ? RGKV_DAMAGED : RGKV_OK;
}

static int memory_setup(void **state)
{
    rig = (struct extent_rig){vfs_mem_new(), "r", table_mem_new(), rig_flush_memory, RIG_SMALL_SIZES, 8192};
    must(rig.vfs->ops->mkdir(rig.vfs, rig.dir));
    table_mem_before_read(rig.inner, before_read);
    damaged_keys = NULL;
    last_index = 0;
    return restart();
}

static int memory_teardown(void **state)
{
    rig_close(&rig);
    table_free(rig.inner);
    vfs_mem_free(rig.vfs);
    return 0;
}

/* ---- files: a row's bytes follow from its key ---- */

static struct rowkey key_of(unsigned file, unsigned row) { return row_data(0, file, row * STRIPE_CHUNKS, 1); }

static void value_of(struct bytes key, struct buf *out)
{
    buf_clear(out);
    buf_put_le32(out, 0);
    rig_put_noise(out, hash64(key), ROW_BYTES);
}

/* Releases the payload. RocksDB defers a batch while its compactions are behind. */
static void log_and_save(struct buf *payload)
{
    const struct raft_entry e = {.index = ++last_index,
                                 .term = 1,
                                 .kind = RAFT_COMMAND,
                                 .payload = blob_new(buf_bytes(payload))};
    enum rgkv_err err;
    must(rig_commit(&rig, &e, 1));
    while ((err = rig_save(&rig, &e, 1)) == RGKV_PENDING)
        sched_yield();
    must(err);
    blob_unref(e.payload);
    buf_release(payload);
}

static struct buf payload_of_file(unsigned file, unsigned rows)
{
    struct buf payload = {0}, value = {0};
    for (unsigned row = 0; row < rows; row++) {
        struct rowkey key = key_of(file, row);
        value_of(rowkey_bytes(&key), &value);
        rig_put_change(&payload, TABLE_PUT, rowkey_bytes(&key), buf_bytes(&value));
    }
    buf_release(&value);
    return payload;
}

static void write_file(unsigned file, unsigned rows)
{
    struct buf payload = payload_of_file(file, rows);
    log_and_save(&payload);
}

static void delete_file(unsigned file)
{
    struct rowkey from = key_of(file, 0), to = key_of(file + 1, 0);
    struct buf payload = {0};
    rig_put_change(&payload, TABLE_DELETE_RANGE, rowkey_bytes(&from), rowkey_bytes(&to));
    log_and_save(&payload);
}

static uint64_t file_bytes(unsigned file)
{
    struct rowkey from = key_of(file, 0), to = key_of(file + 1, 0);
    return rig_extent_bytes(rig.table, rowkey_bytes(&from), rowkey_bytes(&to));
}

/* Frees the iterator. Returns its number of rows, or -1 after an error or a wrong row. */
static int count_rows(struct table_iter *i)
{
    const struct table_ops *ops = rig.table->ops;
    struct buf expected = {0};
    int n = 0;
    while (n >= 0 && ops->iter_next(i)) {
        value_of(ops->iter_key(i), &expected);
        n = bytes_eq(ops->iter_value(i), buf_bytes(&expected)) ? n + 1 : -1;
    }
    n = ops->iter_error(i) ? -1 : n;
    ops->iter_free(i);
    buf_release(&expected);
    return n;
}

static struct table_iter *all_files(const struct table_snapshot *s)
{
    return table_iter(rig.table, s, BYTES_EMPTY, bytes_str(TABLE_APPLIED_KEY));
}

static enum rgkv_err collect_step(bool *ret_more)
{
    struct buf why = {0};
    enum rgkv_err err = extent_table_collect(rig.table, TABLE_SPACE_SHORT, 1, ret_more, &why);
    buf_release(&why);
    return err;
}

static void collect(void)
{
    for (bool more = true; more;)
        must(collect_step(&more));
}

static void empty_log(void)
{
    must(extent_table_flush(rig.table));
    must(wal_compact(rig.wal, last_index, NULL));
}

static unsigned count_links(void)
{
    struct buf names = {0};
    char dir[VFS_PATH_BYTES];
    unsigned n = 0;
    vfs_path(dir, rig.dir, "links");
    (void)rig.vfs->ops->list(rig.vfs, dir, &names);
    for (size_t i = 0; i < names.len; i++)
        n += names.data[i] == 0;
    buf_release(&names);
    return n;
}

/* ---- costs ---- */

/* Each file fills a segment. The last batch stores the sweeps in the index. */
static void grow(unsigned first_file, unsigned files)
{
    for (unsigned file = first_file; file < first_file + files; file++)
        write_file(file, 32);
    empty_log();
    collect();
    write_file(0, 0);
}

/* The rows that were read and the files that were opened. */
static uint64_t work_done(void) { return rows_read + vfs_mem_calls(rig.vfs, VFS_MEM_OPEN); }

static void P114_P115_a_start_and_a_deletion_cost_the_same_in_a_large_table(void **state)
{
    uint64_t starts[2], deletions[2];
    for (unsigned i = 0; i < 2; i++) {
        grow(1000 * i, i ? 200 : 3);
        uint64_t before = work_done(), links = count_links();
        must(restart());
        collect();
        starts[i] = work_done() - before;
        delete_file(1000 * i + 1);
        collect();
        deletions[i] = work_done() - before - starts[i];
        assert_int_equal(count_links(), links - 1);
    }
    assert_int_equal(starts[1], starts[0]);
    assert_int_equal(deletions[1], deletions[0]);
}

static void a_huge_file_is_measured_and_deleted_in_bounded_steps(void **state)
{
    const unsigned rows = 5000, bytes = rows * ROW_BYTES;
    write_file(1, rows);
    write_file(2, rows);
    empty_log();
    rows_read = 0;
    assert_in_range(file_bytes(1), bytes - bytes / 100, bytes + bytes / 100);
    delete_file(1);
    assert_in_range(rows_read, 1, 2 * 1040);
    assert_in_range(extents_shared_returning_bytes(rig.shared), bytes - bytes / 100, bytes + bytes / 100);
    for (bool more = true; more;) {
        rows_read = 0;
        must(collect_step(&more));
        assert_true(rows_read < 250);
    }
    assert_int_equal(count_links(), 1);
    assert_int_equal(extents_shared_returning_bytes(rig.shared), 0);
    assert_int_equal(rig_extent_bytes(rig.table, BYTES_EMPTY, BYTES_EMPTY), bytes);
    assert_int_equal(count_rows(all_files(NULL)), rows);
}

static void a_scan_has_one_segment_open_and_fills_a_bounded_cache(void **state)
{
    rig.cache_bytes = 10 * ROW_BYTES;
    must(restart());
    grow(0, 10);
    struct table_iter *i = all_files(NULL);
    while (rig.table->ops->iter_next(i))
        assert_int_equal(vfs_mem_open_files(rig.vfs), 3);
    rig.table->ops->iter_free(i);
    assert_int_equal(vfs_mem_open_files(rig.vfs), 2); /* The log's newest segment, and its seal. */
    assert_in_range(extents_shared_cached_bytes(rig.shared), ROW_BYTES, rig.cache_bytes);
}

static void P114_a_snapshot_keeps_no_file_that_was_written_after_it(void **state)
{
    grow(1, 1);
    struct table_snapshot *s = table_snapshot(rig.table);
    grow(2, 1);
    delete_file(1);
    delete_file(2);
    collect();
    assert_int_equal(count_links(), 1);
    assert_int_equal(count_rows(all_files(s)), 32);
    table_snapshot_free(rig.table, s);
    collect();
    assert_int_equal(count_links(), 0);
}

/* ---- syncs and flushes (P140) ---- */

enum { IMAGE_SEGMENTS = 40 };
static unsigned flushes;

static enum rgkv_err flush_counted(struct table *inner)
{
    flushes++;
    return rig_flush_memory(inner);
}

static void write_image(void)
{
    rig.flush = flush_counted;
    rig.sizes.garbage_bytes_min = ROW_BYTES;
    must(restart());
    grow(1, IMAGE_SEGMENTS);
}

/* Deletes one row of each segment, as kv/gc.c does for a queue item of this kind. */
static void delete_scattered(unsigned row, unsigned kind)
{
    struct buf payload = {0};
    for (unsigned file = 1; file <= IMAGE_SEGMENTS; file++) {
        const struct queue_item item = {.kind = kind, .generation = file, .chunk = row * STRIPE_CHUNKS};
        struct rowkey data = key_of(file, row), queue = row_queue(0, &item);
        rig_put_change(&payload, TABLE_DELETE, rowkey_bytes(&data), BYTES_EMPTY);
        rig_put_change(&payload, TABLE_DELETE, rowkey_bytes(&queue), BYTES_EMPTY);
    }
    log_and_save(&payload);
}

/* True if a pass frees all dead extents, with one flush. Otherwise the pass must make no flush. */
static bool pass_frees(enum table_pressure pressure, uint64_t now_us)
{
    flushes = 0;
    for (bool more = true; more;)
        must(extent_table_collect(rig.table, pressure, now_us, &more, NULL));
    assert_int_equal(flushes, extents_shared_returning_bytes(rig.shared) == 0);
    return flushes;
}

static void P140_holes_need_no_sync_where_the_file_system_orders_them(void **state)
{
    write_image();
    for (unsigned orders = 0; orders < 2; orders++) {
        vfs_mem_order_holes(rig.vfs, orders);
        delete_scattered(orders, QUEUE_CHUNK);
        const uint64_t syncs = vfs_mem_syncs(rig.vfs), holes = vfs_mem_calls(rig.vfs, VFS_MEM_PUNCH);
        collect();
        assert_int_equal(vfs_mem_calls(rig.vfs, VFS_MEM_PUNCH) - holes, IMAGE_SEGMENTS);
        assert_int_equal(vfs_mem_syncs(rig.vfs) - syncs, orders ? 0 : IMAGE_SEGMENTS);
    }
}

static void P140_overwrites_get_a_flush_only_late_or_in_bulk_or_on_a_short_disk(void **state)
{
    const uint64_t late_us = 1 + GARBAGE_OVERWRITES_QUIET_US;
    unsigned row = 0;
    write_image();
    delete_scattered(row++, QUEUE_CHUNK);
    assert_false(pass_frees(TABLE_HAS_ROOM, 1));
    assert_false(pass_frees(TABLE_HAS_ROOM, late_us - 1));
    assert_true(pass_frees(TABLE_HAS_ROOM, late_us));
    delete_scattered(row++, QUEUE_CHUNK);
    assert_true(pass_frees(TABLE_SPACE_SHORT, late_us));
    for (unsigned dead_rows = 0; dead_rows < 512;) {
        delete_scattered(row++, QUEUE_CHUNK);
        dead_rows += IMAGE_SEGMENTS;
        assert_int_equal(pass_frees(TABLE_HAS_ROOM, late_us), dead_rows >= 512);
    }
}

static void P140_deletions_beside_overwrites_get_a_flush_at_once(void **state)
{
    write_image();
    delete_scattered(0, QUEUE_CHUNK);
    delete_scattered(1, QUEUE_GENERATION);
    assert_true(pass_frees(TABLE_HAS_ROOM, 1));
    delete_scattered(2, QUEUE_CHUNK);
    assert_false(pass_frees(TABLE_HAS_ROOM, 1));
    delete_file(1);
    assert_true(pass_frees(TABLE_HAS_ROOM, 1));
}

static void returning_space_returns_if_only_a_part_is_in_the_log(void **state)
{
    rig.sizes.garbage_bytes_min = 6 * ROW_BYTES;
    must(restart());
    write_file(1, 4);
    empty_log();
    write_file(2, 4);
    delete_file(1);
    delete_file(2);
    assert_int_equal(extents_shared_returning_bytes(rig.shared), 8 * ROW_BYTES);
    collect();
    assert_int_equal(extents_shared_returning_bytes(rig.shared), 0);
}

/* ---- faults ---- */

/* A power cut could bring the link back, and the repeated sweep would empty a segment of the log. */
static void P113_a_segment_that_could_not_be_emptied_is_not_reused(void **state)
{
    struct buf dropped = {0};
    struct wal_spare spare;
    write_file(1, 4);
    delete_file(1);
    must(extent_table_flush(rig.table));
    must(wal_compact(rig.wal, last_index, &dropped));
    vfs_mem_fail(rig.vfs, VFS_MEM_PUNCH, 1, RGKV_NO_SPACE);
    vfs_mem_fail(rig.vfs, VFS_MEM_TRUNCATE, 1, RGKV_NO_SPACE);
    for (bool more = true; more;)
        (void)collect_step(&more);
    collect();
    assert_int_equal(count_links(), 0);
    wal_retire(rig.vfs, rig.spares, buf_bytes(&dropped));
    buf_release(&dropped);
    assert_false(wal_spares_take(rig.spares, &spare));
}

static void a_damaged_index_takes_writes_and_frees_no_live_extent(void **state)
{
    static const char *const kinds[] = {EXTENT_INDEX_KEYS "a", EXTENT_INDEX_KEYS "b", EXTENT_INDEX_KEYS "d",
                                        EXTENT_INDEX_KEYS "l", EXTENT_INDEX_KEYS "r", EXTENT_STRIPE_KEYS};
    struct buf why = {0};
    bool more;
    for (unsigned i = 0; i < ARRAY_LEN(kinds); i++) {
        write_file(2 * i, 4);
        write_file(2 * i + 1, 4);
        damaged_keys = kinds[i];
        write_file(2 * i, 2);
        delete_file(2 * i + 1);
        empty_log();
        for (unsigned step = 0; step < 20; step++)
            (void)collect_step(&more);
        assert_int_equal(rig.table->ops->take_read_error(rig.table, &why), RGKV_DAMAGED);
        damaged_keys = NULL;
        collect();
        assert_int_equal(count_rows(all_files(NULL)), 4 * (i + 1));
    }
    buf_release(&why);
}

static void P115_a_start_with_a_damaged_index_fails_and_removes_no_link(void **state)
{
    grow(1, 1);
    damaged_keys = EXTENT_INDEX_KEYS;
    assert_int_equal(restart(), RGKV_DAMAGED);
    damaged_keys = NULL;
    must(table_write(rig.inner, &(struct table_change){TABLE_PUT, bytes_str(EXTENT_INDEX_KEYS "a"), BYTES_EMPTY}, 1));
    assert_int_equal(restart(), RGKV_DAMAGED);
    assert_int_equal(count_links(), 1);
}

static void a_write_can_neither_change_the_index_nor_forge_a_reference(void **state)
{
    struct rowkey key = key_of(1, 0);
    struct buf reference = {0};
    extent_encode(&(struct extent){.segment = 1, .len = 1}, &reference);
    const struct table_change changes[] = {{TABLE_PUT, rowkey_bytes(&key), buf_bytes(&reference)},
                                           {TABLE_DELETE, bytes_str(EXTENT_INDEX_KEYS "a")},
                                           {TABLE_DELETE_RANGE, .end = bytes_str("\xff\xff\xff")}};
    for (size_t i = 0; i < ARRAY_LEN(changes); i++)
        assert_int_equal(table_write(rig.table, &changes[i], 1), RGKV_INVALID);
    buf_release(&reference);
}

static const struct table_ops *memory_ops;

static enum rgkv_err write_with_applied(struct table *t, const struct table_change *changes, size_t n)
{
    for (size_t i = 0; i < n; i++)
        if (bytes_eq(changes[i].key, bytes_str(TABLE_APPLIED_KEY)) && le_read(changes[i].value.data, 8) == last_index)
            return memory_ops->write(t, changes, n);
    return RGKV_INVALID;
}

/* That row keeps an ingested batch from becoming durable before an earlier batch (store/rocks/files.c). */
static void the_batches_of_a_collection_have_the_row_applied(void **state)
{
    static struct table_ops ops;
    memory_ops = rig.inner->ops;
    ops = *memory_ops;
    ops.write = write_with_applied;
    rig.inner->ops = &ops;
    grow(1, 1);
    delete_file(1);
    collect();
    assert_int_equal(count_links(), 0);
}

/* ---- RocksDB and the real disk ---- */

static bool always(struct vfs_file *f) { return true; }

/* The tests need extents also on a file system whose holes free nothing. */
static int disk_setup(void **state)
{
    static struct vfs_ops ops;
    struct buf why = {0};
    must(store_dir_make(state));
    rig = (struct extent_rig){vfs_posix_new(), store_dir, NULL, table_rocks_flush, RIG_SMALL_SIZES, 65536, 4096};
    ops = *rig.vfs->ops;
    ops.can_punch = always;
    rig.vfs->ops = &ops;
    rig.sizes.block_bytes = 4096;
    rocks = table_rocks_shared_new(64u << 20, 0);
    must(table_rocks_open(in_store_dir("table"), rocks, &rig.inner, &why));
    last_index = 0;
    return restart();
}

static int disk_teardown(void **state)
{
    rig_close(&rig);
    table_free(rig.inner);
    table_rocks_shared_free(rocks);
    vfs_posix_free(rig.vfs);
    return store_dir_remove(state);
}

static int count_rows_now(void)
{
    return count_rows(rig.table->ops->iter_now(rig.table, BYTES_EMPTY, bytes_str(TABLE_APPLIED_KEY)));
}

static void iter_now_does_not_wait_for_the_extents_of_a_deleted_range(void **state)
{
    write_file(1, 4);
    write_file(2, 4);
    delete_file(1);
    assert_int_equal(count_rows_now(), -1);
    assert_int_equal(count_rows(all_files(NULL)), 4);
    assert_int_equal(count_rows_now(), 4);
}

enum { ROUNDS = 20, FILE_ROWS = 64, READS = 10, OTHER_THREADS = 3 };
static pthread_barrier_t round_begins;
static atomic_uint failures;

static void *read_rounds(void *uses_snapshots)
{
    for (unsigned i = 0; i < ROUNDS * READS; i++) {
        if (i % READS == 0)
            pthread_barrier_wait(&round_begins);
        struct table_snapshot *s = uses_snapshots ? table_snapshot(rig.table) : NULL;
        failures += count_rows(all_files(s)) % FILE_ROWS != 0;
        table_snapshot_free(rig.table, s);
    }
    return NULL;
}

static void *collect_rounds(void *arg)
{
    for (unsigned i = 0; i < ROUNDS; i++) {
        pthread_barrier_wait(&round_begins);
        for (bool more = true; more;)
            failures += collect_step(&more) != RGKV_OK;
    }
    return NULL;
}

static void P114_readers_see_whole_files_beside_a_writer_and_the_collection(void **state)
{
    pthread_t threads[OTHER_THREADS];
    pthread_barrier_init(&round_begins, NULL, OTHER_THREADS + 1);
    for (unsigned i = 0; i < OTHER_THREADS; i++)
        assert_int_equal(pthread_create(&threads[i], NULL, i ? read_rounds : collect_rounds, i == 1 ? &rig : NULL), 0);
    for (unsigned i = 0; i < ROUNDS; i++) {
        pthread_barrier_wait(&round_begins);
        delete_file(i);
        write_file(i + 4, FILE_ROWS);
        if (i % 2)
            empty_log();
    }
    for (unsigned i = 0; i < OTHER_THREADS; i++)
        pthread_join(threads[i], NULL);
    pthread_barrier_destroy(&round_begins);
    assert_int_equal(failures, 0);
    must(restart());
    while (extents_shared_returning_bytes(rig.shared)) /* RocksDB may defer a batch of the collection. */
        collect();
    assert_int_equal(count_links(), 2);
    assert_int_equal(count_rows(all_files(NULL)), 4 * FILE_ROWS);
}

/* ---- own segments ---- */

static enum rgkv_err receive_file(unsigned file, unsigned rows)
{
    struct buf payload = payload_of_file(file, rows);
    const struct raft_entry e = {.index = last_index, .payload = blob_new(buf_bytes(&payload))};
    enum rgkv_err err = rig_receive(&rig, &e, 1);
    blob_unref(e.payload);
    buf_release(&payload);
    return err;
}

static void P130_a_refused_batch_appends_nothing(void **state)
{
    must(receive_file(1, 4));
    const uint64_t writes = vfs_mem_calls(rig.vfs, VFS_MEM_WRITE), syncs = vfs_mem_syncs(rig.vfs);
    table_mem_hold(rig.inner, true);
    assert_int_equal(receive_file(2, 4), RGKV_PENDING);
    table_mem_hold(rig.inner, false);
    table_mem_refuse(rig.inner, true);
    assert_int_equal(receive_file(2, 4), RGKV_NO_SPACE);
    table_mem_refuse(rig.inner, false);
    must(receive_file(2, 4));
    assert_int_equal(file_bytes(2), 4 * ROW_BYTES);
    assert_int_equal(vfs_mem_calls(rig.vfs, VFS_MEM_WRITE) - writes, 4);
    assert_int_equal(vfs_mem_syncs(rig.vfs) - syncs, 1);
    assert_int_equal(count_links(), 1);
}

static void hold_at_a_write(void *arg, enum vfs_mem_call call, const char *path)
{
    if (call == VFS_MEM_WRITE)
        table_mem_hold(rig.inner, true);
}

static void P130_a_batch_that_is_refused_after_its_append_is_then_stored_whole(void **state)
{
    vfs_mem_before_call(rig.vfs, hold_at_a_write, NULL);
    assert_int_equal(receive_file(1, 4), RGKV_PENDING);
    collect();
    assert_int_equal(count_links(), 0);
    table_mem_hold(rig.inner, false);
    must(receive_file(1, 4));
    vfs_mem_before_call(rig.vfs, NULL, NULL);
    must(receive_file(2, 4));
    assert_int_equal(file_bytes(1), 0);
    assert_int_equal(file_bytes(2), 4 * ROW_BYTES);
}

static void P130_the_current_segment_is_freed_without_a_compaction_of_the_log(void **state)
{
    must(receive_file(1, 4));
    assert_int_equal(count_links(), 1);
    assert_int_equal(rig.table->ops->logged_live_bytes(rig.table), 0);
    delete_file(1);
    collect();
    assert_int_equal(count_links(), 0);
}

/* The kernel's largest write is 1 MiB minus a page, and its last row is too short for an extent. */
static void a_save_of_one_full_request_gets_extents(void **state)
{
    rig.sizes.batch_bytes_min = EXTENT_SIZES_DEFAULT.batch_bytes_min;
    must(restart());
    write_file(1, (DATA_BYTES_MAX - EXTENT_SIZES_DEFAULT.row_bytes_min) / ROW_BYTES);
    assert_int_equal(count_links(), 1);
}

#define MEMORY(name) cmocka_unit_test_setup_teardown(name, memory_setup, memory_teardown)
#define DISK(name) cmocka_unit_test_setup_teardown(name, disk_setup, disk_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        MEMORY(P114_P115_a_start_and_a_deletion_cost_the_same_in_a_large_table),
        MEMORY(a_save_of_one_full_request_gets_extents),
        MEMORY(a_huge_file_is_measured_and_deleted_in_bounded_steps),
        MEMORY(a_scan_has_one_segment_open_and_fills_a_bounded_cache),
        MEMORY(P114_a_snapshot_keeps_no_file_that_was_written_after_it),
        MEMORY(P140_holes_need_no_sync_where_the_file_system_orders_them),
        MEMORY(P140_overwrites_get_a_flush_only_late_or_in_bulk_or_on_a_short_disk),
        MEMORY(P140_deletions_beside_overwrites_get_a_flush_at_once),
        MEMORY(returning_space_returns_if_only_a_part_is_in_the_log),
        MEMORY(P113_a_segment_that_could_not_be_emptied_is_not_reused),
        MEMORY(a_damaged_index_takes_writes_and_frees_no_live_extent),
        MEMORY(P115_a_start_with_a_damaged_index_fails_and_removes_no_link),
        MEMORY(a_write_can_neither_change_the_index_nor_forge_a_reference),
        MEMORY(the_batches_of_a_collection_have_the_row_applied),
        MEMORY(P130_a_refused_batch_appends_nothing),
        MEMORY(P130_a_batch_that_is_refused_after_its_append_is_then_stored_whole),
        MEMORY(P130_the_current_segment_is_freed_without_a_compaction_of_the_log),
        DISK(iter_now_does_not_wait_for_the_extents_of_a_deleted_range),
        DISK(P114_readers_see_whole_files_beside_a_writer_and_the_collection),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
