/* The cost of listings after many deletions, in steps that RocksDB counts. test_rows_overlay.c checks their results. */
#include "tests/unit/unit.h"

#include "rows/scan.h"
#include "store/rocks/table_rocks.h"
#include "tests/unit/store_dir.h"

enum { DEAD = 4000, ROUNDS = 50 }; /* RocksDB compacts so few deletions only when its write buffer is full. */

static const struct rowkey dir = {4, {0, 0, ROW_META, 0}};
static struct table_rocks_shared *shared;
static struct table_ops ops;
static const struct table_ops *plain_ops;
static struct overlay overlay;
static uint64_t steps;

static bool counting_next(struct table_iter *i)
{
    table_iter_skips(i)->wanted = true;
    bool some = plain_ops->iter_next(i);
    steps += table_iter_skips(i)->count;
    return some;
}

static int setup(void **state)
{
    struct table *t;
    shared = table_rocks_shared_new(256u << 20, 0);
    if (store_dir_make(state) || table_rocks_open(in_store_dir("t"), shared, &t, NULL))
        return -1;
    plain_ops = t->ops;
    ops = *plain_ops;
    ops.iter_next = counting_next;
    t->ops = &ops;
    overlay_init(&overlay, t);
    steps = 0;
    return 0;
}

static int teardown(void **state)
{
    struct table *t = overlay.table;
    overlay_release(&overlay);
    t->ops = plain_ops;
    table_free(t);
    table_rocks_shared_free(shared);
    return store_dir_remove(state);
}

static struct rowkey name(char letter, unsigned number)
{
    struct rowkey key = dir;
    key.len += (size_t)snprintf((char *)key.data + key.len, 16, "%c%06u", letter, number);
    return key;
}

static void change(char letter, unsigned first, unsigned n, bool there)
{
    for (unsigned i = first; i < first + n; i++) {
        struct rowkey key = name(letter, i);
        if (there)
            *overlay_put(&overlay, rowkey_bytes(&key), 1) = 1;
        else
            overlay_delete(&overlay, rowkey_bytes(&key));
    }
}

static void save(void)
{
    overlay_freeze(&overlay);
    assert_int_equal(overlay_layer_write(&overlay.under, overlay.table), RGKV_OK);
    overlay_written(&overlay, RGKV_OK);
}

static void come_and_go(char letter)
{
    change(letter, 0, DEAD, true);
    save();
    change(letter, 0, DEAD, false);
    save();
}

static unsigned list(unsigned most)
{
    struct listing l;
    unsigned n = 0;
    listing_open(&l, &overlay, &dir, rowkey_bytes(&dir), most);
    while (n < most && listing_next(&l))
        n++;
    listing_close(&l);
    return n;
}

static void deletions_are_stepped_over_once_wherever_they_lie(void **state)
{
    come_and_go('a');
    come_and_go('c');
    come_and_go('e');
    change('b', 0, 100, true);
    change('d', 0, 100, true);
    save();
    for (unsigned i = 0; i < ROUNDS; i++)
        assert_int_equal(list(1000), 200);
    assert_int_equal(steps, 3 * DEAD);
}

static void a_queue_before_the_deletions_does_not_lead_into_them(void **state)
{
    come_and_go('m');
    change('a', 0, 20, true);
    for (unsigned i = 0; i < ROUNDS; i++) {
        change('a', 20 + i, 1, true);
        change('a', i, 1, false);
        save();
        assert_int_equal(list(1000), 20);
    }
    assert_in_range(steps, DEAD, DEAD + ROUNDS * ROUNDS);
}

static void a_stack_before_the_deletions_does_not_lead_into_them(void **state)
{
    come_and_go('m');
    change('a', 0, ROUNDS, true);
    for (unsigned n = ROUNDS; n--;) {
        change('a', n, 1, false);
        save();
        assert_int_equal(list(1000), n);
    }
    assert_in_range(steps, DEAD, DEAD + ROUNDS * ROUNDS);
}

static void a_short_page_of_unsaved_names_finds_the_gap_behind_it(void **state)
{
    come_and_go('m');
    change('a', 0, 5, true);
    for (unsigned i = 0; i < ROUNDS; i++)
        assert_int_equal(list(1), 1);
    assert_int_equal(list(1000), 5);
    assert_int_equal(steps, DEAD);
}

static void a_gap_ends_after_its_deletions_were_compacted(void **state)
{
    struct rowkey end = rowkey_end(dir);
    come_and_go('m');
    assert_int_equal(list(1), 0);
    assert_int_equal(overlay.gaps.n, 1);
    assert_int_equal(table_rocks_trim(overlay.table, rowkey_bytes(&dir), rowkey_bytes(&end)), RGKV_OK);
    for (unsigned i = 0; i < DEAD / 10; i++)
        assert_int_equal(list(1), 0);
    assert_int_equal(overlay.gaps.n, 0);
}

static void gaps_stay_within_their_memory(void **state)
{
    struct rowkey end = rowkey_end(dir);
    gaps_add(&overlay.gaps, rowkey_bytes(&dir), rowkey_bytes(&end), INT32_MAX);
    change('a', 0, 20000, true);
    assert_in_range(overlay.gaps.bytes, GAPS_BYTES_MAX / 2, GAPS_BYTES_MAX);
    assert_int_equal(list(30000), 20000);
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(deletions_are_stepped_over_once_wherever_they_lie),
        TEST(a_queue_before_the_deletions_does_not_lead_into_them),
        TEST(a_stack_before_the_deletions_does_not_lead_into_them),
        TEST(a_short_page_of_unsaved_names_finds_the_gap_behind_it),
        TEST(a_gap_ends_after_its_deletions_were_compacted),
        TEST(gaps_stay_within_their_memory),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
