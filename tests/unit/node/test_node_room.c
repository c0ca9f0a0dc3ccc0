/* When a raft snapshot is tried again after one has filled the disk (P62, P67). */
#include "tests/unit/unit.h"

#include "node/internal.h"

#define HOUR_US 3600000000ull

static struct room failed_with(uint64_t free_bytes, uint64_t received_bytes)
{
    struct room room = {0};
    assert_true(room_admits(&room, free_bytes, 1));
    room_failed(&room, &(struct room_attempt){free_bytes, received_bytes}, 1);
    assert_false(room_admits(&room, free_bytes, 2));
    return room;
}

static void a_table_is_admitted_once_the_failed_one_would_fit(void **state)
{
    struct room room = failed_with(300, 400);
    assert_false(room_admits(&room, 499, 3));
    assert_int_equal(room.missing_bytes, 1);
    assert_true(room_admits(&room, 500, 3));
    assert_int_equal(room.missing_bytes, 0);
}

static void twice_the_room_is_tried_since_data_may_compress(void **state)
{
    struct room room = failed_with(100, 3000);
    assert_true(room_admits(&room, 210, 3));
}

static void a_table_is_tried_again_later_since_it_may_have_shrunk(void **state)
{
    struct room room = failed_with(300, 300);
    assert_true(room_admits(&room, 300, HOUR_US));
}

static void missing_room_is_shown_only_while_snapshots_are_offered(void **state)
{
    struct room room = failed_with(300, 400);
    room_tick(&room, 3000000);
    assert_int_equal(room.missing_bytes, 200);
    room_tick(&room, HOUR_US);
    assert_int_equal(room.missing_bytes, 0);
}

/* The missing rows fit, but only into the room that compactions need. */
static void a_rebuild_that_pauses_names_the_room_that_ends_the_pause(void **state)
{
    static struct node n = {.now_us = HOUR_US, .disk_total = 600 << 20, .disk_free = 140 << 20};
    struct rebuild_room room = {.emptied_bytes = 10 << 20};
    rebuild_room_failed(&n, &room);
    rebuild_room_measure(&n, &room);
    assert_true(room.missing_bytes);
    n.disk_free += room.missing_bytes - 1;
    assert_false(rebuild_room_admits(&n, &room));
    n.disk_free++;
    assert_true(rebuild_room_admits(&n, &room));
    rebuild_room_measure(&n, &room);
    assert_int_equal(room.missing_bytes, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_table_is_admitted_once_the_failed_one_would_fit),
        cmocka_unit_test(twice_the_room_is_tried_since_data_may_compress),
        cmocka_unit_test(a_table_is_tried_again_later_since_it_may_have_shrunk),
        cmocka_unit_test(missing_room_is_shown_only_while_snapshots_are_offered),
        cmocka_unit_test(a_rebuild_that_pauses_names_the_room_that_ends_the_pause),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
