/* When a pass gives its snapshot up, and when the next one begins (P139). */
#include "node/internal.h"
#include "node/space/pass_room.h"
#include "tests/unit/unit.h"

#define GIB (1ull << 30) /* The low-water mark of this disk. */
#define DISK(seconds, free, garbage) (&(struct pass_disk){(seconds)*1000000ull, (free), 4096 * GIB, (garbage)})

static void a_pass_keeps_its_snapshot_until_the_disk_is_nearly_full(void **state)
{
    struct pass_room room = {0};
    assert_false(pass_room_must_yield(&room, DISK(1, 5 * GIB, 600 * GIB)));
    assert_true(pass_room_must_yield(&room, DISK(2, 3 * GIB, 602 * GIB)));
    assert_int_equal(room.yields, 1);
}

static void a_write_that_waits_for_space_makes_a_pass_yield_earlier(void **state)
{
    struct pass_disk *disk = DISK(1, 50 * GIB, 600 * GIB);
    disk->is_wanted = true;
    assert_true(pass_room_must_yield(&(struct pass_room){0}, disk));
}

static void a_disk_that_is_full_of_live_data_stops_no_pass(void **state)
{
    struct pass_room room = {0};
    assert_false(pass_room_must_yield(&room, DISK(1, 3 * GIB, GIB)));
    assert_false(pass_room_must_yield(&room, DISK(2, 0, 1000)));
}

static void the_next_pass_waits_while_space_returns(void **state)
{
    struct pass_room room = {0};
    assert_true(pass_room_must_yield(&room, DISK(0, 3 * GIB, 600 * GIB)));
    for (unsigned second = 0; second < 100; second++)
        assert_false(pass_room_may_resume(&room, DISK(second, 3 * GIB, (600 - second) * GIB)));
    assert_true(pass_room_may_resume(&room, DISK(100, 5 * GIB, 500 * GIB)));
    assert_true(pass_room_may_resume(&room, DISK(101, 3 * GIB, 100 * GIB)));
}

static void garbage_that_a_yield_did_not_free_causes_no_further_yield(void **state)
{
    struct pass_room room = {0};
    assert_true(pass_room_must_yield(&room, DISK(0, 2 * GIB, 9 * GIB)));
    assert_false(pass_room_may_resume(&room, DISK(5, 2 * GIB, 9 * GIB)));
    assert_true(pass_room_may_resume(&room, DISK(6, 2 * GIB, 9 * GIB)));
    assert_false(pass_room_must_yield(&room, DISK(7, 2 * GIB, 9 * GIB)));
    assert_true(pass_room_must_yield(&room, DISK(8, 2 * GIB, 10 * GIB)));
}

static void the_next_pass_may_take_as_much_of_the_members_disk(void **state)
{
    static struct node n = {.disk_total = GIB, .disk_free = GIB / 8};
    struct rebuild_room room = {.tight = true};
    rebuild_room_begin(&n, &room);
    assert_true(rebuild_room_fits(&n, &room, SNAPSHOT_CHUNK_BYTES));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_pass_keeps_its_snapshot_until_the_disk_is_nearly_full),
        cmocka_unit_test(a_write_that_waits_for_space_makes_a_pass_yield_earlier),
        cmocka_unit_test(a_disk_that_is_full_of_live_data_stops_no_pass),
        cmocka_unit_test(the_next_pass_waits_while_space_returns),
        cmocka_unit_test(garbage_that_a_yield_did_not_free_causes_no_further_yield),
        cmocka_unit_test(the_next_pass_may_take_as_much_of_the_members_disk),
    };
    return cmocka_run_group_tests_name("node pass room", tests, NULL, NULL);
}
