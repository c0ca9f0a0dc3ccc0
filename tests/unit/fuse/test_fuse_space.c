/* The figures of df. */
#include "base/disk_marks.h"
#include "tests/unit/unit.h"

#include "fuse/core/state/space.h"

/* Sizes are in MiB. */
struct reported {
    const char *groups;
    uint64_t room, tables, machine, returning;
    bool is_silent;
};

static struct space count(const struct reported *nodes, size_t n, uint64_t gid)
{
    struct buf text = {0};
    struct space s = {0};
    if (nodes->machine)
        buf_printf(&text, "growth copies=3\n");
    ARRAY_FOR_EACH(const struct reported, r, nodes, n) {
        uint64_t free_bytes = (r->room << 20) + DISK_LOW_WATER_BYTES;
        buf_printf(&text, "a:1 state=%s groups=%s disk_free=%lu disk_total=%lu", r->is_silent ? "silent" : "up",
                   r->groups, free_bytes, free_bytes + (r->tables << 20));
        buf_printf(&text, " disk_free_soon=%lu tables=%lu machine=%lu\n", free_bytes + (r->returning << 20),
                   r->tables << 20, r->machine);
    }
    assert_true(space_parse(buf_bytes(&text), 3, gid, &s));
    buf_release(&text);
    return s;
}
#define FREE_MIB(nodes, gid) ((count(nodes, ARRAY_LEN(nodes), gid).free + 1024) >> 20)
#define TOTAL_MIB(nodes, gid) ((count(nodes, ARRAY_LEN(nodes), gid).total + 1024) >> 20)

static void room_is_that_of_the_nodes_that_hold_data(void **state)
{
    struct space s = {0};
    const char *nodes = "a:1 node=1 state=up groups=0 disk_used=1 disk_free=7 disk_total=9\n"
                        "b:1 node=2 state=up groups=0,101 disk_used=1 disk_free=900000000 disk_total=3000000000\n"
                        "c:1 node=3 state=up groups=101 disk_used=1 disk_free=50 disk_total=300\n"
                        "d:1 node=4 state=unheard\ne:1 groups=- disk_free=9 disk_total=9\n"
                        "f:1 groups=101 disk_free=60 disk_total=300";
    assert_true(space_parse(bytes_str(nodes), 3, 0, &s)); /* One large disk does not help two full ones. */
    assert_int_equal(s.total, 300);
    assert_int_equal(s.free, 0);
    assert_false(space_parse(bytes_str("d:1 node=4 state=unheard\n"), 3, 0, &s));
    assert_false(space_parse(BYTES_EMPTY, 3, 0, &s));
    assert_int_equal(s.total, 300);
}

static void room_includes_returning_space_and_the_deletions_after_each_stamp(void **state)
{
    const char *nodes =
        "a:1 state=up groups=101 disk_free=1 disk_total=900000000 disk_free_soon=300000000 stamps=101:7\n"
        "b:1 state=up groups=101 disk_free=200000000 disk_total=900000000 stamps=102:4,101:5\n"
        "c:1 state=up groups=101 disk_free=100000000 disk_total=900000000\n";
    struct space_disks d = {0};
    struct space s = {0};
    struct buf stamps = {0}, reply = {0};
    assert_true(space_disks_parse(bytes_str(nodes), &d));
    space_disks_stamps(&d, 101, &stamps);
    assert_int_equal(stamps.len, 16);
    assert_true(le_read(stamps.data, 8) == 7 && le_read(stamps.data + 8, 8) == 5);
    buf_put_le64(&reply, 10000000);
    buf_put_le64(&reply, 150000000);
    space_disks_add(&d, 101, buf_bytes(&reply));
    space_count(&d, 3, 0, &s);
    assert_int_equal(s.free, 310000000 - DISK_LOW_WATER_BYTES);
    buf_release(&stamps);
    buf_release(&reply);
    space_disks_release(&d);
}

static void room_rests_on_the_nodes_that_answer(void **state)
{
    struct space s = {0};
    const char *nodes = "a:1 state=silent groups=101 disk_free=800000000 disk_total=900000000\n"
                        "b:1 state=up groups=101 disk_free=700000000 disk_total=900000000\n"
                        "c:1 state=up groups=101 disk_free=100000000 disk_total=900000000\n";
    assert_true(space_parse(bytes_str(nodes), 3, 0, &s));
    assert_int_equal(s.free, 100000000 - DISK_LOW_WATER_BYTES);
}

static void a_large_disk_counts_only_as_far_as_others_hold_its_copies(void **state)
{
    const struct reported nodes[] = {{"201,203", 136}, {"201,202", 136}, {"202,203", 136}, {"201,202,203", 2936}};
    assert_int_equal(FREE_MIB(nodes, 0), 204);
    assert_int_equal(TOTAL_MIB(nodes, 0), 300);
}

static void groups_that_share_a_disk_share_its_room(void **state)
{
    const struct reported nodes[] = {{"1", 30}, {"1,2", 500}, {"1,2", 900}, {"2", 900}, {"-", 900}};
    assert_int_equal(FREE_MIB(nodes, 0), 500);
}

static void a_directory_has_the_room_of_its_group(void **state)
{
    struct reported nodes[] = {{"1", 100}, {"1", 200}, {"1", 300}, {"2", 900}, {"2", 800}, {"2", 700}};
    assert_int_equal(FREE_MIB(nodes, 0), 800);
    assert_int_equal(FREE_MIB(nodes, 1), 100);
    assert_int_equal(FREE_MIB(nodes, 2), 700);
    nodes[3].is_silent = nodes[4].is_silent = nodes[5].is_silent = true;
    assert_int_equal(FREE_MIB(nodes, 0), 100);
}

static void three_machines_show_their_second_disk_also_with_growth(void **state)
{
    const struct reported nodes[] = {{"1,2", 100, 0, 1}, {"1,2", 200, 0, 2}, {"1,2", 300, 0, 3}};
    assert_int_equal(FREE_MIB(nodes, 0), 200);
    assert_int_equal(FREE_MIB(nodes, 2), 200);
}

static void with_growth_a_new_machine_counts_before_data_moves(void **state)
{
    struct reported nodes[] = {{"1", 600, 300, 1}, {"1", 600, 300, 2}, {"1", 600, 300, 3}, {"-", 900, 0, 4}};
    assert_int_equal(TOTAL_MIB(nodes, 0), 1200);
    assert_int_equal(FREE_MIB(nodes, 0), 900);
    assert_int_equal(FREE_MIB(nodes, 1), 600);
    nodes[3].room = 3000;
    assert_int_equal(FREE_MIB(nodes, 0), 1050);
    nodes[3].machine = 3;
    assert_int_equal(FREE_MIB(nodes, 0), 600);
    nodes[3] = (struct reported){"-", 900, 0, 4, .is_silent = true};
    assert_int_equal(FREE_MIB(nodes, 0), 600);
}

static void with_growth_deleted_data_counts_once(void **state)
{
    const struct reported nodes[] = {{"1", 600, 300, 1, 90},
                                     {"1", 600, 300, 2, 90},
                                     {"1", 600, 300, 3, 90},
                                     {"-", 900, 0, 4}};
    assert_int_equal(TOTAL_MIB(nodes, 0), 1200);
    assert_int_equal(FREE_MIB(nodes, 0), 990);
}

static void with_growth_full_disks_show_only_the_room_of_the_groups(void **state)
{
    const struct reported nodes[] = {{"1", 10, 890, 1}, {"1,2", 10, 890, 2}, {"1,2", 10, 890, 3}, {"2", 900, 0, 4}};
    assert_int_equal(FREE_MIB(nodes, 0), 10);
}

static void with_growth_data_that_lacks_copies_is_used_in_full(void **state)
{
    const uint64_t gib = 1 << 30;
    struct buf text = {0};
    struct space s = {0};
    buf_printf(&text, "growth copies=5 missing=%lu\n", 2 * 60 * gib);
    for (unsigned i = 1; i <= 6; i++)
        buf_printf(&text, "a:1 state=up groups=%s disk_free=%lu disk_total=%lu tables=%lu machine=%u\n",
                   i <= 3 ? "1" : "-", 40 * gib, (i <= 3 ? 100 : 40) * gib, (i <= 3 ? 60 : 0) * gib, i);
    assert_true(space_parse(buf_bytes(&text), 3, 0, &s));
    assert_in_range(s.total - s.free, 59 * gib, 61 * gib);
    assert_in_range(s.free, 38 * gib, 40 * gib);
    buf_release(&text);
}

/* Two whole members have 10 and 20 bytes of room. */
static uint64_t room_beside(const char *others, unsigned members)
{
    struct buf text = {0};
    struct space s = {0};
    for (unsigned room = 10; room <= 20; room += 10)
        buf_printf(&text, "a:1 groups=101 disk_free=%llu disk_total=900000000\n", DISK_LOW_WATER_BYTES + room);
    buf_printf(&text, "%s", others);
    assert_true(space_parse(buf_bytes(&text), members, 101, &s));
    buf_release(&text);
    return s.free;
}

static void a_member_that_is_getting_its_copy_gives_no_room_and_takes_none(void **state)
{
#define EMPTY "b:1 groups=101 disk_free=800000000 disk_total=900000000"
#define FULL "c:1 groups=101 disk_free=1 disk_total=900000000"
    assert_int_equal(room_beside(EMPTY, 3), 20);
    assert_int_equal(room_beside(EMPTY " filling=101:2", 3), 10);
    assert_int_equal(room_beside(FULL " filling=101:1", 4), 10);
    assert_int_equal(room_beside(EMPTY "\n" FULL " filling=101:1", 4), 20);
    assert_int_equal(room_beside(FULL "\n" EMPTY " filling=101:1", 4), 10);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(room_is_that_of_the_nodes_that_hold_data),
        cmocka_unit_test(room_includes_returning_space_and_the_deletions_after_each_stamp),
        cmocka_unit_test(room_rests_on_the_nodes_that_answer),
        cmocka_unit_test(a_large_disk_counts_only_as_far_as_others_hold_its_copies),
        cmocka_unit_test(groups_that_share_a_disk_share_its_room),
        cmocka_unit_test(a_member_that_is_getting_its_copy_gives_no_room_and_takes_none),
        cmocka_unit_test(a_directory_has_the_room_of_its_group),
        cmocka_unit_test(three_machines_show_their_second_disk_also_with_growth),
        cmocka_unit_test(with_growth_a_new_machine_counts_before_data_moves),
        cmocka_unit_test(with_growth_deleted_data_counts_once),
        cmocka_unit_test(with_growth_data_that_lacks_copies_is_used_in_full),
        cmocka_unit_test(with_growth_full_disks_show_only_the_room_of_the_groups),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
