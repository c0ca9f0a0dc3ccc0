/* Reads that must not wait for a disk: their results, and how much is prefetched for them. */
#include "tests/unit/kv_help.h"

#include "kv/fs/fs.h"
#include "kv/lock/protocol.h"
#include "kv/txn/txn.h"
#include "rows/cold.h"

static struct table_ops ops;
static const struct table_ops *plain_ops;

/* The test may replace functions of its table in `ops`. */
static struct rig *add_names(struct rig *r, unsigned n)
{
    for (unsigned i = 0; i < n; i++) {
        char name[16];
        snprintf(name, sizeof name, "%04u", i);
        assert_int_equal(put(r, name, "value"), RGKV_OK);
    }
    rig_save(r);
    plain_ops = r->table->ops;
    ops = *plain_ops;
    r->table->ops = &ops;
    return r;
}

static struct rig *with_names(unsigned n) { return add_names(rig_new(1), n); }

/* Lists the root into r->reply. */
static enum rgkv_err list_now(struct rig *r, unsigned most, struct buf *cold)
{
    struct kv_request q = {.op = KV_LIST, .list.names_max = most};
    buf_clear(&r->out);
    return kv_read_now(r->kv, &q, &r->out, &r->reply, cold);
}

static const struct table_snapshot *before_deletion;
static struct table_iter *iter_with_deleted_rows(struct table *t, struct bytes from, struct bytes to)
{
    return table_iter(t, before_deletion, from, to);
}

static void a_listing_has_no_name_that_a_range_deletion_took(void **state)
{
    struct rig *r = with_names(2);
    struct table_snapshot *snapshot = table_snapshot(r->table);
    struct rowkey from = row_meta(0, bytes_str("0000")), to = row_meta(0, bytes_str("0001"));
    struct buf cold = {0};
    assert_int_equal(
        table_write(r->table, &(struct table_change){TABLE_DELETE_RANGE, rowkey_bytes(&from), .end = rowkey_bytes(&to)},
                    1),
        RGKV_OK);
    rig_reopen(r);
    before_deletion = snapshot;
    ops.iter_now = iter_with_deleted_rows;
    for (unsigned i = 0; i < 2; i++) { /* the second one may use gaps of the first */
        struct kv_dirent d;
        assert_int_equal(list_now(r, 0, &cold), RGKV_OK);
        struct reader names = reader_of(r->reply.data);
        assert_true(kv_dirent_next(&names, &d) && bytes_eq(d.name, bytes_str("0001")));
        assert_false(kv_dirent_next(&names, &d));
    }
    table_snapshot_free(r->table, snapshot);
    rig_free(r);
}

static unsigned rows_read;
static bool counting_next(struct table_iter *i)
{
    bool there = plain_ops->iter_next(i);
    rows_read += there;
    return there;
}

static unsigned rows_warmed(struct rig *r, struct buf *cold)
{
    ops.iter_next = counting_next;
    rows_read = 0;
    kv_prefetch(r->table, buf_bytes(cold));
    buf_release(cold);
    return rows_read;
}

static void a_few_names_of_a_large_directory_read_a_few_rows(void **state)
{
    struct rig *r = with_names(200);
    struct buf cold = {0};
    table_mem_cold(r->table, 1);
    assert_int_equal(list_now(r, 8, &cold), RGKV_PENDING);
    assert_in_range(rows_warmed(r, &cold), 9, 12);
    rig_free(r);
}

static void a_name_in_memory_does_not_hide_missed_names_before_it(void **state)
{
    struct rig *r = with_names(3);
    struct buf cold = {0};
    r->alone = true;
    assert_int_equal(put(r, "last", "unsaved"), RGKV_OK);
    table_mem_cold(r->table, 1);
    assert_int_equal(list_now(r, 0, &cold), RGKV_PENDING);
    assert_int_equal(rows_warmed(r, &cold), 3);
    rig_free(r);
}

static enum rgkv_err get_from_disk(struct table *t, struct bytes key, struct buf *out)
{
    return table_get(t, NULL, key, out);
}

static void a_write_in_place_does_not_read_the_old_versions_of_its_chunk(void **state)
{
    static const uint8_t chunk[VALUE_CHUNK_BYTES];
    struct rig *r = add_names(rig_new_before_large(1), 1);
    struct buf cold = {0};
    assert_int_equal(append(r, "0000", bytes_of(chunk, sizeof chunk)), RGKV_OK);
    for (unsigned i = 0; i < 5 * CHUNK_ROWS_MAX; i++)
        assert_int_equal(patch(r, "0000", i, bytes_str("x")), RGKV_OK);
    rig_save(r);
    chunk_counts_forget(&r->kv->rows);
    table_mem_cold(r->table, 1);
    ops.get_now = get_from_disk; /* only the scan misses rows */
    struct kv_command c = {.kind = KV_REQUEST, .request = ask(KV_PATCH, "0000")};
    c.request.ranges = &(struct kv_range){.offset = 1, .len = 1};
    c.request.n_ranges = 1;
    assert_false(kv_is_cached(r->kv, &c, 0, &cold));
    assert_in_range(rows_warmed(r, &cold), CHUNK_ROWS_MAX, CHUNK_ROWS_MAX + 2);
    rig_free(r);
}

/* Returns a transaction that removes the names from `first` on. It borrows from `data`. */
static struct kv_request removal_of(unsigned first, unsigned n, struct buf *data)
{
    buf_clear(data);
    txn_caller_put(data, &(struct txn_caller){0});
    for (unsigned i = first; i < first + n; i++) {
        char name[16];
        snprintf(name, sizeof name, "%04u", i);
        txn_line_put(data, &(struct txn_line){.verb = TXN_REMOVE, .number = i + 1, .key = bytes_str(name)});
    }
    return (struct kv_request){.op = KV_TXN, .data = buf_bytes(data)};
}

static unsigned names_looked_up;
static enum rgkv_err counting_get(struct table *t, struct bytes key, struct buf *out)
{
    names_looked_up += key.data[2] == ROW_META;
    return plain_ops->get_now(t, key, out);
}

static void a_transaction_on_neighbouring_names_scans_them(void **state)
{
    struct rig *r = with_names(200);
    struct buf cold = {0}, data = {0};
    const struct kv_command c = {.kind = KV_REQUEST, .request = removal_of(50, 100, &data)};
    rig_reopen(r);
    ops.get_now = counting_get;
    table_mem_cold(r->table, 1);
    assert_false(kv_is_cached(r->kv, &c, 0, &cold));
    assert_int_equal(rows_warmed(r, &cold), 100);
    table_mem_cold(r->table, 0);
    assert_true(kv_is_cached(r->kv, &c, 1, &cold));
    assert_int_equal(names_looked_up, 0);
    buf_release(&data);
    rig_free(r);
}

static void a_listing_after_many_removals_steps_over_only_the_last_ones(void **state)
{
    struct rig *r = with_names(1001);
    struct buf cold = {0}, data = {0};
    r->alone = true; /* A save would take the removed names out of the test's table. */
    for (unsigned first = 0; first < 1000; first += 100) {
        const struct kv_command c = {.kind = KV_REQUEST, .request = removal_of(first, 100, &data)};
        assert_true(kv_is_cached(r->kv, &c, 0, &cold));
        assert_int_equal(rig_do(r, c.request), RGKV_OK);
    }
    ops.iter_next = counting_next;
    rows_read = 0;
    assert_int_equal(list_now(r, 0, &cold), RGKV_OK);
    assert_in_range(rows_read, 1, 2 * 101);
    buf_release(&data);
    rig_free(r);
}

static struct buf probed; /* A miss list with the ranges that the probe has scanned. */
static bool probing;
static uint8_t kind_checked; /* Of rows. */
static unsigned scans_checked;

static struct table_iter *iter_noted(struct table *t, struct bytes from, struct bytes to)
{
    cold_add(&probed, &(struct cold_range){from, to, 1});
    return plain_ops->iter(t, NULL, from, to);
}

static struct table_iter *iter_checked(struct table *t, const struct table_snapshot *s, struct bytes from,
                                       struct bytes to)
{
    struct reader r = reader_of(buf_bytes(&probed));
    bool is_checked = probing && from.len > 2 && from.data[2] == kind_checked, was_probed = false;
    for (struct cold_range c; cold_next(&r, &c);)
        was_probed |= bytes_cmp(c.from, from) <= 0 && bytes_cmp(to, c.to) <= 0;
    assert_true(!is_checked || was_probed);
    scans_checked += is_checked;
    return plain_ops->iter(t, s, from, to);
}

static void check_scans(uint8_t kind)
{
    kind_checked = kind;
    scans_checked = 0;
    ops.iter_now = iter_noted;
    ops.iter = iter_checked;
}

static void probe_and_apply(struct rig *r, struct kv_request q)
{
    struct buf cold = {0};
    q.client = r->client;
    struct kv_command c = {.kind = KV_REQUEST, .time_us = r->time_us, .request = q};
    uint64_t applied_us = kv_time_us(r->kv);
    assert_true(kv_is_cached(r->kv, &c, 0, &cold));
    assert_int_equal(kv_time_us(r->kv), applied_us);
    probing = true;
    assert_int_equal(rig_do(r, q), RGKV_OK);
    probing = false;
    buf_release(&probed);
}

static uint64_t draw_place(struct prng *p)
{
    static const uint32_t places[] = {0, 0, 100, 3000, 5000, VALUE_CHUNK_BYTES - 100};
    return prng_below(p, 3) * VALUE_CHUNK_BYTES + places[prng_below(p, ARRAY_LEN(places))];
}

static const uint8_t zeros[4 * VALUE_CHUNK_BYTES];

static void draw_ranges(struct prng *p, struct kv_request *q, struct kv_range ranges[static 3])
{
    q->ranges = ranges;
    q->n_ranges = (unsigned)prng_below(p, 4);
    q->data = bytes_of(zeros, 0);
    for (unsigned i = 0; i < q->n_ranges; i++) {
        ranges[i] = (struct kv_range){draw_place(p), (uint32_t)prng_below(p, 5000)};
        q->data.len += ranges[i].len;
    }
}

static void upload_with_holes(struct rig *r, struct prng *p)
{
    struct kv_range ranges[3];
    struct kv_request piece = ask(KV_UPLOAD_WRITE, "0000"), commit = ask(KV_PUT, "0000");
    assert_int_equal(on(r, KV_UPLOAD_OPEN, "0000"), RGKV_OK);
    piece.upload.id = commit.upload.id = r->last.reply.attr.version;
    for (; commit.upload.pieces < 2; commit.upload.pieces++) {
        draw_ranges(p, &piece, ranges);
        probe_and_apply(r, piece);
        commit.upload.hash += kv_piece_hash(&piece);
    }
    commit.flags = KV_UPLOADED;
    commit.upload.length = r->last.reply.attr.size + draw_place(p);
    probe_and_apply(r, commit);
}

static void clone_in_place(struct rig *r)
{
    struct kv_request clone = ask(KV_PUT, "0000");
    assert_int_equal(rename_to(r, KV_RENAME, "0000", "source", 0), RGKV_OK);
    assert_int_equal(stat_of(r, "source"), RGKV_OK);
    clone.flags = KV_CLONE;
    clone.key2 = bytes_str("source");
    clone.clone = (struct kv_clone){r->reply.attr.ino, r->reply.attr.version};
    if (rig_do(r, clone) == RGKV_STALE) /* The source shares rows already. */
        rename_to(r, KV_RENAME, "source", "0000", 0);
    assert_int_equal(r->last.err, RGKV_OK);
}

/* The values have tails, holes and shared rows. The writes cut them, extend them, and meet a chunk twice. */
static void probe_random_writes(struct rig *r)
{
    struct prng p;
    prng_init(&p, 1);
    check_scans(ROW_DATA);
    for (unsigned i = 0; i < 2000; i++) {
        struct kv_range ranges[3];
        struct kv_request q = ask(KV_PATCH, "0000");
        if (i % 8 == 0)
            upload_with_holes(r, &p);
        else if (i % 4 == 0)
            assert_int_equal(put(r, "0000", ""), RGKV_OK);
        if (prng_chance(&p, 1, 3))
            assert_int_equal(append(r, "0000", bytes_of(zeros, 1 + prng_below(&p, 5000))), RGKV_OK);
        if (prng_chance(&p, 1, 8))
            clone_in_place(r);
        draw_ranges(&p, &q, ranges);
        q.flags = prng_chance(&p, 1, 2) ? KV_TRUNCATE : 0;
        q.new_size = q.flags ? draw_place(&p) : 0;
        probe_and_apply(r, q);
    }
    assert_true(scans_checked > 1000);
    rig_free(r);
}

static void a_write_scans_only_chunks_that_its_probe_has_scanned(void **state)
{
    probe_random_writes(add_names(rig_new_before_large(1), 1));
    probe_random_writes(with_names(1));
}

/* The first take in a shard of an older format searches the queue rows that are due. */
static void a_take_probes_the_queue_up_to_its_own_time(void **state)
{
    struct rig *r = rig_new_first(1);
    struct kv_request take = ask(KV_VOLUME_TAKE, "v");
    take.data = bytes_str("host");
    rig_serve_all(r);
    assert_int_equal(on(r, KV_MKDIR, "v"), RGKV_OK);
    rig_format(r);
    clock_to(r, kv_time_us(r->kv) + 1);
    add_names(r, 1);
    assert_int_equal(put(r, "0000", "newer"), RGKV_OK);
    check_scans(ROW_QUEUE);
    r->time_us += 2 * OLD_VERSION_TTL_US;
    probe_and_apply(r, take);
    assert_int_equal(scans_checked, 1);
    rig_free(r);
}

static unsigned prefix_misses;
static enum rgkv_err get_all_but_one_prefix(struct table *t, struct bytes key, struct buf *out)
{
    struct rowkey missed = row_prefix(0, bytes_str("a/b"));
    if (!bytes_eq(key, rowkey_bytes(&missed)))
        return table_get(t, NULL, key, out);
    assert_in_range(++prefix_misses, 1, 100);
    return RGKV_PENDING;
}

/* The directories keep the prefixes "a" and "a/b" of format 1. Without its row, "a/b" would seem to be below "a". */
static void a_walk_up_from_swapped_directories_ends_at_a_missed_row(void **state)
{
    struct rig *r = rig_new_first(1);
    struct buf cold = {0};
    rig_serve_all(r);
    assert_int_equal(on(r, KV_MKDIR, "a"), RGKV_OK);
    assert_int_equal(on(r, KV_MKDIR, "a/b"), RGKV_OK);
    assert_int_equal(put(r, "a/f", "value"), RGKV_OK);
    rig_format(r);
    clock_to(r, kv_time_us(r->kv) + 1);
    assert_int_equal(rename_to(r, KV_RENAME, "a/b", "c", 0), RGKV_OK);
    assert_int_equal(rename_to(r, KV_RENAME, "a", "c/a", 0), RGKV_OK);
    assert_int_equal(stat_of(r, "c"), RGKV_OK);
    struct kv_request q = ask(KV_STAT, "c/a/f");
    q.within = r->reply.attr.ino;
    rig_reopen(r);
    ops = *r->table->ops;
    ops.get_now = get_all_but_one_prefix;
    r->table->ops = &ops;
    assert_int_equal(kv_read_now(r->kv, &q, &r->out, &r->reply, &cold), RGKV_PENDING);
    assert_int_equal(rig_read(r, q), RGKV_OK);
    buf_release(&cold);
    rig_free(r);
}

static void a_probe_does_not_rely_on_a_row_that_is_about_to_be_swept(void **state)
{
    struct rig *r = with_names(2);
    struct overlay *rows = &r->kv->rows;
    struct rowkey from = row_meta(0, bytes_str("0000")), to = row_meta(0, bytes_str("0001"));
    struct buf cold = {0};
    assert_true(overlay_get(rows, rowkey_bytes(&from), &r->out));
    overlay_delete_range(rows, rowkey_bytes(&from), rowkey_bytes(&to));
    overlay_freeze(rows);
    overlay_written(rows, overlay_layer_write(&rows->under, r->table));
    table_mem_cold(r->table, 1);
    rows->cold = &cold;
    assert_false(overlay_get(rows, rowkey_bytes(&from), &r->out));
    rows->cold = NULL;
    assert_true(cold.len > 0);
    buf_release(&cold);
    rig_free(r);
}

/* One command collects one such file. Prefetching all would push its rows out of the cache, again for each file. */
static void a_collection_prefetches_few_large_files(void **state)
{
    static uint8_t data[8 * VALUE_CHUNK_BYTES];
    for (int truncates = 0; truncates < 2; truncates++) {
        struct rig *r = rig_new(1);
        struct buf misses = {0};
        struct cold_range range;
        unsigned files = 0;
        for (char name[] = "a"; name[0] <= 'p'; name[0]++) {
            assert_int_equal(put(r, name, ""), RGKV_OK);
            assert_int_equal(append(r, name, bytes_of(data, sizeof(data))), RGKV_OK);
            assert_int_equal(truncates ? truncate_to(r, name, 5000) : put(r, name, ""), RGKV_OK);
        }
        rig_save(r);
        assert_false(
            kv_is_cached(r->kv, &(struct kv_command){.kind = KV_CLOCK, .time_us = r->time_us + 2 * OLD_VERSION_TTL_US},
                         0, &misses));
        for (struct reader list = reader_of(buf_bytes(&misses)); cold_next(&list, &range);)
            files += row_is_data(range.from);
        assert_in_range(files, 1, 4);
        buf_release(&misses);
        rig_free(r);
    }
}

static unsigned waiting_reads;
static enum rgkv_err count_waiting_reads(const struct table *t, struct bytes key, bool may_wait)
{
    waiting_reads += may_wait && key.len > 2 && key.data[2] == ROW_META;
    return RGKV_OK;
}

/* The meta rows that a probe has read stay in memory, so applying the command must not ask the table for any. */
static void a_removal_by_number_probes_the_parent(void **state)
{
    struct rig *r = rig_new_before_large(1); /* Later formats also read the parent for the row of a removed file. */
    struct buf cold = {0};
    uint8_t number[KEY_NUMBER_BYTES];
    assert_int_equal(on(r, KV_MKDIR, "a"), RGKV_OK);
    assert_int_equal(on(r, KV_MKDIR, "a/b"), RGKV_OK);
    assert_int_equal(on(r, KV_MKDIR, "a/b/c"), RGKV_OK);
    assert_int_equal(put(r, "a/b/c/f", "value"), RGKV_OK);
    const struct kv_request q = {.op = KV_DELETE, .key = key_for_ino(r->last.reply.attr.ino, number)};
    rig_reopen(r);
    assert_true(kv_is_cached(r->kv, &(struct kv_command){.kind = KV_REQUEST, .request = q}, 0, &cold));
    table_mem_before_read(r->table, count_waiting_reads);
    assert_int_equal(rig_do(r, q), RGKV_OK);
    assert_int_equal(waiting_reads, 0);
    rig_free(r);
}

/* If a file has names in two top-level directories, its lock belongs to a session of the root directory. Choosing that
 * session reads no top-level directory. Applying the lock still reads the one with the file's first name, to give that
 * directory an index row. */
static void a_lock_of_a_file_with_names_in_two_top_directories_probes_the_first(void **state)
{
    struct rig *r = rig_new(1);
    struct buf cold = {0}, data = {0};
    uint8_t number[KEY_NUMBER_BYTES];
    assert_int_equal(on(r, KV_MKDIR, "a"), RGKV_OK);
    assert_int_equal(on(r, KV_MKDIR, "b"), RGKV_OK);
    assert_int_equal(put(r, "a/f", "value"), RGKV_OK);
    struct lock_update u = {.ino = r->last.reply.attr.ino, .serial = 1, .root_epoch = 1, .n_wants = 1};
    assert_int_equal(rename_to(r, KV_HARD_LINK, "a/f", "a/g", 0), RGKV_OK);
    assert_int_equal(rename_to(r, KV_RENAME, "a/g", "b/g", 0), RGKV_OK);
    u.wants[0] = (struct lock_want){1, {0, 0, LOCK_EXCLUSIVE}, 0};
    lock_update_put(&data, &u);
    const struct kv_request q = {
        .op = KV_LOCK, .flags = KV_IF_INO, .key = key_for_ino(u.ino, number), .ino = u.ino, .data = buf_bytes(&data)};
    rig_reopen(r);
    assert_true(kv_is_cached(r->kv, &(struct kv_command){.kind = KV_REQUEST, .request = q}, 0, &cold));
    waiting_reads = 0;
    table_mem_before_read(r->table, count_waiting_reads);
    assert_int_equal(rig_do(r, q), RGKV_OK);
    assert_int_equal(waiting_reads, 0);
    buf_release(&data);
    rig_free(r);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_collection_prefetches_few_large_files),
        cmocka_unit_test(a_listing_has_no_name_that_a_range_deletion_took),
        cmocka_unit_test(a_transaction_on_neighbouring_names_scans_them),
        cmocka_unit_test(a_listing_after_many_removals_steps_over_only_the_last_ones),
        cmocka_unit_test(a_few_names_of_a_large_directory_read_a_few_rows),
        cmocka_unit_test(a_name_in_memory_does_not_hide_missed_names_before_it),
        cmocka_unit_test(a_write_in_place_does_not_read_the_old_versions_of_its_chunk),
        cmocka_unit_test(a_write_scans_only_chunks_that_its_probe_has_scanned),
        cmocka_unit_test(a_take_probes_the_queue_up_to_its_own_time),
        cmocka_unit_test(a_walk_up_from_swapped_directories_ends_at_a_missed_row),
        cmocka_unit_test(a_probe_does_not_rely_on_a_row_that_is_about_to_be_swept),
        cmocka_unit_test(a_removal_by_number_probes_the_parent),
        cmocka_unit_test(a_lock_of_a_file_with_names_in_two_top_directories_probes_the_first),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
