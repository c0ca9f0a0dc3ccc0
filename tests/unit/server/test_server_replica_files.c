/* What a replica has on the disk: installed, deleted or lost, all of it is told from half of it at the next open. */
#include "tests/unit/unit.h"

#include "base/prng.h"
#include "node/request/apply.h"
#include "rows/rows.h"
#include "server/replica_files.h"
#include "store/smallfile.h"
#include "tests/unit/store_dir.h"

/* One replica's files on the real disk; a "crash" is a close (what must be durable by then was synced by the calls). */
struct disk {
    struct vfs *vfs;
    struct table_rocks_shared *shared;
    struct replica_files files;
    struct buf why;
};

static void files_init(struct disk *d)
{
    d->files = (struct replica_files){.vfs = d->vfs, .shared = d->shared, .identity = {1, 2, 3, 4}, .blank = true};
    snprintf(d->files.dir, sizeof(d->files.dir), "%s", in_store_dir("replicas/2-3-4"));
}

static int setup(void **state)
{
    struct disk *d = mem_zalloc(sizeof(*d));
    assert_int_equal(store_dir_make(NULL), 0);
    d->vfs = vfs_posix_new();
    d->shared = table_rocks_shared_new(8u << 20, 0);
    assert_int_equal(replica_files_prepare(d->vfs, in_store_dir("replicas"), &d->why), RGKV_OK);
    files_init(d);
    *state = d;
    return 0;
}

static int teardown(void **state)
{
    struct disk *d = *state;
    replica_files_close(&d->files);
    table_rocks_shared_free(d->shared);
    vfs_posix_free(d->vfs);
    buf_release(&d->why);
    mem_free(d);
    return store_dir_remove(NULL);
}

static void open_again(struct disk *d, struct wal_recovered *ret_r)
{
    struct wal_recovered r = {0};
    replica_files_close(&d->files);
    files_init(d);
    enum rgkv_err err = replica_files_open(&d->files, &r, &d->why);
    if (err)
        fail_msg("%.*s", (int)d->why.len, (const char *)d->why.data);
    if (ret_r)
        *ret_r = r;
    else
        wal_recovered_release(&r);
}

static void table_set(struct table *t, const char *value)
{
    struct table_change c = {.kind = TABLE_PUT, .key = bytes_str("k"), .value = bytes_str(value)};
    assert_int_equal(table_write(t, &c, 1), RGKV_OK);
}

static void table_set_applied(struct table *t, uint64_t index, uint64_t term)
{
    struct buf row = {0};
    applied_row_encode(&row, index, term, &(struct raft_config){.n = 1, .members = {{.id = 4, .node = 1, .voter = true, .addr = "a:1"}}});
    assert_int_equal(table_write(t, &(struct table_change){TABLE_PUT, bytes_str(TABLE_APPLIED_KEY), buf_bytes(&row)}, 1), RGKV_OK);
    buf_release(&row);
}

static void table_holds(struct table *t, const char *value)
{
    struct buf out = {0};
    assert_int_equal(table_get(t, NULL, bytes_str("k"), &out), value ? RGKV_OK : RGKV_NOT_FOUND);
    assert_true(bytes_eq(buf_bytes(&out), bytes_str(value ? value : "")));
    buf_release(&out);
}

static void log_entries(struct disk *d, uint64_t first, unsigned n)
{
    struct wal_batch b = {0};
    for (unsigned i = 0; i < n; i++) {
        struct raft_entry e = {.index = first + i, .term = 1, .kind = RAFT_NOOP};
        wal_batch_add(&b, &e, 1, NULL, true);
    }
    struct raft_hard_state hard = {.term = 1, .vote = 4, .commit = first};
    wal_batch_add(&b, NULL, 0, &hard, true);
    assert_int_equal(wal_commit(d->files.wal, &b), RGKV_OK);
    wal_batch_release(&b);
}

static bool exists(struct disk *d, const char *name)
{
    struct buf names = {0};
    bool there = d->vfs->ops->list(d->vfs, in_store_dir(name), &names) == RGKV_OK;
    buf_release(&names);
    return there;
}

/* Five entries in the log, a table, and a snapshot that is about to take its place. */
static void with_incoming(struct disk *d)
{
    open_again(d, NULL);
    log_entries(d, 1, 5);
    table_set(d->files.table, "old");
    assert_int_equal(replica_files_incoming(&d->files, &d->why), RGKV_OK);
    table_set(d->files.incoming, "new");
    table_set_applied(d->files.incoming, 100, 2);
}

static void log_and_flushed_table_come_back_at_the_next_open(void **state)
{
    struct disk *d = *state;
    struct wal_recovered r;
    open_again(d, NULL);
    log_entries(d, 1, 5);
    table_set(d->files.table, "flushed");
    assert_int_equal(extent_table_flush(d->files.table), RGKV_OK);
    open_again(d, &r);
    table_holds(d->files.table, "flushed");
    assert_int_equal(r.n_entries, 5);
    assert_int_equal(r.hard_state.vote, 4);
    wal_recovered_release(&r);
}

static void an_installed_snapshot_is_the_table_and_the_log_begins_after_it(void **state)
{
    struct disk *d = *state;
    struct wal_recovered r;
    with_incoming(d);
    assert_int_equal(replica_files_install(&d->files, 100, 2, &d->why), RGKV_OK);
    table_holds(d->files.old, "old"); /* whoever used it may go on */
    table_holds(d->files.table, "new");
    assert_int_equal(replica_files_retire(&d->files, &d->why), RGKV_OK);
    assert_false(exists(d, "replicas/2-3-4/table.1"));
    open_again(d, &r);
    table_holds(d->files.table, "new");
    assert_int_equal(r.compacted_index, 100);
    assert_int_equal(r.compacted_term, 2);
    assert_int_equal(r.n_entries, 0);
    assert_int_equal(r.hard_state.vote, 4);
    wal_recovered_release(&r);
}

static const struct vfs_ops *real;

/* A disk on which files can be made, but not filled any more. */
static enum rgkv_err no_append(struct vfs_file *f, struct bytes data) { return RGKV_NO_SPACE; }
static enum rgkv_err no_preallocate(struct vfs_file *f, uint64_t len) { return RGKV_NO_SPACE; }

static void a_full_disk_holds_an_installation_up_and_it_goes_on_where_it_was(void **state)
{
    struct disk *d = *state;
    const struct vfs_ops *ops = d->vfs->ops;
    struct vfs_ops full = *ops;
    struct wal_recovered r;
    with_incoming(d);
    full.append = no_append;
    d->vfs->ops = &full;
    assert_int_equal(replica_files_install(&d->files, 100, 2, &d->why), RGKV_NO_SPACE); /* no pointer */
    assert_null(d->files.old);
    full.append = ops->append;
    full.preallocate = no_preallocate;
    assert_int_equal(replica_files_install(&d->files, 100, 2, &d->why), RGKV_NO_SPACE); /* no log */
    assert_int_equal(replica_files_install(&d->files, 100, 2, &d->why), RGKV_NO_SPACE);
    d->vfs->ops = ops;
    assert_int_equal(replica_files_install(&d->files, 100, 2, &d->why), RGKV_OK);
    table_holds(d->files.table, "new");
    log_entries(d, 101, 1);
    assert_int_equal(replica_files_retire(&d->files, &d->why), RGKV_OK);
    open_again(d, &r);
    table_holds(d->files.table, "new");
    assert_int_equal(r.compacted_index, 100);
    assert_int_equal(r.n_entries, 1);
    wal_recovered_release(&r);
}

static struct disk *full_disk;
static enum rgkv_err no_preallocate_beside_the_old_table(struct vfs_file *f, uint64_t len)
{
    return exists(full_disk, "replicas/2-3-4/table.1") ? RGKV_NO_SPACE : real->preallocate(f, len);
}

/* The table that was replaced is as large as what the disk lacks. */
static void a_full_disk_gets_the_space_of_the_replaced_table_for_the_log(void **state)
{
    struct disk *d = *state;
    struct wal_recovered r;
    struct vfs_ops ops;
    with_incoming(d);
    full_disk = d;
    real = d->vfs->ops;
    ops = *real;
    ops.preallocate = no_preallocate_beside_the_old_table;
    d->vfs->ops = &ops;
    assert_int_equal(replica_files_install(&d->files, 100, 2, &d->why), RGKV_OK);
    d->vfs->ops = real;
    table_holds(d->files.table, "new");
    assert_int_equal(replica_files_retire(&d->files, &d->why), RGKV_OK);
    open_again(d, &r);
    table_holds(d->files.table, "new");
    assert_int_equal(r.compacted_index, 100);
    wal_recovered_release(&r);
}

static void a_snapshot_that_was_not_installed_is_gone_after_a_crash(void **state)
{
    struct disk *d = *state;
    open_again(d, NULL);
    table_set(d->files.table, "old");
    assert_int_equal(extent_table_flush(d->files.table), RGKV_OK);
    assert_int_equal(replica_files_incoming(&d->files, &d->why), RGKV_OK);
    table_set(d->files.incoming, "half");
    assert_int_equal(extent_table_flush(d->files.incoming), RGKV_OK);
    open_again(d, NULL);
    table_holds(d->files.table, "old");
    assert_false(exists(d, "replicas/2-3-4/table.2"));
}

/* B26: the pointer is replaced, the log is not reset yet. */
static void a_crash_between_table_and_log_leaves_the_new_table_with_the_old_log(void **state)
{
    struct disk *d = *state;
    struct wal_recovered r;
    struct buf two = {0};
    with_incoming(d);
    assert_int_equal(extent_table_flush(d->files.incoming), RGKV_OK);
    buf_put_le64(&two, 2);
    assert_int_equal(small_file_write(d->vfs, in_store_dir("replicas/2-3-4/current"), buf_bytes(&two), &d->why), RGKV_OK);
    open_again(d, &r);
    table_holds(d->files.table, "new");
    assert_int_equal(r.n_kept, 5); /* the node compares with the table's row and asks for a reset */
    assert_false(exists(d, "replicas/2-3-4/table.1"));
    wal_recovered_release(&r);
    buf_release(&two);
}

static bool dir_synced;
static enum rgkv_err note_sync(struct vfs *v, const char *dir)
{
    dir_synced |= strcmp(dir, in_store_dir("replicas/2-3-4")) == 0;
    return real->sync_dir(v, dir);
}
static enum rgkv_err remove_later(struct vfs *v, const char *path)
{
    assert_true(dir_synced);
    return real->remove_tree(v, path);
}

/* Who replaced the pointer may have been killed before that was durable: a power cut may still show the old one. */
static void the_table_before_goes_only_when_the_pointer_to_the_new_one_is_durable(void **state)
{
    struct disk *d = *state;
    struct vfs_ops ops;
    struct buf two = {0};
    with_incoming(d);
    assert_int_equal(extent_table_flush(d->files.incoming), RGKV_OK);
    buf_put_le64(&two, 2);
    assert_int_equal(small_file_write(d->vfs, in_store_dir("replicas/2-3-4/current"), buf_bytes(&two), &d->why), RGKV_OK);
    buf_release(&two);
    real = d->vfs->ops;
    ops = *real;
    ops.sync_dir = note_sync;
    ops.remove_tree = remove_later;
    dir_synced = false;
    d->vfs->ops = &ops;
    open_again(d, NULL);
    d->vfs->ops = real;
    assert_true(dir_synced);
    assert_false(exists(d, "replicas/2-3-4/table.1"));
}

static void a_second_snapshot_replaces_the_first_one_that_was_not_finished(void **state)
{
    struct disk *d = *state;
    open_again(d, NULL);
    assert_int_equal(replica_files_incoming(&d->files, &d->why), RGKV_OK);
    table_set(d->files.incoming, "first");
    assert_int_equal(replica_files_incoming(&d->files, &d->why), RGKV_OK);
    table_holds(d->files.incoming, NULL);
    table_set(d->files.incoming, "second");
    table_set_applied(d->files.incoming, 7, 1);
    assert_int_equal(replica_files_install(&d->files, 7, 1, &d->why), RGKV_OK);
    assert_int_equal(replica_files_retire(&d->files, &d->why), RGKV_OK);
    open_again(d, NULL);
    table_holds(d->files.table, "second");
}

static void a_deleted_replica_is_gone_and_may_be_deleted_again(void **state)
{
    struct disk *d = *state;
    open_again(d, NULL);
    log_entries(d, 1, 5);
    assert_int_equal(replica_files_delete(&d->files, &d->why), RGKV_OK);
    assert_false(exists(d, "replicas/2-3-4"));
    assert_false(exists(d, "replicas/2-3-4.dead"));
    assert_int_equal(replica_files_delete(&d->files, &d->why), RGKV_OK);
}

static void half_of_a_deleted_replica_is_cleared_away_at_the_next_start(void **state)
{
    struct disk *d = *state;
    open_again(d, NULL);
    replica_files_close(&d->files);
    assert_int_equal(d->vfs->ops->rename(d->vfs, in_store_dir("replicas/2-3-4"), in_store_dir("replicas/2-3-4.dead")), RGKV_OK);
    assert_int_equal(replica_files_prepare(d->vfs, in_store_dir("replicas"), &d->why), RGKV_OK);
    assert_false(exists(d, "replicas/2-3-4.dead"));
}

static void a_copy_is_replaced_after_the_directory_of_all_copies_has_vanished(void **state)
{
    struct disk *d = *state;
    open_again(d, NULL);
    assert_int_equal(rename(in_store_dir("replicas"), in_store_dir("lost+found")), 0);
    assert_int_equal(replica_files_delete(&d->files, &d->why), RGKV_OK);
    open_again(d, NULL);
    log_entries(d, 1, 1);
}

static void P1_a_log_that_was_lost_is_lost_at_every_start(void **state)
{
    struct disk *d = *state;
    struct wal_recovered r = {0};
    open_again(d, NULL);
    log_entries(d, 1, 3);
    replica_files_close(&d->files);
    assert_int_equal(d->vfs->ops->remove_tree(d->vfs, in_store_dir("replicas/2-3-4/wal")), RGKV_OK);
    for (unsigned start = 0; start < 3; start++) {
        files_init(d);
        d->files.blank = false;
        assert_int_equal(replica_files_open(&d->files, &r, &d->why), RGKV_OK);
        assert_true(r.created && !d->files.wal && !d->files.table);
        replica_files_close(&d->files);
    }
    assert_int_equal(replica_files_delete(&d->files, &d->why), RGKV_OK);
    assert_false(exists(d, "replicas/2-3-4"));
}

static void a_log_of_another_member_is_refused_with_a_sentence(void **state)
{
    struct disk *d = *state;
    struct wal_recovered r = {0};
    open_again(d, NULL);
    log_entries(d, 1, 1);
    replica_files_close(&d->files);
    d->files.identity.member = 5;
    assert_int_equal(replica_files_open(&d->files, &r, &d->why), RGKV_CONFLICT);
    assert_true(d->why.len > 10);
    assert_null(d->files.wal);
}

static void a_damaged_pointer_is_told_and_nothing_is_opened(void **state)
{
    struct disk *d = *state;
    struct wal_recovered r = {0};
    open_again(d, NULL);
    replica_files_close(&d->files);
    assert_int_equal(small_file_write(d->vfs, in_store_dir("replicas/2-3-4/current"), bytes_str("abc"), &d->why), RGKV_OK);
    assert_int_equal(replica_files_open(&d->files, &r, &d->why), RGKV_DAMAGED);
    assert_non_null(memmem(d->why.data, d->why.len, "current", 7));
    assert_true(exists(d, "replicas/2-3-4/table.1"));
}

static void a_lost_pointer_is_told_and_the_table_that_it_named_is_not_removed(void **state)
{
    struct disk *d = *state;
    struct wal_recovered r = {0};
    open_again(d, NULL);
    assert_int_equal(replica_files_incoming(&d->files, &d->why), RGKV_OK);
    table_set(d->files.incoming, "new");
    assert_int_equal(replica_files_install(&d->files, 7, 1, &d->why), RGKV_OK);
    assert_int_equal(replica_files_retire(&d->files, &d->why), RGKV_OK);
    replica_files_close(&d->files);
    assert_int_equal(d->vfs->ops->unlink(d->vfs, in_store_dir("replicas/2-3-4/current")), RGKV_OK);
    assert_int_equal(replica_files_open(&d->files, &r, &d->why), RGKV_DAMAGED);
    assert_non_null(memmem(d->why.data, d->why.len, "current", 7));
    assert_true(exists(d, "replicas/2-3-4/table.2"));
}

/* Ends the log as a killed process does. */
static void kill_log(struct disk *d)
{
    wal_close(d->files.wal);
    d->files.wal = NULL;
}

/* The first record of the first batch begins at byte 192 (store/wal/format.h). */
static void expect_damage_in_the_only_write(struct disk *d)
{
    struct wal_recovered r;
    replica_files_close(&d->files);
    FILE *segment = fopen(in_store_dir("replicas/2-3-4/wal/0000000000000001.wal"), "r+");
    assert_non_null(segment);
    assert_true(!fseek(segment, 200, SEEK_SET) && fputc(0xff, segment) != EOF && !fclose(segment));
    files_init(d);
    assert_int_equal(replica_files_open(&d->files, &r, &d->why), RGKV_OK);
    assert_true(r.n_entries == 0 && r.lost.index == 5);
}

static void P117_a_stop_seals_the_log(void **state)
{
    open_again(*state, NULL);
    log_entries(*state, 1, 5);
    expect_damage_in_the_only_write(*state);
}

static void P117_a_start_seals_the_log(void **state)
{
    open_again(*state, NULL);
    log_entries(*state, 1, 5);
    kill_log(*state);
    open_again(*state, NULL);
    kill_log(*state);
    expect_damage_in_the_only_write(*state);
}

/* ---- the sizes of extents ---- */

#define FILE_CHUNKS 32u
#define FILE_BYTES (FILE_CHUNKS * VALUE_CHUNK_BYTES)

/* Each chunk has its own entry. Generation 1 begins at index 1. */
static void store_file(struct disk *d, uint64_t generation)
{
    struct raft_entry entries[FILE_CHUNKS];
    struct rowkey keys[FILE_CHUNKS];
    struct table_change rows[FILE_CHUNKS];
    struct wal_batch b = {0};
    struct prng prng;
    prng_init(&prng, generation);
    for (unsigned i = 0; i < FILE_CHUNKS; i++) {
        struct buf row = {0};
        buf_put_le32(&row, 0);
        while (row.len < VALUE_CHUNK_BYTES)
            buf_put_le64(&row, prng_next(&prng));
        entries[i] = (struct raft_entry){.index = (generation - 1) * FILE_CHUNKS + i + 1, .term = 1, .kind = RAFT_COMMAND,
                                         .payload = blob_new(buf_bytes(&row))};
        keys[i] = row_data(0, generation, i, 1);
        rows[i] = (struct table_change){TABLE_PUT, rowkey_bytes(&keys[i]), blob_bytes(entries[i].payload)};
        buf_release(&row);
    }
    wal_batch_add(&b, entries, FILE_CHUNKS, &(struct raft_hard_state){.term = 1}, true);
    assert_int_equal(wal_commit(d->files.wal, &b), RGKV_OK);
    extent_table_offer(d->files.table, entries, FILE_CHUNKS);
    assert_int_equal(table_write(d->files.table, rows, FILE_CHUNKS), RGKV_OK);
    extent_table_offer(d->files.table, NULL, 0);
    wal_batch_release(&b);
    for (unsigned i = 0; i < FILE_CHUNKS; i++)
        blob_unref(entries[i].payload);
}

/* Also shows that an idle table wants no further job. */
static void collect_all(struct disk *d)
{
    bool more;
    for (unsigned steps = 0; d->files.table->ops->has_garbage(d->files.table); steps++) {
        assert_true(steps < 100);
        assert_int_equal(replica_table_collect(d->files.table, TABLE_HAS_ROOM, 1, &more, &d->why), RGKV_OK);
    }
}

static void sizes_in_files_are(struct disk *d, unsigned table, unsigned logged_live, unsigned logged_dead)
{
    struct table *t = d->files.table;
    assert_int_equal(t->ops->range_bytes(t, bytes_of("\0", 1), bytes_str("\xff\xff\xff")) / FILE_BYTES, table);
    assert_int_equal(t->ops->logged_live_bytes(t), logged_live * FILE_BYTES);
    assert_int_equal(t->ops->logged_garbage_bytes(t), logged_dead * FILE_BYTES);
}

static void a_dead_extent_counts_for_the_log_and_then_for_the_table_until_it_is_freed(void **state)
{
    struct disk *d = *state;
    struct rowkey from = row_data(0, 1, 0, UINT64_MAX), to = row_data(0, 2, 0, UINT64_MAX);
    const struct table_change removal = {TABLE_DELETE_RANGE, rowkey_bytes(&from), .end = rowkey_bytes(&to)};
    open_again(d, NULL);
    store_file(d, 1);
    store_file(d, 2);
    sizes_in_files_are(d, 2, 2, 0);
    assert_int_equal(table_write(d->files.table, &removal, 1), RGKV_OK);
    collect_all(d);
    sizes_in_files_are(d, 1, 1, 1);
    assert_int_equal(extent_table_flush(d->files.table), RGKV_OK);
    open_again(d, NULL);
    sizes_in_files_are(d, 1, 1, 1);
    for (uint64_t last = 2 * FILE_CHUNKS; last < 2 * FILE_CHUNKS + 2; last++) {
        log_entries(d, last + 1, 1); /* An entry comes during each flush. */
        assert_int_equal(wal_compact(d->files.wal, last, NULL), RGKV_OK);
    }
    sizes_in_files_are(d, 2, 0, 0);
    collect_all(d);
    sizes_in_files_are(d, 1, 0, 0);
}

int main(void)
{
#define T(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        T(log_and_flushed_table_come_back_at_the_next_open),
        T(an_installed_snapshot_is_the_table_and_the_log_begins_after_it),
        T(a_full_disk_holds_an_installation_up_and_it_goes_on_where_it_was),
        T(a_full_disk_gets_the_space_of_the_replaced_table_for_the_log),
        T(a_snapshot_that_was_not_installed_is_gone_after_a_crash),
        T(a_lost_pointer_is_told_and_the_table_that_it_named_is_not_removed),
        T(a_crash_between_table_and_log_leaves_the_new_table_with_the_old_log),
        T(the_table_before_goes_only_when_the_pointer_to_the_new_one_is_durable),
        T(a_second_snapshot_replaces_the_first_one_that_was_not_finished),
        T(a_deleted_replica_is_gone_and_may_be_deleted_again),
        T(half_of_a_deleted_replica_is_cleared_away_at_the_next_start),
        T(a_copy_is_replaced_after_the_directory_of_all_copies_has_vanished),
        T(P1_a_log_that_was_lost_is_lost_at_every_start),
        T(P117_a_stop_seals_the_log),
        T(P117_a_start_seals_the_log),
        T(a_log_of_another_member_is_refused_with_a_sentence),
        T(a_damaged_pointer_is_told_and_nothing_is_opened),
        T(a_dead_extent_counts_for_the_log_and_then_for_the_table_until_it_is_freed),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
