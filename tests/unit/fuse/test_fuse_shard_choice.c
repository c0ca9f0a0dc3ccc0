/* The shard of a new volume or directory. Groups 1 to 3 have three disks each, and hold the shards in turn. */
#include "base/disk_marks.h"
#include "tests/unit/unit.h"

#include "fuse/core/state/shard_choice.h"

#define GROUPS 3u
#define SHARDS 48u
#define SILENT UINT64_MAX

struct scene {
    uint64_t room_mib[GROUPS];
    uint64_t local_gid;
    struct shard_question question;
    struct shard_use uses[SHARDS];
};

static uint64_t gid_of(uint32_t shard) { return 1 + shard % GROUPS; }

static uint32_t choose(struct scene *s)
{
    struct ctrl_group groups[GROUPS] = {{.gid = 1, .n = 3}, {.gid = 2, .n = 3}, {.gid = 3, .n = 3}};
    struct ctrl_shard shards[SHARDS];
    struct space_disks disks = {0};
    struct buf text = {0};
    for (uint32_t i = 0; i < SHARDS; i++) {
        shards[i] = (struct ctrl_shard){.holder = gid_of(i), .wanted = gid_of(i)};
        s->uses[i].is_listed = true;
        s->uses[i].is_empty = !s->uses[i].volumes;
        s->uses[i].is_local = gid_of(i) == s->local_gid;
    }
    for (unsigned i = 0; i < 3 * GROUPS; i++)
        if (s->room_mib[i % GROUPS] != SILENT)
            buf_printf(&text, "a:1 groups=%lu disk_free=%llu disk_total=2000000000\n", gid_of(i),
                       (s->room_mib[i % GROUPS] << 20) + DISK_LOW_WATER_BYTES);
    assert_true(space_disks_parse(buf_bytes(&text), &disks));
    struct shard_question q = s->question;
    q.view = &(struct ctrl_view){.nshards = SHARDS, .shards = shards, .n_groups = GROUPS, .groups = groups};
    q.disks = &disks;
    q.uses = s->uses;
    uint32_t shard = shard_choose(&q);
    space_disks_release(&disks);
    buf_release(&text);
    return shard;
}

static uint64_t group_for(struct scene s) { return gid_of(choose(&s)); }

/* Returns the number of volumes of each group as one decimal digit. */
static unsigned make_six(struct scene s, bool are_used)
{
    unsigned digits = 0;
    for (unsigned i = 0; i < 6; i++) {
        uint32_t shard = choose(&s);
        assert_int_equal(s.uses[shard].volumes, 0);
        s.uses[shard] = (struct shard_use){.volumes = 1, .unused_volumes = !are_used};
        digits += (const unsigned[]){100, 10, 1}[shard % GROUPS];
    }
    return digits;
}

static void the_home_wins_among_equal_shards(void **state)
{
    assert_int_equal(choose(&(struct scene){{500, 600, 700}, .question.home = 9}), 9);
    assert_int_equal(choose(&(struct scene){{0, 0, 0}, .question.home = 9}), 9);
}

static void room_counts_more_than_a_local_member(void **state)
{
    assert_int_equal(group_for((struct scene){{900, 200, 900}, 2}), 2);
    assert_int_equal(group_for((struct scene){{0, 50, 100}, 2}), 3);
    assert_int_equal(group_for((struct scene){{0, 100, 1500}, 2}), 3);
    assert_int_equal(group_for((struct scene){{0, SILENT, 1}, 2}), 3);
}

static void a_volume_goes_where_its_size_fits(void **state)
{
    assert_int_equal(group_for((struct scene){{300, 500, 700}, 2, {.size = {0, 400 << 20}}}), 2);
    assert_int_equal(group_for((struct scene){{300, 500, 700}, 2, {.size = {0, 600 << 20}}}), 3);
    assert_int_equal(group_for((struct scene){{300, 500, 700}, 2, {.size = {600 << 20, 900 << 20}}}), 3);
    assert_int_equal(make_six((struct scene){{300, 500, 700}, 0, {.size = {0, 900 << 20}}}, true), 33);
}

static void a_refusal_counts_more_than_an_old_report(void **state)
{
    assert_int_equal(group_for((struct scene){{900, 0, 10}, .question.home_has_refused = true}), 3);
}

static void volumes_spread_unless_their_machine_uses_them(void **state)
{
    assert_int_equal(make_six((struct scene){{500, 600, 700}}, true), 222);
    assert_int_equal(make_six((struct scene){{500, 600, 700}, 1}, false), 222);
    assert_int_equal(make_six((struct scene){{500, 600, 700}, 1}, true), 600);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_home_wins_among_equal_shards),
        cmocka_unit_test(room_counts_more_than_a_local_member),
        cmocka_unit_test(a_volume_goes_where_its_size_fits),
        cmocka_unit_test(a_refusal_counts_more_than_an_old_report),
        cmocka_unit_test(volumes_spread_unless_their_machine_uses_them),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
