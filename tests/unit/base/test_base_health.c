/* The judgement of a member's health (P84). */
#include "base/health.h"
#include "tests/unit/unit.h"

#define MS UINT64_C(1000)

static const struct member_signs sound = {.disk = {.write_min_us = 1 * MS, .write_max_us = 8 * MS}};

static struct member_health beside(struct member_signs member, struct member_signs a, struct member_signs b)
{
    return health_judge(&member, (const struct member_signs[]){a, b}, 2);
}

static struct member_health alone_sick(struct member_signs member) { return beside(member, sound, sound); }

static void a_member_without_signs_is_sound(void **state)
{
    struct member_health h = alone_sick((struct member_signs){0});
    assert_int_equal(h.cause, AILMENT_NONE);
    assert_int_equal(health_rank(h), HEALTH_RANK_BEST);
    assert_true(health_is_dependable(h));
}

static void a_group_relies_on_a_slow_member_but_on_no_other_sick_one(void **state)
{
    const struct {
        struct member_signs signs;
        enum ailment cause;
        bool stores, dependable;
    } cases[] = {
        {{.disk.flags = DISK_DAMAGED}, AILMENT_DAMAGED, true, false},
        {{.disk.flags = DISK_FAILS}, AILMENT_FAILING, true, false},
        {{.disk.wait_us = HEALTH_HANG_US}, AILMENT_HANGS, false, false},
        {{.full = true}, AILMENT_FULL, true, false},
        {{.disk.flags = DISK_NO_BYTE}, AILMENT_FULL, false, false},
        {{.silent = true}, AILMENT_SILENT, false, false},
        {{.rebuilds = true}, AILMENT_REBUILDS, false, false},
        {{.unsound = true}, AILMENT_UNSOUND, true, false},
        {{.disk.flags = DISK_READS_SLOW}, AILMENT_SLOW_READS, true, true},
        {{.disk = {.write_min_us = 200 * MS, .write_max_us = 900 * MS}}, AILMENT_SLOW_WRITES, true, true},
    };
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        struct member_health h = alone_sick(cases[i].signs);
        assert_int_equal(h.cause, cases[i].cause);
        assert_int_equal(h.stores, cases[i].stores);
        assert_int_equal(health_is_dependable(h), cases[i].dependable);
        assert_true(health_rank(h) < HEALTH_RANK_BEST);
    }
}

static void the_disk_is_the_cause_of_a_silence_that_comes_with_it(void **state)
{
    struct member_health h = alone_sick((struct member_signs){.disk.wait_us = HEALTH_HANG_US, .silent = true});
    assert_int_equal(h.cause, AILMENT_HANGS);
}

static void load_that_slows_all_members_makes_nobody_sick(void **state)
{
    struct member_signs loaded = {.disk = {.wait_us = 3000 * MS, .write_min_us = 900 * MS, .write_max_us = 3000 * MS}};
    struct member_signs less = {.disk = {.wait_us = 1000 * MS, .write_min_us = 300 * MS, .write_max_us = 1000 * MS}};
    assert_int_equal(health_rank(beside(loaded, less, less)), HEALTH_RANK_BEST);
}

static void silent_members_and_those_without_writes_are_no_measure(void **state)
{
    struct member_signs slow = {.disk = {.write_min_us = 900 * MS, .write_max_us = 900 * MS}}, silent = sound;
    silent.silent = true;
    assert_int_equal(beside(slow, silent, (struct member_signs){0}).cause, AILMENT_NONE);
}

static void a_short_stall_costs_the_lead_but_is_no_ailment(void **state)
{
    struct member_health h = alone_sick((struct member_signs){.disk.wait_us = HEALTH_STALL_US});
    assert_int_equal(h.cause, AILMENT_NONE);
    assert_true(health_is_dependable(h) && !h.keeps_up);
}

static void the_queue_of_a_busy_leader_does_not_make_its_reads_slow(void **state)
{
    assert_true(health_read_is_far_slower(400 * MS, 1, 20 * MS));
    assert_false(health_read_is_far_slower(400 * MS, 16, 20 * MS));
    assert_false(health_read_is_far_slower(HEALTH_SLOW_US - 1, 1, 0));
}

static void without_a_majority_that_answers_no_room_is_lacking(void **state)
{
    assert_true(health_lacks_room(3, 1, 1));
    assert_false(health_lacks_room(3, 2, 1));
    assert_false(health_lacks_room(3, 0, 1));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_member_without_signs_is_sound),
        cmocka_unit_test(a_group_relies_on_a_slow_member_but_on_no_other_sick_one),
        cmocka_unit_test(the_disk_is_the_cause_of_a_silence_that_comes_with_it),
        cmocka_unit_test(load_that_slows_all_members_makes_nobody_sick),
        cmocka_unit_test(silent_members_and_those_without_writes_are_no_measure),
        cmocka_unit_test(a_short_stall_costs_the_lead_but_is_no_ailment),
        cmocka_unit_test(the_queue_of_a_busy_leader_does_not_make_its_reads_slow),
        cmocka_unit_test(without_a_majority_that_answers_no_room_is_lacking),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
