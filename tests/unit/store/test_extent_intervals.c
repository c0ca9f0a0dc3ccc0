/* Sets of intervals against the bits of one word. */
#include "tests/unit/unit.h"

#include "base/prng.h"
#include "store/extents/intervals.h"

static uint64_t bits_of(struct interval v) { return (1ull << v.to) - (1ull << v.from); }

static void assert_set_is(struct bytes set, uint64_t bits)
{
    uint64_t found = 0;
    for (size_t i = 0; i < intervals_count(set); i++) {
        const struct interval v = intervals_at(set, i);
        assert_true(v.from < v.to && (i == 0 || intervals_at(set, i - 1).to < v.from));
        found |= bits_of(v);
    }
    assert_int_equal(found, bits);
    assert_int_equal(intervals_bytes(set), __builtin_popcountll(bits));
}

static void a_set_has_the_bytes_that_were_added_and_not_removed(void **state)
{
    struct buf set = {0};
    struct prng p;
    uint64_t bits = 0;
    prng_init(&p, 1);
    for (unsigned i = 0; i < 20000; i++) {
        uint32_t from = (uint32_t)prng_below(&p, 56);
        const struct interval v = {from, from + (uint32_t)prng_between(&p, 1, 8)};
        bool has_all = (bits & bits_of(v)) == bits_of(v);
        assert_int_equal(intervals_overlap(buf_bytes(&set), v), (bits & bits_of(v)) != 0);
        if (prng_chance(&p, 1, 4)) {
            intervals_add(&set, v);
            bits |= bits_of(v);
        } else {
            assert_int_equal(intervals_remove(&set, v), has_all);
            bits &= has_all ? ~bits_of(v) : bits;
        }
        assert_set_is(buf_bytes(&set), bits);
    }
    buf_release(&set);
}

static void an_interval_may_end_at_the_highest_offset(void **state)
{
    const struct interval last = {UINT32_MAX - 1, UINT32_MAX};
    struct buf set = {0};
    intervals_add(&set, (struct interval){0, UINT32_MAX});
    assert_true(intervals_overlap(buf_bytes(&set), last));
    assert_true(intervals_remove(&set, last));
    assert_false(intervals_overlap(buf_bytes(&set), last));
    buf_release(&set);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_set_has_the_bytes_that_were_added_and_not_removed),
        cmocka_unit_test(an_interval_may_end_at_the_highest_offset),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
