/* The controller's list of snapshots, and their schedule. */
#include "tests/unit/unit.h"

#include <stdio.h>

#include "ctrl/snapshot/schedule.h"
#include "tests/unit/ctrl_world.h"

#define HOUR 3600u
#define DAY 86400u
#define MIDNIGHT 1801353600u /* 31 January 2027 */

static void world_begin(struct world *w)
{
    world_init(w, 4);
    assert_int_equal(world_join(w, 101, "a:1").err, RGKV_OK);
    world_bind(w, 101, 1);
    assert_int_equal(world_do(w, (struct ctrl_command){.op = CTRL_FORMAT, .epoch = FORMAT_SNAPSHOTS}).err, RGKV_OK);
}

static struct ctrl_command named(enum ctrl_op op, const char *name)
{
    struct ctrl_command k = {.op = op};
    snprintf(k.snapshot.name, sizeof(k.snapshot.name), "%s", name);
    return k;
}

static struct ctrl_command take_by(uint64_t client, const char *name)
{
    struct ctrl_command k = named(CTRL_SNAPSHOT_TAKE, name);
    k.client = client;
    k.seq = 1;
    return k;
}

static const struct fs_snapshots *all(const struct world *w) { return ctrl_snapshots(w->c); }

static enum rgkv_err end_pending(struct world *w, uint64_t id, enum rgkv_err err)
{
    struct ctrl_command k = {.op = CTRL_SNAPSHOT_END, .snapshot = {.id = id, .err = err, .why = "group 101 is down"}};
    return world_do(w, k).err;
}

static void take(struct world *w, const char *name)
{
    assert_int_equal(world_do(w, named(CTRL_SNAPSHOT_TAKE, name)).err, RGKV_PENDING);
    assert_int_equal(end_pending(w, all(w)->pending.id, RGKV_OK), RGKV_OK);
}

static void set_schedule(struct world *w, const char *text)
{
    struct ctrl_command k = {.op = CTRL_SNAPSHOT_SCHEDULE};
    assert_int_equal(fs_schedule_parse(bytes_str(text), &k.snapshot.schedule, &(struct buf){0}), RGKV_OK);
    assert_int_equal(world_do(w, k).err, RGKV_OK);
}

/* Returns true if a snapshot was due. */
static bool clock_says(struct world *w, uint64_t time_s)
{
    struct ctrl_command k = {.op = CTRL_SNAPSHOT_DUE, .snapshot.time_s = time_s};
    return world_do(w, k).err == RGKV_PENDING && end_pending(w, all(w)->pending.id, RGKV_OK) == RGKV_OK;
}

static void names_are(const struct world *w, const char *wanted)
{
    struct buf names = {0};
    for (unsigned i = 0; i < all(w)->n; i++)
        buf_printf(&names, "%s%s", i ? " " : "", all(w)->complete[i].name);
    assert_string_equal(buf_string(&names), wanted);
    buf_release(&names);
}

static void refused(struct ctrl_result r, enum rgkv_err err, const char *words)
{
    assert_int_equal(r.err, err);
    assert_non_null(strstr(r.why, words));
}

/* ---- taking and dropping ---- */

static void a_take_has_one_outcome_across_restarts_and_drops(void **state)
{
    struct world w;
    world_begin(&w);
    assert_int_equal(world_do(&w, take_by(5, "a")).err, RGKV_PENDING);
    world_restart(&w);
    assert_int_equal(world_do(&w, take_by(5, "a")).err, RGKV_PENDING);
    names_are(&w, "");
    assert_int_equal(end_pending(&w, 1, RGKV_OK), RGKV_OK);
    world_restart(&w);
    names_are(&w, "a");
    refused(world_do(&w, take_by(6, "a")), RGKV_EXISTS, "named a already");
    assert_int_equal(world_do(&w, named(CTRL_SNAPSHOT_DROP, "a")).err, RGKV_OK);
    assert_int_equal(world_do(&w, take_by(5, "a")).err, RGKV_OK);
    refused(world_do(&w, named(CTRL_SNAPSHOT_DROP, "a")), RGKV_NOT_FOUND, "no snapshot named a");
    assert_int_equal(all(&w)->pending.id, 0);
    world_release(&w);
}

static void a_second_take_waits_and_a_failure_is_recorded(void **state)
{
    struct world w;
    world_begin(&w);
    assert_int_equal(world_do(&w, take_by(5, "a")).err, RGKV_PENDING);
    assert_int_equal(world_do(&w, take_by(6, "b")).err, RGKV_PENDING);
    assert_string_equal(all(&w)->pending.name, "a");
    assert_int_equal(end_pending(&w, 1, RGKV_NO_GROUP), RGKV_OK);
    refused(world_do(&w, take_by(5, "a")), RGKV_NO_GROUP, "group 101 is down");
    assert_int_equal(world_do(&w, take_by(6, "b")).err, RGKV_PENDING);
    assert_int_equal(all(&w)->pending.id, 2);
    world_release(&w);
}

static void an_attempt_that_was_retried_cannot_complete(void **state)
{
    struct world w;
    world_begin(&w);
    assert_int_equal(world_do(&w, take_by(5, "a")).err, RGKV_PENDING);
    assert_int_equal(world_do(&w, (struct ctrl_command){.op = CTRL_SNAPSHOT_RETRY, .snapshot.id = 1}).err, RGKV_OK);
    assert_int_equal(end_pending(&w, 1, RGKV_OK), RGKV_STALE);
    assert_int_equal(end_pending(&w, 2, RGKV_OK), RGKV_OK);
    assert_int_equal(all(&w)->complete[0].id, 2);
    world_release(&w);
}

static void refusals_name_their_cause(void **state)
{
    static const char *const bad[][2] = {
        {"", "needs a name"}, {"..", ". or .."}, {"a/b", "slash"}, {"a\nb", "newline"}, {"caf\xe9", "in UTF-8"}};
    struct world w;
    world_init(&w, 4);
    refused(world_do(&w, named(CTRL_SNAPSHOT_TAKE, "a")), RGKV_NOT_PERMITTED, "0.8.0 on every node");
    assert_int_equal(world_do(&w, (struct ctrl_command){.op = CTRL_FORMAT, .epoch = FORMAT_SNAPSHOTS}).err, RGKV_OK);
    refused(world_do(&w, named(CTRL_SNAPSHOT_TAKE, "a")), RGKV_NO_GROUP, "no group");
    for (unsigned i = 0; i < ARRAY_LEN(bad); i++)
        refused(world_do(&w, named(CTRL_SNAPSHOT_TAKE, bad[i][0])), RGKV_INVALID, bad[i][1]);
    world_release(&w);
}

static void a_cluster_keeps_at_most_1000(void **state)
{
    struct world w;
    char name[16];
    world_begin(&w);
    for (unsigned i = 0; i < FS_SNAPSHOT_COUNT_MAX; i++) {
        snprintf(name, sizeof(name), "%u", i);
        take(&w, name);
    }
    world_restart(&w);
    refused(world_do(&w, named(CTRL_SNAPSHOT_TAKE, "more")), RGKV_FULL, "at most 1000");
    set_schedule(&w, "every 1h keep 1");
    assert_false(clock_says(&w, MIDNIGHT));
    assert_non_null(strstr(all(&w)->schedule_failure, "at most 1000"));
    assert_int_equal(world_do(&w, named(CTRL_SNAPSHOT_DROP, "500")).err, RGKV_OK);
    assert_true(clock_says(&w, MIDNIGHT));
    assert_string_equal(all(&w)->schedule_failure, "");
    world_release(&w);
}

static void only_a_group_that_held_shards_makes_snapshots_incomplete(void **state)
{
    struct world w;
    world_begin(&w);
    world_give_wanted(&w);
    take(&w, "a");
    assert_int_equal(world_join(&w, 102, "b:1").err, RGKV_OK);
    assert_int_equal(world_do(&w, (struct ctrl_command){.op = CTRL_ABANDON, .gid = 102}).err, RGKV_OK);
    assert_false(all(&w)->complete[0].incomplete);
    assert_int_equal(world_do(&w, take_by(5, "b")).err, RGKV_PENDING);
    assert_int_equal(world_do(&w, (struct ctrl_command){.op = CTRL_ABANDON, .gid = 101}).err, RGKV_OK);
    world_restart(&w);
    assert_true(all(&w)->complete[0].incomplete && all(&w)->pending.incomplete);
    world_release(&w);
}

/* ---- scopes ---- */

static void world_begin_with_scopes(struct world *w)
{
    world_begin(w);
    assert_int_equal(world_do(w, (struct ctrl_command){.op = CTRL_FORMAT, .epoch = FORMAT_ROLLBACK}).err, RGKV_OK);
}

/* The directory's number is that of its shard, plus 100. */
static struct ctrl_command scoped(enum ctrl_op op, uint32_t shard, const char *name)
{
    struct ctrl_command k = named(op, name);
    k.snapshot.scope = (struct fs_snapshot_scope){.ino = 100 + shard, .shard = shard, .directory = "db"};
    return k;
}

static void take_in(struct world *w, uint32_t shard, const char *name)
{
    assert_int_equal(world_do(w, scoped(CTRL_SNAPSHOT_TAKE, shard, name)).err, RGKV_PENDING);
    world_restart(w);
    assert_int_equal(end_pending(w, all(w)->pending.id, RGKV_OK), RGKV_OK);
}

static void each_directory_has_its_own_names(void **state)
{
    struct world w;
    world_begin_with_scopes(&w);
    take_in(&w, 0, "x");
    take_in(&w, 1, "x");
    refused(world_do(&w, named(CTRL_SNAPSHOT_DROP, "x")), RGKV_NOT_FOUND, "no snapshot named x");
    take(&w, "x");
    world_restart(&w);
    refused(world_do(&w, scoped(CTRL_SNAPSHOT_TAKE, 1, "x")), RGKV_EXISTS, "named x already");
    assert_int_equal(world_do(&w, scoped(CTRL_SNAPSHOT_DROP, 0, "x")).err, RGKV_OK);
    refused(world_do(&w, scoped(CTRL_SNAPSHOT_DROP, 0, "x")), RGKV_NOT_FOUND, "no snapshot named x");
    names_are(&w, "x x");
    assert_true(all(&w)->complete[0].scope.ino == 101 && all(&w)->complete[0].scope.shard == 1);
    assert_string_equal(all(&w)->complete[0].scope.directory, "db");
    world_release(&w);
}

static void a_scope_needs_its_format_a_shard_and_a_top_level_name(void **state)
{
    struct world w;
    world_begin(&w);
    refused(world_do(&w, scoped(CTRL_SNAPSHOT_TAKE, 0, "x")), RGKV_NOT_PERMITTED, "of one volume need release");
    assert_int_equal(world_do(&w, (struct ctrl_command){.op = CTRL_FORMAT, .epoch = FORMAT_ROLLBACK}).err, RGKV_OK);
    refused(world_do(&w, scoped(CTRL_SNAPSHOT_TAKE, 4, "x")), RGKV_RANGE, "no shard 4");
    struct ctrl_command k = scoped(CTRL_SNAPSHOT_TAKE, 0, "x");
    k.snapshot.scope.directory[1] = '/';
    refused(world_do(&w, k), RGKV_INVALID, "top-level directory");
    k.snapshot.scope.directory[0] = 0;
    refused(world_do(&w, k), RGKV_INVALID, "top-level directory");
    world_release(&w);
}

static void neither_the_schedule_nor_a_backup_drops_one_with_a_scope(void **state)
{
    struct world w;
    world_begin_with_scopes(&w);
    take_in(&w, 0, "@GMT-2027.01.31-00.00.00");
    take_in(&w, 0, BACKUP_SNAPSHOT_NAME);
    set_schedule(&w, "every 1h keep 1");
    assert_true(clock_says(&w, MIDNIGHT) && clock_says(&w, MIDNIGHT + HOUR));
    const struct ctrl_command begin = {.op = CTRL_BACKUP, .backup = {.action = BACKUP_BEGIN, .run = 1, .host = "h"}};
    assert_int_equal(world_do(&w, begin).err, RGKV_OK);
    names_are(&w, "@GMT-2027.01.31-00.00.00 " BACKUP_SNAPSHOT_NAME " @GMT-2027.01.31-01.00.00");
    world_release(&w);
}

static void only_the_loss_of_its_own_shard_makes_one_with_a_scope_incomplete(void **state)
{
    struct world w;
    world_init(&w, 4);
    for (uint64_t gid = 101; gid <= 102; gid++) {
        assert_int_equal(world_join(&w, gid, gid == 101 ? "a:1" : "b:1").err, RGKV_OK);
        world_bind(&w, gid, gid);
    }
    assert_int_equal(world_do(&w, (struct ctrl_command){.op = CTRL_FORMAT, .epoch = FORMAT_ROLLBACK}).err, RGKV_OK);
    for (uint32_t shard = 0; shard < 3; shard++) {
        assert_int_equal(world_move(&w, shard, shard ? 101 : 102).err, RGKV_OK);
        world_give(&w, shard, shard ? 101 : 102);
        take_in(&w, shard, "x");
    }
    assert_int_equal(world_do(&w, (struct ctrl_command){.op = CTRL_ABANDON, .gid = 102}).err, RGKV_OK);
    assert_int_equal(world_do(&w, (struct ctrl_command){.op = CTRL_RECOVER, .recovery_id = 1}).err, RGKV_OK);
    for (uint32_t shard = 1; shard < 3; shard++) {
        uint64_t epoch = ctrl_view(w.c)->shards[shard].epoch;
        struct ctrl_command k = {.shard = shard, .gid = 101, .epoch = epoch, .next_epoch = epoch + 1};
        k.op = shard == 1 ? CTRL_KEEP_SHARD : CTRL_REVIVE_SHARD;
        assert_int_equal(world_do(&w, k).err, RGKV_OK);
    }
    world_restart(&w);
    assert_true(all(&w)->complete[0].incomplete && !all(&w)->complete[1].incomplete && all(&w)->complete[2].incomplete);
    world_release(&w);
}

/* ---- the schedule ---- */

static void each_rule_keeps_the_first_snapshot_of_its_newest_periods(void **state)
{
    struct world w;
    world_begin(&w);
    take(&w, "@GMT-2020.01.01-00.00.00");
    set_schedule(&w, "every 1h keep 2, every 1d keep 2");
    world_restart(&w);
    for (uint64_t s = MIDNIGHT - 2 * DAY; s < MIDNIGHT + 5 * HOUR; s += HOUR / 2)
        assert_int_equal(clock_says(&w, s + 7), s % HOUR == 0);
    names_are(&w, "@GMT-2020.01.01-00.00.00 @GMT-2027.01.30-00.00.07 @GMT-2027.01.31-00.00.07 "
                  "@GMT-2027.01.31-03.00.07 @GMT-2027.01.31-04.00.07");
    world_release(&w);
}

static void in_older_formats_each_jump_of_the_clock_costs_a_snapshot(void **state)
{
    struct world w;
    world_begin(&w);
    set_schedule(&w, "every 1h keep 4");
    for (unsigned i = 0; i < 4; i++)
        assert_true(clock_says(&w, MIDNIGHT + i * HOUR));
    assert_false(clock_says(&w, MIDNIGHT + 3 * HOUR - 5)); /* A new leader's clock is a little behind. */
    assert_true(clock_says(&w, MIDNIGHT + 3650 * DAY));
    assert_true(clock_says(&w, MIDNIGHT + 4 * HOUR));
    names_are(&w, "@GMT-2027.01.31-02.00.00 @GMT-2027.01.31-03.00.00 @GMT-2037.01.28-00.00.00 "
                  "@GMT-2027.01.31-04.00.00");
    world_release(&w);
}

static void world_with_three_days(struct world *w)
{
    world_begin(w);
    assert_int_equal(world_do(w, (struct ctrl_command){.op = CTRL_FORMAT, .epoch = FORMAT_RESTORES}).err, RGKV_OK);
    set_schedule(w, "every 1d keep 3");
    for (unsigned day = 0; day < 3; day++)
        assert_true(clock_says(w, MIDNIGHT + day * DAY));
}

/* Returns the days after MIDNIGHT, up to the tenth, that have a snapshot: bit N stands for day N. */
static unsigned days_kept(const struct world *w)
{
    unsigned days = 0;
    for (unsigned i = 0; i < all(w)->n; i++)
        if (all(w)->complete[i].time_s - MIDNIGHT < 10 * (uint64_t)DAY)
            days |= 1u << (all(w)->complete[i].time_s - MIDNIGHT) / DAY;
    return days;
}

static void a_jump_of_the_clock_costs_no_snapshot(void **state)
{
    const uint64_t wrong_s[] = {DAY, MIDNIGHT - 300 * DAY, MIDNIGHT + 300 * DAY, MIDNIGHT + 3650 * (uint64_t)DAY};
    struct world w;
    world_with_three_days(&w);
    for (unsigned boot = 1; boot <= 2 * ARRAY_LEN(wrong_s); boot++) {
        assert_true(clock_says(&w, wrong_s[boot % ARRAY_LEN(wrong_s)] + boot));
        assert_int_equal(days_kept(&w), 0x7);
        assert_true(clock_says(&w, MIDNIGHT + 2 * DAY + boot * 60));
        assert_int_equal(days_kept(&w), 0x7);
    }
    for (unsigned day = 3; day < 7; day++) {
        assert_true(clock_says(&w, MIDNIGHT + day * DAY));
        assert_int_equal(days_kept(&w), 0x7u << (day - 2));
    }
    assert_int_equal(all(&w)->n, 3);
    world_release(&w);
}

static void a_jump_over_one_period_costs_no_snapshot(void **state)
{
    struct world w;
    world_with_three_days(&w);
    assert_true(clock_says(&w, MIDNIGHT + 4 * DAY));
    assert_true(clock_says(&w, MIDNIGHT + 2 * DAY + HOUR));
    assert_int_equal(days_kept(&w), 0x17);
    world_release(&w);
}

static void outages_and_lasting_wrong_dates_do_not_pile_snapshots_up(void **state)
{
    struct world w;
    world_with_three_days(&w);
    for (unsigned week = 1; week < 10; week++) {
        assert_true(clock_says(&w, MIDNIGHT + week * 7 * DAY));
        assert_int_equal(all(&w)->n, 4);
    }
    for (unsigned day = 1; day < 10; day++)
        assert_true(clock_says(&w, (uint64_t)day * DAY));
    names_are(&w, "@GMT-1970.01.08-00.00.00 @GMT-1970.01.09-00.00.00 @GMT-1970.01.10-00.00.00");
    world_release(&w);
}

static void jumps_of_the_clock_never_fill_the_list(void **state)
{
    struct world w;
    world_with_three_days(&w);
    for (unsigned boot = 1; boot < FS_SNAPSHOT_COUNT_MAX; boot++) {
        assert_true(clock_says(&w, DAY + boot));
        assert_true(clock_says(&w, MIDNIGHT + 2 * DAY + boot));
    }
    world_release(&w);
}

static void a_change_of_the_schedule_drops_nothing_before_its_next_snapshot(void **state)
{
    struct world w;
    world_begin(&w);
    set_schedule(&w, "every 1h keep 3");
    for (unsigned i = 0; i < 3; i++)
        assert_true(clock_says(&w, MIDNIGHT + i * HOUR));
    set_schedule(&w, "off");
    assert_false(clock_says(&w, MIDNIGHT + 3 * HOUR));
    set_schedule(&w, "every 1h keep 1");
    assert_int_equal(all(&w)->n, 3);
    assert_true(clock_says(&w, MIDNIGHT + 3 * HOUR));
    names_are(&w, "@GMT-2027.01.31-03.00.00");
    world_release(&w);
}

static void a_schedule_is_printed_or_its_mistake_is_named(void **state)
{
    static const char *const rows[][2] = {
        {"every 60m keep 24,every 1d keep 30\n", "every 1h keep 24, every 1d keep 30\n"},
        {" every 90s  keep 1 \n\nevery 14d keep 2,", "every 90s keep 1, every 2w keep 2\n"},
        {"off\n", "off\n"},
        {"\n", "the schedule is missing"},
        {"hourly", "expected \"every\", not \"hourly\""},
        {"every 1 keep 2", "expected a period"},
        {"every 1M keep 2", "1M is ambiguous"},
        {"every 1h", "\"keep\" is missing"},
        {"every 1h keep -1", "expected the number of snapshots"},
        {"every 1h keep 2 every 1d keep 3", "expected a comma"},
        {"every 0h keep 2", "between 1s and 366d"},
        {"every 99999999999999999999w keep 2", "between 1s and 366d"},
        {"every 1h keep 0", "at least 1"},
        {"every 1h keep 2, every 60m keep 3", "two rules have the period 1h"},
        {"every 1h keep 500, every 1d keep 500", "at most 999"},
    };
    for (unsigned i = 0; i < ARRAY_LEN(rows); i++) {
        struct fs_schedule s;
        struct buf out = {0};
        enum rgkv_err err = fs_schedule_parse(bytes_str(rows[i][0]), &s, &out);
        assert_int_equal(!err, strchr(rows[i][1], '\n') != NULL);
        if (!err)
            fs_schedule_print(&s, &out);
        if (!strstr(buf_string(&out), rows[i][1]))
            fail_msg("\"%s\" gives \"%s\"", rows[i][0], (const char *)out.data);
        buf_release(&out);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_take_has_one_outcome_across_restarts_and_drops),
        cmocka_unit_test(a_second_take_waits_and_a_failure_is_recorded),
        cmocka_unit_test(an_attempt_that_was_retried_cannot_complete),
        cmocka_unit_test(refusals_name_their_cause),
        cmocka_unit_test(a_cluster_keeps_at_most_1000),
        cmocka_unit_test(only_a_group_that_held_shards_makes_snapshots_incomplete),
        cmocka_unit_test(each_directory_has_its_own_names),
        cmocka_unit_test(a_scope_needs_its_format_a_shard_and_a_top_level_name),
        cmocka_unit_test(neither_the_schedule_nor_a_backup_drops_one_with_a_scope),
        cmocka_unit_test(only_the_loss_of_its_own_shard_makes_one_with_a_scope_incomplete),
        cmocka_unit_test(each_rule_keeps_the_first_snapshot_of_its_newest_periods),
        cmocka_unit_test(in_older_formats_each_jump_of_the_clock_costs_a_snapshot),
        cmocka_unit_test(a_jump_of_the_clock_costs_no_snapshot),
        cmocka_unit_test(a_jump_over_one_period_costs_no_snapshot),
        cmocka_unit_test(outages_and_lasting_wrong_dates_do_not_pile_snapshots_up),
        cmocka_unit_test(jumps_of_the_clock_never_fill_the_list),
        cmocka_unit_test(a_change_of_the_schedule_drops_nothing_before_its_next_snapshot),
        cmocka_unit_test(a_schedule_is_printed_or_its_mistake_is_named),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
