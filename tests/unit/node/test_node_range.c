/* The disk work of a recovery range by range (P64). */
#include <stdio.h>

#include "base/prng.h"
#include "node/catch_up/range.h"
#include "rows/extent.h"
#include "store/extents/extent_table.h"
#include "store/table_mem.h"
#include "tests/unit/store_dir.h"
#include "tests/unit/unit.h"
#include "wire/snapshot_rows.h"

#define APPLIED bytes_str(TABLE_APPLIED_KEY)

static void put(struct table *t, struct bytes key, const char *value)
{
    assert_int_equal(table_write(t, &(struct table_change){TABLE_PUT, key, bytes_str(value)}, 1), RGKV_OK);
}

/* The keys lie before and behind the local rows, and runs of them are left out. */
static struct table *random_table(struct prng *p)
{
    struct table *t = table_mem_new();
    char key[16];
    for (unsigned i = 0; i < 2000; i += prng_chance(p, 1, 200) ? 300 : 1) {
        snprintf(key, sizeof(key), "%s%04u",
                 i < 1500   ? "k"
                 : i < 1700 ? "\xff\xff"
                              "A"
                            : "\xff\xff"
                              "s",
                 i);
        put(t, bytes_str(key), prng_chance(p, 1, 100) ? "other" : "value");
    }
    return t;
}

static void dump(struct table *t, struct buf *out)
{
    struct table_iter *i = table_iter(t, NULL, BYTES_EMPTY, BYTES_EMPTY);
    while (t->ops->iter_next(i))
        snapshot_row_put(out, t->ops->iter_key(i), t->ops->iter_value(i));
    t->ops->iter_free(i);
}

static void mark(struct table *t, uint64_t next, const char *cursor)
{
    struct mark m = {.pass = 7, .index = 8, .term = 9, .next = next};
    buf_set(&m.cursor, bytes_str(cursor));
    assert_int_equal(range_job_run(&(struct range_job){.work = RANGE_MARK, .table = t, .mark = &m}), RGKV_OK);
    buf_release(&m.cursor);
}

/* Reads the rows of a listed range. */
static void read_listed(struct table *leader, size_t bytes_max, struct range *g)
{
    struct range read = {0};
    struct range_job j = {RANGE_READ, leader, &read, .seeks = true, .bytes_max = bytes_max};
    j.iter = table_iter(leader, NULL, BYTES_EMPTY, BYTES_EMPTY);
    buf_set(&read.from, buf_bytes(&g->from));
    assert_int_equal(range_job_run(&j), RGKV_OK);
    assert_true(read.bytes == g->bytes && bytes_eq(buf_bytes(&read.to), buf_bytes(&g->to)));
    range_release(g);
    *g = read;
    leader->ops->iter_free(j.iter);
}

static unsigned compare_and_replace(const struct range_job *list, struct table *member)
{
    struct range_job compare = {RANGE_COMPARE_LIST, member, .n_batch = list->n_batch,
                                .bytes_max = SNAPSHOT_CHUNK_BYTES};
    struct range_job replace = {RANGE_REPLACE, member};
    memcpy(compare.batch, list->batch, sizeof(compare.batch));
    assert_int_equal(range_job_run(&compare), RGKV_OK);
    assert_int_equal(compare.n_batch, list->n_batch);
    for (unsigned i = 0; i < list->n_batch; i++) {
        if (list->batch[i]->agrees)
            continue;
        read_listed(list->table, list->bytes_max, list->batch[i]);
        replace.batch[replace.n_batch++] = list->batch[i];
    }
    assert_int_equal(range_job_run(&replace), RGKV_OK);
    return replace.n_batch;
}

/* Returns the number of ranges that differed. */
static unsigned run_pass(struct table *leader, struct table *member, size_t bytes_max)
{
    struct table_snapshot *snapshot = table_snapshot(leader);
    struct range ranges[RANGE_BATCH_MAX] = {0};
    struct range_job list = {RANGE_LIST, leader, .bytes_max = bytes_max};
    unsigned differed = 0;
    list.iter = range_stored_iter(leader, snapshot, BYTES_EMPTY, BYTES_EMPTY);
    do {
        for (list.n_batch = 0; list.n_batch < RANGE_BATCH_MAX; list.n_batch++)
            list.batch[list.n_batch] = &ranges[list.n_batch];
        assert_int_equal(range_job_run(&list), RGKV_OK);
        differed += compare_and_replace(&list, member);
        struct buf cursor = {0};
        buf_set(&cursor, buf_bytes(&ranges[list.n_batch - 1].to));
        for (unsigned i = 0; i < list.n_batch; i++)
            range_release(&ranges[i]);
        ranges[0].from = cursor;
    } while (ranges[0].from.len);
    range_release(&ranges[0]);
    table_unresolved(leader)->ops->iter_free(list.iter);
    table_snapshot_free(leader, snapshot);
    return differed;
}

static void a_pass_copies_all_rows_but_the_local_ones(void **state)
{
    struct prng p;
    prng_init(&p, 1);
    for (unsigned round = 0; round < 50; round++) {
        struct table *leader = round ? random_table(&p) : table_mem_new(), *member = random_table(&p);
        struct buf wanted = {0}, got = {0};
        size_t bytes_max = prng_between(&p, 1, 5000);
        put(leader, APPLIED, "the leader's");
        put(member, APPLIED, "the member's");
        mark(member, 0, "");
        assert_true(run_pass(leader, member, bytes_max) > 0);
        assert_int_equal(run_pass(leader, member, bytes_max + 100), 0);
        put(leader, APPLIED, "the member's");
        mark(leader, 0, "");
        dump(leader, &wanted);
        dump(member, &got);
        assert_true(bytes_eq(buf_bytes(&wanted), buf_bytes(&got)));
        buf_release(&wanted);
        buf_release(&got);
        table_free(leader);
        table_free(member);
    }
}

#define DATA_ROWS 1000u
#define DATA_ROW "HEAD and more bytes than a reference has"
#define OTHER_ROW "HEAD and some bytes that have one length"

/* Two tables with the same data rows. The segment of the extents is missing, so each read of one is an error. */
struct copies {
    struct table *whole, *referring;
    struct extent_table_options options;
};

static void put_data_row(struct table *t, uint32_t chunk, struct bytes value)
{
    const struct rowkey key = row_data(0, 1, chunk, 1);
    assert_int_equal(table_write(t, &(struct table_change){TABLE_PUT, rowkey_bytes(&key), value}, 1), RGKV_OK);
}

static struct copies copies_open(void)
{
    struct copies c = {.whole = table_mem_new(),
                       .options = {.inner = table_mem_new(),
                                   .free = table_free,
                                   .vfs = vfs_posix_new(),
                                   .dir = in_store_dir("extents"),
                                   .places = wal_places_new(store_dir, WAL_LARGE_ENTRY_BYTES),
                                   .shared = extents_shared_new(0),
                                   .sizes = EXTENT_SIZES_DEFAULT}};
    struct reader row = reader_of(bytes_str(DATA_ROW));
    const uint32_t head = read_le32(&row);
    struct buf reference = {0}, why = {0};
    assert_int_equal(extent_table_open(&c.options, &c.referring, &why), RGKV_OK);
    extent_encode(&(struct extent){head, 1, 0, (uint32_t)row.rest.len, hash64(row.rest)}, &reference);
    for (uint32_t chunk = 0; chunk < DATA_ROWS; chunk++) {
        put_data_row(c.whole, chunk, bytes_str(DATA_ROW));
        put_data_row(c.options.inner, chunk, buf_bytes(&reference));
    }
    buf_release(&reference);
    return c;
}

static void copies_close_unread(struct copies *c)
{
    struct buf why = {0};
    assert_int_equal(c->referring->ops->take_read_error(c->referring, &why), RGKV_OK);
    table_free(c->whole);
    table_free(c->referring);
    extents_shared_free(c->options.shared);
    wal_places_free(c->options.places);
    vfs_posix_free(c->options.vfs);
}

static void a_row_is_deleted_without_a_read_of_its_extent(void **state)
{
    struct table *leader = table_mem_new();
    struct copies c = copies_open();
    mark(c.referring, 0, "");
    assert_int_equal(run_pass(leader, c.referring, 1000), 1);
    assert_int_equal(run_pass(leader, c.referring, 1000), 0);
    copies_close_unread(&c);
    table_free(leader);
}

static void references_agree_with_whole_rows_without_a_read(void **state)
{
    struct copies c = copies_open();
    assert_int_equal(run_pass(c.whole, c.referring, 300), 0);
    assert_int_equal(run_pass(c.referring, c.whole, 300), 0);
    copies_close_unread(&c);
}

static void only_the_row_with_another_checksum_is_written(void **state)
{
    static_assert(sizeof(DATA_ROW) == sizeof(OTHER_ROW), "only the checksums differ");
    struct copies c = copies_open();
    unsigned references = 0;
    put_data_row(c.whole, DATA_ROWS / 2, bytes_str(OTHER_ROW));
    assert_int_equal(run_pass(c.whole, c.referring, 300), 1);
    assert_int_equal(run_pass(c.whole, c.referring, 300), 0);
    const struct table_ops *ops = c.options.inner->ops;
    struct table_iter *i = range_stored_iter(c.referring, NULL, BYTES_EMPTY, BYTES_EMPTY);
    while (ops->iter_next(i))
        references += ops->iter_value(i).len == EXTENT_REFERENCE_BYTES;
    ops->iter_free(i);
    assert_int_equal(references, DATA_ROWS - 1);
    copies_close_unread(&c);
}

static void a_list_that_is_cut_short_has_no_item(void **state)
{
    struct range g = {.bytes = 7};
    struct buf list = {0};
    struct listed_range item = {0};
    buf_set(&g.to, bytes_str("end"));
    buf_set(&g.digest, bytes_str("0123456789abcdef0123456789abcdef"));
    range_list_put(&list, &g);
    for (size_t len = 0; len <= list.len; len++) {
        struct reader in = reader_of(bytes_of(list.data, len));
        assert_int_equal(range_list_next(&in, &item), len == list.len);
    }
    assert_true(item.bytes == 7 && bytes_eq(item.to, bytes_str("end")) && bytes_eq(item.digest, buf_bytes(&g.digest)));
    buf_release(&list);
    range_release(&g);
}

static void rows_that_are_not_of_their_range_are_refused(void **state)
{
    static const char *const cases[][4] = {
        /* from, to, and two keys */
        {"b", "d", "a", "c"},
        {"b", "d", "c", "d"},
        {"b", "d", "c", "b"},
        {"b", "d", "c", "c"},
        {"b", "", "c", TABLE_APPLIED_KEY},
        {"b", "", "c", EXTENT_STRIPE_KEYS},
        {"b", "", "c",
         "\xff\xff"
         "R"},
    };
    struct table *t = table_mem_new();
    struct buf rows = {0};
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        struct range g = {0};
        buf_set(&g.from, bytes_str(cases[i][0]));
        buf_set(&g.to, bytes_str(cases[i][1]));
        snapshot_row_put(&g.rows, bytes_str(cases[i][2]), bytes_str("value"));
        snapshot_row_put(&g.rows, bytes_str(cases[i][3]), bytes_str("value"));
        assert_int_equal(range_job_run(
                             &(struct range_job){.work = RANGE_REPLACE, .table = t, .batch = {&g}, .n_batch = 1}),
                         RGKV_PROTOCOL);
        range_release(&g);
    }
    dump(t, &rows);
    assert_int_equal(rows.len, 0);
    table_free(t);
}

static void the_mark_goes_together_with_the_old_position(void **state)
{
    struct table *t = table_mem_new();
    struct mark m = {0};
    struct buf applied = {0}, row = {0};
    put(t, APPLIED, "old");
    assert_int_equal(mark_read(t, NULL), RGKV_NOT_FOUND);
    mark(t, 5, "cursor");
    assert_int_equal(mark_read(t, &m), RGKV_OK);
    assert_true(m.pass == 7 && m.index == 8 && m.term == 9 && m.next == 5);
    assert_string_equal(buf_string(&m.cursor), "cursor");
    buf_set(&applied, bytes_str("new"));
    struct range_job j = {.work = RANGE_UNMARK, .table = t, .applied = &applied, .group = 1, .nshards = 1};
    assert_int_equal(range_job_run(&j), RGKV_OK);
    assert_int_equal(mark_read(t, NULL), RGKV_NOT_FOUND);
    assert_int_equal(table_get(t, NULL, APPLIED, &row), RGKV_OK);
    assert_string_equal(buf_string(&row), "new");
    buf_release(&m.cursor);
    buf_release(&applied);
    buf_release(&row);
    table_free(t);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_pass_copies_all_rows_but_the_local_ones),
        cmocka_unit_test(a_row_is_deleted_without_a_read_of_its_extent),
        cmocka_unit_test(references_agree_with_whole_rows_without_a_read),
        cmocka_unit_test(only_the_row_with_another_checksum_is_written),
        cmocka_unit_test(a_list_that_is_cut_short_has_no_item),
        cmocka_unit_test(rows_that_are_not_of_their_range_are_refused),
        cmocka_unit_test(the_mark_goes_together_with_the_old_position),
    };
    return cmocka_run_group_tests(tests, store_dir_make, store_dir_remove);
}
