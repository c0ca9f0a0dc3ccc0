/* The controller's record of backups, and what the status makes of it. */
#include "tests/unit/unit.h"

#include "ctrl/backup/backup_text.h"
#include "ctrl/plan/plan.h"
#include "ctrl/status/status_json.h"
#include "ctrl/text/text.h"
#include "tests/unit/ctrl_world.h"

#define HOUR UINT64_C(3600)
#define DAY UINT64_C(86400)
#define MIDNIGHT UINT64_C(1801353600) /* 31 January 2027 */

static void world_begin(struct world *w, enum format format)
{
    world_init(w, 4);
    assert_int_equal(world_join(w, 101, "a:1").err, RGKV_OK);
    world_bind(w, 101, 1);
    assert_int_equal(world_do(w, (struct ctrl_command){.op = CTRL_FORMAT, .epoch = format}).err, RGKV_OK);
}

static void pass_seconds(struct world *w, uint64_t seconds) { w->index += seconds * 1000; }

/* Each command is followed by a restart, so all tests also show that the row has the whole record. */
static enum rgkv_err writes(struct world *w, const char *text, uint64_t wall_s)
{
    struct ctrl_command k = {.op = CTRL_BACKUP};
    assert_int_equal(backup_parse(bytes_str(text), &k.backup, &(struct buf){0}), RGKV_OK);
    k.backup.wall_s = wall_s;
    enum rgkv_err err = world_do(w, k).err;
    world_restart(w);
    return err;
}

static enum rgkv_err expire(struct world *w)
{
    return world_do(w, (struct ctrl_command){.op = CTRL_BACKUP_EXPIRE}).err;
}

static void take_snapshot(struct world *w, uint64_t wall_s)
{
    struct ctrl_command take = {.op = CTRL_SNAPSHOT_TAKE, .snapshot = {.time_s = wall_s, .name = BACKUP_SNAPSHOT_NAME}};
    assert_int_equal(world_do(w, take).err, RGKV_PENDING);
    struct ctrl_command end = {.op = CTRL_SNAPSHOT_END, .snapshot.id = ctrl_snapshots(w->c)->pending.id};
    assert_int_equal(world_do(w, end).err, RGKV_OK);
}

static void begin(struct world *w, const char *text, uint64_t wall_s)
{
    assert_int_equal(writes(w, text, wall_s), RGKV_OK);
    take_snapshot(w, wall_s);
}

static void succeed(struct world *w, uint64_t wall_s)
{
    begin(w, "begin 1 alpha 1d", wall_s);
    assert_int_equal(writes(w, "end 1 0", wall_s + 60), RGKV_OK);
}

static unsigned snapshots(const struct world *w) { return ctrl_snapshots(w->c)->n; }

static void file_is(const struct world *w, uint64_t wall_s, const char *wanted)
{
    struct buf text = {0};
    backup_print(ctrl_backup(w->c), wall_s, &text);
    assert_string_equal(buf_string(&text), wanted);
    buf_release(&text);
}

/* Searches the text, the metrics and the JSON. */
static bool shows(const struct world *w, uint64_t wall_s, const char *words)
{
    struct buf all = {0};
    struct ctrl_plan *p = ctrl_plan_new(0);
    *ctrl_plan_backup(p) = (struct plan_backup){ctrl_backup(w->c), wall_s};
    ctrl_print_status(ctrl_view(w->c), p, 0, &all);
    ctrl_print_metrics(ctrl_view(w->c), p, 0, &all);
    assert_int_equal(ctrl_print_json(ctrl_view(w->c), p, 0, STATUS_JSON_ALL, &all), RGKV_OK);
    bool found = strstr(buf_string(&all), words);
    ctrl_plan_free(p);
    buf_release(&all);
    return found;
}

static void a_period_gives_one_backup(void **state)
{
    struct world w;
    world_begin(&w, FORMAT_APPLICATIONS);
    begin(&w, "begin 1 alpha 1d", MIDNIGHT + HOUR);
    assert_int_equal(writes(&w, "begin 2 bravo 1d", MIDNIGHT + HOUR), RGKV_BUSY);
    assert_int_equal(writes(&w, "begin 2 bravo", MIDNIGHT + HOUR), RGKV_BUSY);
    assert_int_equal(snapshots(&w), 1);
    assert_int_equal(writes(&w, "end 1 0", MIDNIGHT + 2 * HOUR), RGKV_OK);
    assert_int_equal(snapshots(&w), 0);
    file_is(&w, MIDNIGHT + 3 * HOUR, "every 1d\nsuccess host=alpha time_s=1801357200 age_s=7200\n");
    assert_int_equal(writes(&w, "begin 2 bravo 1d", MIDNIGHT + DAY - 1), RGKV_EXISTS);
    assert_int_equal(writes(&w, "begin 2 bravo 1d", MIDNIGHT + DAY), RGKV_OK);
    world_release(&w);
}

static void a_run_by_hand_is_always_due_and_its_failure_is_repeated(void **state)
{
    struct world w;
    world_begin(&w, FORMAT_APPLICATIONS);
    succeed(&w, MIDNIGHT);
    begin(&w, "begin 2 bravo", MIDNIGHT + 100);
    assert_int_equal(writes(&w, "end 2 3", MIDNIGHT + 200), RGKV_OK);
    assert_int_equal(snapshots(&w), 0);
    file_is(&w, MIDNIGHT + 200,
            "every 1d\nsuccess host=alpha time_s=1801353600 age_s=200\n"
            "failure host=bravo time_s=1801353700 cause=command exit_status=3\n");
    assert_true(shows(&w, MIDNIGHT + 200, "the last backup failed on bravo: its command ended with status 3"));
    succeed(&w, MIDNIGHT + 300);
    assert_true(shows(&w, MIDNIGHT + 400, "\nrgkv_problems{kind=\"backup_failed\"} 0"));
    world_release(&w);
}

static void a_success_by_a_clock_in_the_future_delays_no_backup(void **state)
{
    struct world w;
    world_begin(&w, FORMAT_APPLICATIONS);
    succeed(&w, MIDNIGHT + 1000 * DAY);
    succeed(&w, MIDNIGHT);
    assert_true(shows(&w, MIDNIGHT + 100, "\nrgkv_backup_age_seconds 100\n"));
    world_release(&w);
}

static void a_silent_run_loses_its_snapshot_and_cannot_succeed_later(void **state)
{
    struct world w;
    world_begin(&w, FORMAT_APPLICATIONS);
    begin(&w, "begin 1 alpha 1d", MIDNIGHT);
    for (unsigned i = 0; i < 3; i++) {
        pass_seconds(&w, 29);
        assert_int_equal(expire(&w), RGKV_STALE);
        assert_int_equal(writes(&w, "renew 1", MIDNIGHT), RGKV_OK);
    }
    pass_seconds(&w, 30);
    assert_int_equal(expire(&w), RGKV_OK);
    assert_int_equal(snapshots(&w), 0);
    file_is(&w, MIDNIGHT, "every 1d\nfailure host=alpha time_s=1801353600 cause=silent\n");
    begin(&w, "begin 2 bravo 1d", MIDNIGHT);
    assert_int_equal(writes(&w, "renew 1", MIDNIGHT), RGKV_STALE);
    assert_int_equal(writes(&w, "end 1 0", MIDNIGHT), RGKV_STALE);
    assert_int_equal(snapshots(&w), 1);
    assert_false(ctrl_backup(w.c)->success.exists);
    world_release(&w);
}

static void a_snapshot_that_is_taken_after_its_run_has_ended_is_dropped(void **state)
{
    struct world w;
    world_begin(&w, FORMAT_APPLICATIONS);
    assert_int_equal(writes(&w, "begin 1 alpha", MIDNIGHT), RGKV_OK);
    pass_seconds(&w, 30);
    assert_int_equal(expire(&w), RGKV_OK);
    take_snapshot(&w, MIDNIGHT);
    assert_int_equal(writes(&w, "end 1 0", MIDNIGHT), RGKV_STALE);
    assert_int_equal(snapshots(&w), 0);
    world_release(&w);
}

static void a_run_without_its_whole_snapshot_is_no_success(void **state)
{
    struct world w;
    world_begin(&w, FORMAT_APPLICATIONS);
    assert_int_equal(writes(&w, "begin 1 alpha", MIDNIGHT), RGKV_OK);
    assert_int_equal(writes(&w, "end 1 0", MIDNIGHT), RGKV_NOT_FOUND);
    file_is(&w, MIDNIGHT, "failure host=alpha time_s=1801353600 cause=snapshot\n");
    world_give_wanted(&w);
    assert_int_equal(world_join(&w, 102, "b:1").err, RGKV_OK);
    begin(&w, "begin 2 bravo", MIDNIGHT);
    assert_int_equal(world_do(&w, (struct ctrl_command){.op = CTRL_ABANDON, .gid = 101}).err, RGKV_OK);
    assert_int_equal(writes(&w, "end 2 0", MIDNIGHT), RGKV_NOT_FOUND);
    file_is(&w, MIDNIGHT, "failure host=bravo time_s=1801353600 cause=snapshot\n");
    world_release(&w);
}

static void a_backup_is_overdue_after_two_periods(void **state)
{
    struct world w;
    world_begin(&w, FORMAT_APPLICATIONS);
    succeed(&w, MIDNIGHT);
    assert_true(shows(&w, MIDNIGHT + 7 * HOUR, "\nbackup  7 hours old, made by alpha; every 1d\n"));
    assert_true(shows(&w, MIDNIGHT + 2 * DAY, "\nrgkv_backup_overdue 0\n"));
    assert_true(shows(&w, MIDNIGHT + 2 * DAY + 1, "\nrgkv_backup_overdue 1\n"));
    assert_true(shows(&w, MIDNIGHT + 3 * DAY, "- the last good backup is 3 days old"));
    assert_int_equal(writes(&w, "begin 2 bravo 1w", MIDNIGHT + HOUR), RGKV_EXISTS);
    assert_true(shows(&w, MIDNIGHT + 3 * DAY, "\nrgkv_backup_overdue 0\n"));
    world_release(&w);
}

static void backups_that_never_succeed_are_overdue_until_they_are_switched_off(void **state)
{
    struct world w;
    world_begin(&w, FORMAT_APPLICATIONS);
    assert_false(shows(&w, MIDNIGHT, "\nrgkv_backup_"));
    begin(&w, "begin 1 alpha 1d", MIDNIGHT);
    assert_int_equal(writes(&w, "end 1 1", MIDNIGHT), RGKV_OK);
    begin(&w, "begin 2 alpha 1d", MIDNIGHT + 3 * DAY);
    assert_true(shows(&w, MIDNIGHT + 3 * DAY, "- no backup has succeeded in 3 days"));
    assert_true(shows(&w, MIDNIGHT + 3 * DAY, "\nrgkv_backup_age_seconds 259200\n"));
    assert_int_equal(writes(&w, "off", MIDNIGHT + 3 * DAY), RGKV_OK);
    assert_int_equal(snapshots(&w), 0);
    assert_int_equal(writes(&w, "end 2 0", MIDNIGHT + 3 * DAY), RGKV_STALE);
    file_is(&w, MIDNIGHT, "off\n");
    assert_false(shows(&w, MIDNIGHT + 9 * DAY, "\nrgkv_backup_"));
    assert_false(shows(&w, MIDNIGHT + 9 * DAY, "\nbackup "));
    assert_true(shows(&w, MIDNIGHT + 9 * DAY, "\nrgkv_problems{kind=\"backup_overdue\"} 0"));
    world_release(&w);
}

static void an_older_format_stores_no_backup(void **state)
{
    struct world w;
    world_begin(&w, FORMAT_MACHINES);
    assert_int_equal(writes(&w, "begin 1 alpha", MIDNIGHT), RGKV_NOT_PERMITTED);
    assert_int_equal(array_table_rows(w.table, 'b'), 0);
    world_release(&w);
}

static void an_additional_copy_does_not_take_the_turn_of_the_regular_backup(void **state)
{
    struct world w;
    world_begin(&w, FORMAT_HISTORIES);
    succeed(&w, MIDNIGHT - DAY);
    begin(&w, "begin 2 bravo", MIDNIGHT);
    assert_int_equal(writes(&w, "end 2 0", MIDNIGHT), RGKV_OK);
    file_is(&w, MIDNIGHT, "every 1d\nsuccess host=bravo time_s=1801353600 age_s=0\nregular time_s=1801267200\n");
    succeed(&w, MIDNIGHT + HOUR);
    assert_int_equal(writes(&w, "begin 3 alpha 1d", MIDNIGHT + HOUR), RGKV_EXISTS);
    assert_int_equal(writes(&w, "begin-now 3 alpha 1d", MIDNIGHT + HOUR), RGKV_OK);
    world_release(&w);
}

static void before_its_format_the_record_is_as_older_nodes_keep_it(void **state)
{
    struct world w;
    world_begin(&w, FORMAT_HISTORIES - 1);
    begin(&w, "begin 2 bravo", MIDNIGHT);
    assert_int_equal(writes(&w, "end 2 0", MIDNIGHT), RGKV_OK);
    assert_int_equal(writes(&w, "begin 3 alpha 1d", MIDNIGHT), RGKV_EXISTS);
    assert_int_equal(writes(&w, "begin-now 3 alpha 1d", MIDNIGHT), RGKV_NOT_PERMITTED);
    assert_int_equal(writes(&w, "rehearsed 5", MIDNIGHT), RGKV_NOT_PERMITTED);
    assert_int_equal(writes(&w, "restored 5", MIDNIGHT), RGKV_NOT_PERMITTED);
    struct buf row = {0};
    backup_record_encode(ctrl_backup(w.c), &row);
    assert_int_equal(row.len, 58 + strlen("bravo"));
    buf_release(&row);
    world_release(&w);
}

static void the_status_shows_the_last_rehearsal(void **state)
{
    struct world w;
    world_begin(&w, FORMAT_HISTORIES);
    succeed(&w, MIDNIGHT);
    assert_true(shows(&w, MIDNIGHT, "\"rehearsal\": null"));
    assert_int_equal(writes(&w, "rehearsed 1801353600", MIDNIGHT + HOUR), RGKV_OK);
    assert_int_equal(writes(&w, "restored 255", MIDNIGHT + HOUR), RGKV_OK);
    succeed(&w, MIDNIGHT + DAY);
    file_is(&w, MIDNIGHT + DAY,
            "every 1d\nsuccess host=alpha time_s=1801440000 age_s=0\n"
            "rehearsal time_s=1801357200 backup_s=1801353600\nrestored cluster=00000000000000ff\n");
    assert_true(shows(&w, MIDNIGHT + DAY, "; restore checked 23 hours ago\n"));
    assert_true(shows(&w, MIDNIGHT + DAY, "\nrgkv_backup_rehearsal_timestamp_seconds 1801357200\n"));
    assert_true(shows(&w, MIDNIGHT + DAY, "\"age_s\": 82800, \"backup_time_s\": 1801353600"));
    world_release(&w);
}

static void a_command_is_printed_or_its_mistake_is_named(void **state)
{
    static const char *const rows[][2] = {
        {" off\n", "off\n"},
        {"begin 18446744073709551615 pi-1.lan 2m", "begin 18446744073709551615 pi-1.lan 120s\n"},
        {"end 7 255", "end 7 255\n"},
        {"", "write off"},
        {"off now", "too many words"},
        {"renew", "number of the run"},
        {"renew 18446744073709551616", "number of the run"},
        {"renew 0", "must not be 0"},
        {"end 7 256", "exit status"},
        {"begin 7", "host name"},
        {"begin 7 <b>", "host name"},
        {"begin 7 a2345678901234567890123456789012345678901234567890123456789012345", "host name"},
        {"begin 7 a 1x", "unknown unit"},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct backup_command k;
        struct buf out = {0};
        enum rgkv_err err = backup_parse(bytes_str(rows[i][0]), &k, &out);
        if (!err)
            backup_print_command(&k, &out);
        if (!err != (strchr(rows[i][1], '\n') != NULL) || !strstr(buf_string(&out), rows[i][1]))
            fail_msg("\"%s\" gives \"%s\"", rows[i][0], buf_string(&out));
        buf_release(&out);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_period_gives_one_backup),
        cmocka_unit_test(a_run_by_hand_is_always_due_and_its_failure_is_repeated),
        cmocka_unit_test(a_success_by_a_clock_in_the_future_delays_no_backup),
        cmocka_unit_test(a_silent_run_loses_its_snapshot_and_cannot_succeed_later),
        cmocka_unit_test(a_snapshot_that_is_taken_after_its_run_has_ended_is_dropped),
        cmocka_unit_test(a_run_without_its_whole_snapshot_is_no_success),
        cmocka_unit_test(a_backup_is_overdue_after_two_periods),
        cmocka_unit_test(backups_that_never_succeed_are_overdue_until_they_are_switched_off),
        cmocka_unit_test(an_older_format_stores_no_backup),
        cmocka_unit_test(an_additional_copy_does_not_take_the_turn_of_the_regular_backup),
        cmocka_unit_test(before_its_format_the_record_is_as_older_nodes_keep_it),
        cmocka_unit_test(the_status_shows_the_last_rehearsal),
        cmocka_unit_test(a_command_is_printed_or_its_mistake_is_named),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
