/* The drawing of base/disk_marks.h is true on disks from 100 MiB to 20 TB. */
#include "base/disk_marks.h"
#include "tests/unit/unit.h"

#define MIB (UINT64_C(1) << 20)
#define GIB (UINT64_C(1) << 30)
#define TOTAL_BYTES_MIN (100 * MIB)
#define TOTAL_BYTES_MAX UINT64_C(20000000000000)

/* clang-format off */
#define ROW(mark, margin, has_bar, ...) {#mark " + " #margin, MARK_##mark, margin, has_bar, {__VA_ARGS__}}
/* clang-format on */

static const uint64_t drawn_totals[] = {2 * GIB, 32 * GIB, 4096 * GIB};
static const struct row {
    const char *name;
    enum disk_mark mark;
    uint64_t margin_bytes;
    bool has_bar;
    uint64_t mib[ARRAY_LEN(drawn_totals)];
} drawing[] = {
    ROW(DUTY_CYCLE, 0, false, 256, 4096, 524288),
    ROW(FILLING, 0, false, 204, 3276, 419430),
    ROW(PLANNED, 0, false, 102, 1638, 209715),
    ROW(BALLAST, 0, true, 8192, 8192, 8192),
    ROW(SPARES, 0, true, 409, 3276, 8192),
    ROW(ABSENT_LOG, 0, false, 204, 3276, 4096),
    ROW(EARLY_TRIM, 0, false, 204, 3276, 4096),
    ROW(STEP, 0, true, 204, 1638, 4096),
    ROW(NEARLY_FULL, 0, true, 128, 1638, 4096),
    ROW(RECLAIM, 0, true, 128, 1024, 2048),
    ROW(LOW_WATER, DISK_BATCH_MARGIN_BYTES, true, 128, 576, 1088),
    ROW(LOW_WATER, DISK_MOVE_MARGIN_BYTES, true, 72, 520, 1032),
    ROW(LOW_WATER, DISK_IMPORT_MARGIN_BYTES, true, 68, 516, 1028),
    ROW(LOW_WATER, 0, true, 64, 512, 1024),
    ROW(SNAPSHOT, 0, false, 204, 1024, 1024),
    ROW(REBUILD, 0, false, 512, 1024, 1024),
    ROW(COMEBACK, 0, false, 64, 512, 1024),
    ROW(RESERVE, DISK_RECORD_MARGIN_BYTES, true, 32, 228, 452),
    ROW(RESERVE, 0, true, 28, 224, 448),
    ROW(ACCEPTED, 0, true, 12, 96, 192),
    ROW(SHORTAGE, 0, true, 12, 96, 192),
    ROW(SHORT_LOGS, 0, false, 64, 64, 64),
    ROW(LAST_REBUILD, 0, false, 32, 32, 32),
};

static uint64_t bytes_of_row(const struct row *r, uint64_t total)
{
    return disk_mark_bytes(total, r->mark) + r->margin_bytes;
}

/* Steps by a thousandth. A mark bends where a fraction of the size reaches a power of two, so the sizes near all such
 * points are tried byte by byte. */
static void on_all_disks(void (*check)(uint64_t total))
{
    static const unsigned divisors[] = {1, 3, 5, 7}; /* Without their factors of two. */
    for (uint64_t total = TOTAL_BYTES_MIN; total < TOTAL_BYTES_MAX; total += total / 1000)
        check(total);
    check(TOTAL_BYTES_MAX);
    for (unsigned i = 0; i < ARRAY_LEN(divisors); i++)
        for (uint64_t bend = divisors[i]; bend < TOTAL_BYTES_MAX; bend *= 2)
            for (uint64_t total = bend - 1024; bend > TOTAL_BYTES_MIN && total <= bend + 1024; total++)
                check(total);
}

static void check_order(uint64_t total)
{
    const struct row *above = NULL;
    for (const struct row *r = drawing; r < drawing + ARRAY_LEN(drawing); r++) {
        if (!r->has_bar && total < 160 * GIB)
            continue;
        if (above && bytes_of_row(above, total) < bytes_of_row(r, total))
            fail_msg("%s is below %s on a disk of %lu bytes", above->name, r->name, total);
        above = r;
    }
}

static void a_filling_disk_meets_the_marks_in_the_drawn_order(void **state) { on_all_disks(check_order); }

static void assert_between(uint64_t total, enum disk_mark upper, enum disk_mark mark, enum disk_mark lower)
{
    assert_in_range(disk_mark_bytes(total, mark), disk_mark_bytes(total, lower), disk_mark_bytes(total, upper));
}

static void check_bounds(uint64_t total)
{
    assert_between(total, MARK_ABSENT_LOG, MARK_STEP, MARK_SNAPSHOT);
    assert_between(total, MARK_LOW_WATER, MARK_COMEBACK, MARK_SHORTAGE);
    assert_between(total, MARK_LOW_WATER, MARK_SHORT_LOGS, MARK_LAST_REBUILD);
    assert_int_equal(total <= 128 * MIB, total <= disk_mark_bytes(total, MARK_NEARLY_FULL));
}

static void marks_without_a_bar_stay_within_their_bounds(void **state) { on_all_disks(check_bounds); }

/* Marks that coincide would leave no room for overwrites, or would start a shortage again when it has just ended. */
static void check_gaps(uint64_t total)
{
    assert_true(disk_low_water_bytes(total) > disk_mark_bytes(total, MARK_RESERVE));
    assert_true(disk_mark_bytes(total, MARK_RESERVE) > disk_mark_bytes(total, MARK_ACCEPTED));
    assert_true(disk_mark_bytes(total, MARK_COMEBACK) >= 2 * disk_mark_bytes(total, MARK_SHORTAGE));
    assert_true(disk_mark_bytes(total, MARK_REBUILD) > disk_mark_bytes(total, MARK_LAST_REBUILD));
    assert_true(disk_ballast_bytes(total) + disk_headroom_bytes(total) + disk_low_water_bytes(total) < total);
}

static void each_disk_has_room_between_the_marks(void **state) { on_all_disks(check_gaps); }

/* The compiler finds a mark that disk_mark_bytes() lacks. This test finds one that `drawing` lacks. */
static void each_mark_is_drawn_with_its_figures(void **state)
{
    enum disk_mark next = 0;
    for (const struct row *r = drawing; r < drawing + ARRAY_LEN(drawing); r++) {
        if (!r->margin_bytes)
            assert_int_equal(r->mark, next++);
        for (unsigned i = 0; i < ARRAY_LEN(drawn_totals); i++)
            assert_int_equal(bytes_of_row(r, drawn_totals[i]) / MIB, r->mib[i]);
    }
    assert_int_equal(next, MARK_LOWEST + 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_filling_disk_meets_the_marks_in_the_drawn_order),
        cmocka_unit_test(marks_without_a_bar_stay_within_their_bounds),
        cmocka_unit_test(each_disk_has_room_between_the_marks),
        cmocka_unit_test(each_mark_is_drawn_with_its_figures),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
