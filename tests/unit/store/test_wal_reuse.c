/* Logs that reuse their segments (P109). test_wal_crash.c has the power cuts. */
#include "tests/unit/wal_world.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/disk_marks.h"
#include "store/wal/internal.h"

#define SEGMENT_BYTES ((uint64_t)128 << 10)
#define BOUND_BYTES (WAL_SPARES_SEGMENTS * SEGMENT_BYTES)
#define TOTAL_BYTES (100ull << 30)
#define AMPLE_BYTES (50ull << 30)

static void must(enum rgkv_err err) { assert_int_equal(err, RGKV_OK); }

static void sweep(struct world *w, uint64_t now_us)
{
    wal_spares_sweep(w->options.spares, now_us, AMPLE_BYTES, TOTAL_BYTES);
}

static int set_up_spares(void **state)
{
    set_up(state);
    struct world *w = *state;
    vfs_mem_preallocate_grows(w->vfs, true);
    w->options.segment_bytes = SEGMENT_BYTES;
    w->options.spares = wal_spares_new(w->vfs, WAL_SPARES_NAME, SEGMENT_BYTES, 1);
    sweep(w, 0);
    reopen(w);
    return 0;
}

static uint64_t held_bytes(struct world *w)
{
    return wal_spares_free_bytes(w->options.spares, AMPLE_BYTES, TOTAL_BYTES) - AMPLE_BYTES;
}

static uint64_t segments_used(struct world *w)
{
    return vfs_mem_used(w->vfs) - vfs_mem_file_used(w->vfs, DIR "/" WAL_SEAL_NAME);
}

static int tear_down_spares(void **state)
{
    struct world *w = *state;
    wal_close(w->wal);
    w->wal = NULL;
    wal_spares_release(w->options.spares, 0);
    assert_int_equal(held_bytes(w), 0);
    wal_spares_free(w->options.spares);
    return tear_down(state);
}

static struct wal_segment last(struct world *w) { return *wal_last_segment(w->wal); }

static void append(struct world *w)
{
    struct wal_batch b = {0};
    wal_model_append(&w->model, &b, wal_model_last(&w->model) + 1, 5, 1);
    must(wal_commit(w->wal, &b));
    wal_batch_release(&b);
}

static void fill_segments(struct world *w, unsigned n)
{
    for (uint64_t end = last(w).number + n; last(w).number < end;)
        append(w);
}

static void compact(struct world *w) { must(wal_compact(w->wal, wal_model_last(&w->model), NULL)); }

/* The log is then one empty reused segment, and further spares wait. */
static void begin_reuse(struct world *w)
{
    fill_segments(w, 4);
    compact(w);
    append(w);
    compact(w);
    assert_true(wal_slack_bytes(w->wal) > SEGMENT_BYTES / 2);
}

static const char *path_of(uint64_t number)
{
    static char path[64];
    snprintf(path, sizeof(path), DIR "/%016" PRIx64 ".wal", number);
    return path;
}

static struct buf read_segment(struct world *w, uint64_t number)
{
    struct vfs_file *f;
    struct buf content = {0};
    must(w->vfs->ops->open(w->vfs, path_of(number), false, &f));
    must(w->vfs->ops->read(f, 0, w->vfs->ops->size(f), &content));
    w->vfs->ops->close(f);
    return content;
}

static void write_file(struct world *w, const char *path, bool create, uint64_t offset, struct bytes data)
{
    struct vfs_file *f;
    must(w->vfs->ops->open(w->vfs, path, create, &f));
    must(w->vfs->ops->write_at(f, offset, data));
    w->vfs->ops->close(f);
}

static void flip(struct world *w, uint64_t number, uint64_t offset)
{
    assert_true(vfs_mem_corrupt(w->vfs, path_of(number), offset, 0));
}

static void assert_recovers(struct world *w)
{
    reopen(w);
    assert_true(wal_model_matches(&w->model, &w->recovered));
}

static void assert_damaged(struct world *w, uint64_t number, uint64_t offset)
{
    char text[128];
    snprintf(text, sizeof(text), "%s is damaged at offset %" PRIu64 ":", path_of(number), offset);
    assert_int_equal(open_log(w), RGKV_DAMAGED);
    assert_non_null(strstr(buf_string(&w->why), text));
}

/* ---- old bytes, torn ends and damage ---- */

static void old_bytes_are_neither_entries_nor_a_torn_write(void **state)
{
    struct world *w = *state;
    begin_reuse(w);
    fill_segments(w, 2);
    assert_recovers(w);
    assert_int_equal(w->recovered.torn_bytes, 0);
    assert_int_equal(wal_slack_bytes(w->wal), 0);
}

/* The worst old bytes are the log's own future: a user's value or a disk that was set back could hold them. */
static void batches_made_for_the_same_header_do_not_count(void **state)
{
    struct world *w = *state;
    struct buf future = {0};
    buf_put_u8(&future, 0);
    for (unsigned life = 0; life < 3; life++) {
        must(w->vfs->ops->remove_tree(w->vfs, DIR));
        wal_model_release(&w->model);
        write_file(w, "old", true, 0, buf_bytes(&future));
        assert_true(wal_spares_keep(w->options.spares, "old"));
        reopen(w);
        assert_true(w->wal->overwrites);
        assert_recovers(w);
        while (last(w).bytes < SEGMENT_BYTES / 2)
            append(w);
        buf_release(&future);
        future = read_segment(w, 1);
    }
    buf_release(&future);
}

static void a_torn_batch_is_cut_and_reported(void **state)
{
    struct world *w = *state;
    begin_reuse(w);
    uint64_t start = last(w).bytes, n_entries = w->model.n;
    append(w);
    uint64_t end = last(w).bytes;
    flip(w, last(w).number, end - 1);
    w->model.n = n_entries;
    assert_recovers(w);
    assert_int_equal(w->recovered.torn_bytes, end - start);
}

/* The first write loses its first block, so it looks like old bytes. Of the second write only that block arrives. */
static void two_torn_writes_at_one_offset_make_no_batch(void **state)
{
    struct world *w = *state;
    struct wal_batch b = {0};
    begin_reuse(w);
    uint64_t number = last(w).number;
    struct buf before = read_segment(w, number);
    wal_model_append(&w->model, &b, wal_model_last(&w->model) + 1, 200, 1);
    must(wal_commit(w->wal, &b));
    w->model.n -= 200;
    struct buf after = read_segment(w, number);
    write_file(w, path_of(number), false, 0, bytes_of(before.data, WAL_BLOCK_BYTES));
    assert_recovers(w);
    write_file(w, path_of(number), false, 0, bytes_of(after.data, WAL_BLOCK_BYTES));
    assert_recovers(w);
    wal_batch_release(&b);
    buf_release(&before);
    buf_release(&after);
}

static void damage_to_any_header_or_batch_before_the_last_is_found(void **state)
{
    struct world *w = *state;
    struct {
        uint64_t number, from, to;
    } parts[400];
    unsigned n = 0;
    begin_reuse(w);
    for (uint64_t first = last(w).number; last(w).number == first || last(w).bytes < SEGMENT_BYTES / 10; n++) {
        struct wal_segment before = last(w);
        append(w);
        assert_true(n < ARRAY_LEN(parts) && w->wal->overwrites);
        parts[n].number = last(w).number;
        parts[n].from = last(w).number == before.number ? before.bytes : WAL_SEGMENT_HEADER_BYTES;
        parts[n].to = last(w).bytes;
    }
    append(w);
    for (unsigned i = 0; i < n; i++) {
        uint64_t offsets[] = {i % WAL_SEGMENT_HEADER_BYTES, parts[i].from + i % WAL_BATCH_HEADER_BYTES,
                              parts[i].to - 1};
        for (unsigned k = 0; k < ARRAY_LEN(offsets); k++) {
            flip(w, parts[i].number, offsets[k]);
            assert_damaged(w, parts[i].number, k ? parts[i].from : 0);
            flip(w, parts[i].number, offsets[k]);
        }
    }
    assert_recovers(w);
}

/* The disk has acknowledged writes, but still has the bytes from before. */
static void lose_writes(struct world *w, uint64_t lost_bytes, bool starts_segment)
{
    begin_reuse(w);
    append(w);
    struct wal_segment s = last(w);
    struct buf before = read_segment(w, s.number);
    while (last(w).bytes < SEGMENT_BYTES / 2)
        append(w);
    fill_segments(w, starts_segment);
    write_file(w, path_of(s.number), false, 0, bytes_of(before.data, MIN(before.len, lost_bytes)));
    assert_damaged(w, s.number, s.bytes);
    buf_release(&before);
}

static void lost_writes_before_a_later_batch_are_damage(void **state) { lose_writes(*state, SEGMENT_BYTES / 4, false); }
static void lost_writes_before_a_later_segment_are_damage(void **state) { lose_writes(*state, UINT64_MAX, true); }

/* ---- cost ---- */

static const struct vfs_ops *plain_ops;

static enum rgkv_err write_to_block_end(struct vfs_file *f, uint64_t offset, struct bytes data)
{
    assert_int_equal(wal_block_rest(offset + data.len), 0);
    return plain_ops->write_at(f, offset, data);
}

static enum rgkv_err reserve_within_file(struct vfs_file *f, uint64_t len)
{
    assert_true(len <= plain_ops->size(f));
    return RGKV_OK;
}

static void a_steady_log_grows_no_file_and_ends_each_write_at_a_block(void **state)
{
    struct world *w = *state;
    plain_ops = w->vfs->ops;
    static struct vfs_ops checked;
    checked = *plain_ops;
    checked.write_at = write_to_block_end;
    checked.preallocate = reserve_within_file;
    for (unsigned round = 0; round < 10; round++) {
        w->vfs->ops = round < 5 ? plain_ops : &checked;
        fill_segments(w, 4);
        compact(w);
    }
    w->vfs->ops = plain_ops;
    assert_int_equal(wal_bytes(w->wal) + held_bytes(w), segments_used(w));
}

/* ---- space ---- */

static void spares_and_the_slack_of_many_logs_share_one_bound(void **state)
{
    struct world *w = *state;
    struct wal *idle[2 * WAL_SPARES_SEGMENTS];
    fill_segments(w, 2 * WAL_SPARES_SEGMENTS);
    for (unsigned i = 0; i < ARRAY_LEN(idle); i++) {
        const char dir[] = {(char)('a' + i), 0};
        fill_segments(w, 1);
        compact(w);
        must(wal_open(w->vfs, dir, &identity, &w->options, &idle[i], &w->recovered, &w->why));
        assert_in_range(held_bytes(w), BOUND_BYTES / 2, BOUND_BYTES);
    }
    for (unsigned i = 0; i < ARRAY_LEN(idle); i++)
        wal_close(idle[i]);
}

static void assert_all_goes(struct world *w, uint64_t now_us)
{
    assert_true(wal_spares_slack_is_due(w->options.spares, 0, now_us));
    wal_release_slack(w->wal);
    assert_int_equal(held_bytes(w), 0);
    assert_int_equal(segments_used(w), wal_bytes(w->wal) - last(w).bytes + w->wal->reserved);
}

static void a_short_disk_gets_all_back_and_the_log_keeps_its_reserve(void **state)
{
    struct world *w = *state;
    uint64_t free_bytes = disk_mark_bytes(TOTAL_BYTES, MARK_STEP) + BOUND_BYTES;
    begin_reuse(w);
    fill_segments(w, 2);
    assert_int_equal(wal_spares_free_bytes(w->options.spares, free_bytes, TOTAL_BYTES), free_bytes);
    wal_spares_sweep(w->options.spares, 0, free_bytes, TOTAL_BYTES);
    assert_all_goes(w, 0);
    assert_true(w->wal->reserved >= last(w).bytes + WAL_RESERVE_BYTES);
    assert_recovers(w);
    compact(w);
    assert_int_equal(held_bytes(w), 0);
}

static void idle_logs_give_all_back(void **state)
{
    struct world *w = *state;
    begin_reuse(w);
    sweep(w, 0);
    sweep(w, WAL_SPARES_IDLE_US - 1);
    assert_true(held_bytes(w) > wal_slack_bytes(w->wal));
    assert_false(wal_spares_slack_is_due(w->options.spares, 0, WAL_SPARES_IDLE_US - 1));
    sweep(w, WAL_SPARES_IDLE_US);
    assert_all_goes(w, WAL_SPARES_IDLE_US);
}

static void assert_nothing_is_kept(struct world *w)
{
    fill_segments(w, 2);
    compact(w);
    assert_all_goes(w, WAL_SPARES_IDLE_US);
}

static void nothing_is_kept_for_a_while_after_a_write_found_no_space(void **state)
{
    struct world *w = *state;
    begin_reuse(w);
    wal_spares_release(w->options.spares, 0);
    sweep(w, WAL_SPARES_PAUSE_US - 1);
    assert_nothing_is_kept(w);
    sweep(w, WAL_SPARES_PAUSE_US);
    begin_reuse(w);
}

static bool cannot_overwrite(struct vfs_file *f) { return false; }

static void a_file_that_cannot_be_overwritten_is_deleted(void **state)
{
    struct world *w = *state;
    static struct vfs_ops ops;
    ops = *w->vfs->ops;
    ops.can_overwrite = cannot_overwrite;
    w->vfs->ops = &ops;
    assert_nothing_is_kept(w);
}

static void the_log_survives_the_deletion_of_its_spares(void **state)
{
    struct world *w = *state;
    begin_reuse(w);
    must(w->vfs->ops->remove_tree(w->vfs, WAL_SPARES_NAME));
    fill_segments(w, 2);
    assert_recovers(w);
}

static void no_space_in_a_reused_file_leaves_the_log_usable(void **state)
{
    struct world *w = *state;
    struct wal_batch b = {0};
    begin_reuse(w);
    wal_model_append(&w->model, &b, wal_model_last(&w->model) + 1, 1, 1);
    vfs_mem_fail(w->vfs, VFS_MEM_WRITE, 1, RGKV_NO_SPACE);
    assert_int_equal(wal_commit(w->wal, &b), RGKV_NO_SPACE);
    must(wal_commit(w->wal, &b));
    wal_batch_release(&b);
    vfs_mem_fail(w->vfs, VFS_MEM_WRITE, 1, RGKV_NO_SPACE);
    compact(w);
    append(w);
    vfs_mem_fail(w->vfs, VFS_MEM_RENAME, 1, RGKV_NO_SPACE);
    compact(w);
    append(w);
    assert_recovers(w);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up_spares, tear_down_spares)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(old_bytes_are_neither_entries_nor_a_torn_write),
        TEST(batches_made_for_the_same_header_do_not_count),
        TEST(a_torn_batch_is_cut_and_reported),
        TEST(two_torn_writes_at_one_offset_make_no_batch),
        TEST(damage_to_any_header_or_batch_before_the_last_is_found),
        TEST(lost_writes_before_a_later_batch_are_damage),
        TEST(lost_writes_before_a_later_segment_are_damage),
        TEST(a_steady_log_grows_no_file_and_ends_each_write_at_a_block),
        TEST(spares_and_the_slack_of_many_logs_share_one_bound),
        TEST(a_short_disk_gets_all_back_and_the_log_keeps_its_reserve),
        TEST(idle_logs_give_all_back),
        TEST(nothing_is_kept_for_a_while_after_a_write_found_no_space),
        TEST(a_file_that_cannot_be_overwritten_is_deleted),
        TEST(the_log_survives_the_deletion_of_its_spares),
        TEST(no_space_in_a_reused_file_leaves_the_log_usable),
    };
    return cmocka_run_group_tests_name("wal_reuse", tests, NULL, NULL);
}
