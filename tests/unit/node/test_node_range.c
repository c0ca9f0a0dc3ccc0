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

/* Returns the number of ranges that differed. */
static unsigned run_pass(struct table *leader, struct table *member, size_t bytes_max)
{
    struct range g = {0};
    struct range_job read = {.work = RANGE_READ,
                             .table = leader,
                             .range = &g,
                             .digests = true,
                             .bytes_max = bytes_max,
                             .iter = table_iter(leader, NULL, BYTES_EMPTY, BYTES_EMPTY)};
    unsigned differed = 0;
    do {
        struct range_job j = {.work = RANGE_COMPARE, .table = member, .range = &g};
        assert_int_equal(range_job_run(&read), RGKV_OK);
        assert_int_equal(range_job_run(&j), RGKV_OK);
        j.work = RANGE_REPLACE;
        differed += !j.agrees;
        assert_int_equal(j.agrees ? RGKV_OK : range_job_run(&j), RGKV_OK);
        struct range next = {.from = g.to};
        g.to = (struct buf){0};
        range_release(&g);
        g = next;
    } while (g.from.len);
    range_release(&g);
    leader->ops->iter_free(read.iter);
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

/* The member's only row has an extent in a segment that is missing. True: the pass has tried to read that extent. */
static bool pass_reads_lost_extent(bool leader_has_row)
{
    const struct rowkey key = row_data(0, 1, 0, 1);
    const struct extent_table_options o = {.inner = table_mem_new(),
                                           .free = table_free,
                                           .vfs = vfs_posix_new(),
                                           .dir = in_store_dir("extents"),
                                           .places = wal_places_new(store_dir, WAL_LARGE_ENTRY_BYTES),
                                           .shared = extents_shared_new(0),
                                           .sizes = EXTENT_SIZES_DEFAULT};
    const char *row = "HEAD and more bytes than a reference has";
    struct table *leader = table_mem_new(), *member;
    struct buf reference = {0}, why = {0};
    assert_int_equal(extent_table_open(&o, &member, &why), RGKV_OK);
    extent_encode(&(struct extent){.segment = 1, .len = (uint32_t)strlen(row) - DATA_HEAD_BYTES}, &reference);
    const struct table_change c = {TABLE_PUT, rowkey_bytes(&key), buf_bytes(&reference)};
    assert_int_equal(table_write(o.inner, &c, 1), RGKV_OK);
    if (leader_has_row)
        put(leader, rowkey_bytes(&key), row);

    mark(member, 0, "");
    assert_int_equal(run_pass(leader, member, 1000), 1);
    assert_int_equal(run_pass(leader, member, 1000), 0);
    bool has_read = member->ops->take_read_error(member, &why) != RGKV_OK;

    buf_release(&reference);
    buf_release(&why);
    table_free(leader);
    table_free(member);
    extents_shared_free(o.shared);
    wal_places_free(o.places);
    vfs_posix_free(o.vfs);
    return has_read;
}

static void a_row_is_deleted_without_a_read_of_its_extent(void **state) { assert_false(pass_reads_lost_extent(false)); }
static void a_row_with_a_lost_extent_is_replaced(void **state) { assert_true(pass_reads_lost_extent(true)); }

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
        assert_int_equal(range_job_run(&(struct range_job){.work = RANGE_REPLACE, .table = t, .range = &g}),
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
        cmocka_unit_test(a_row_with_a_lost_extent_is_replaced),
        cmocka_unit_test(rows_that_are_not_of_their_range_are_refused),
        cmocka_unit_test(the_mark_goes_together_with_the_old_position),
    };
    return cmocka_run_group_tests(tests, store_dir_make, store_dir_remove);
}
