/* The controller's part of verification: verdicts, the record, and its texts. */
#include "ctrl/verify/pace.h"
#include "ctrl/verify/verify_text.h"
#include "tests/unit/unit.h"

#define GID 101u
#define NSHARDS 20u
#define NOW_S UINT64_C(1800000000)

enum { A = 1000, B, C, D, E };

struct fixture {
    struct ctrl_group group;
    struct ctrl_view view;
    struct verify_record record;
    struct verify_readings readings;
    struct buf text;
};

static void set_members(struct fixture *f, unsigned n)
{
    f->group.n = f->readings.n = n;
    for (unsigned i = 0; i < n; i++) {
        f->group.members[i] = (struct ctrl_member){.id = A + i, .node = i + 1, .addr = {(char)('a' + i), ':', '1'}};
        f->readings.members[i] = A + i;
        f->readings.of[i] = (struct verify_reading){.state = READING_DONE, .index = 7};
    }
}

static int setup(void **state)
{
    struct fixture *f = *state = mem_zalloc(sizeof(*f));
    f->group.gid = GID;
    f->view = (struct ctrl_view){.nshards = NSHARDS, .n_groups = 1, .groups = &f->group};
    set_members(f, 3);
    return 0;
}

static int teardown(void **state)
{
    struct fixture *f = *state;
    verify_record_release(&f->record);
    buf_release(&f->text);
    mem_free(f);
    return 0;
}

static enum rgkv_err apply(struct fixture *f, enum verify_action action, uint64_t wall_s)
{
    buf_clear(&f->text);
    return verify_record_apply(&f->record, &f->view, &(struct verify_command){action, wall_s}, &f->text);
}

static enum rgkv_err checked(struct fixture *f, uint64_t run, uint32_t first, uint32_t count)
{
    struct verify_command c = {VERIFY_CHECKED, NOW_S, .run = run, .gid = GID, .first = first, .count = count};
    verify_compare(&f->readings, &c);
    return verify_record_apply(&f->record, &f->view, &c, &f->text);
}

/* A whole run in one check, with the fixture's readings. */
static enum verify_result run(struct fixture *f)
{
    assert_int_equal(apply(f, VERIFY_START, NOW_S), RGKV_OK);
    assert_int_equal(checked(f, f->record.run, 0, NSHARDS), RGKV_OK);
    assert_false(f->record.running);
    return f->record.result;
}

static const char *printed(struct fixture *f)
{
    buf_clear(&f->text);
    verify_print(&f->record, &f->view, &(struct progress){1, 4}, &f->text);
    return buf_string(&f->text);
}

static void equal_digests_agree(void **state)
{
    struct fixture *f = *state;
    assert_string_equal(printed(f), "idle run=0 result=none total_shards=20\n");
    assert_int_equal(run(f), RESULT_AGREE);
    assert_string_equal(
        printed(f), "idle run=1 result=agree ended=2027-01-15T08:00:00Z next=2027-02-14T08:00:00Z total_shards=20\n");
    assert_int_equal(apply(f, VERIFY_REPAIR, NOW_S), RGKV_NOT_FOUND);
}

static void the_member_against_the_majority_is_named_with_its_shards(void **state)
{
    struct fixture *f = *state;
    for (unsigned shard = 3; shard < 13; shard++)
        f->readings.of[1].digests[shard] = 1;
    assert_int_equal(run(f), RESULT_DIFFER);
    assert_string_equal(strchr(printed(f), '\n') + 1,
                        "differs group=101 member=1001 addr=b:1 count=10 shards=3,4,5,6,7,8,9,10 repair=possible "
                        "why=\"member 1001 of group 101 on b:1 differs from the majority in shards "
                        "3, 4, 5, 6, 7, 8, 9, 10 and 2 more\"\n");
    assert_int_equal(apply(f, VERIFY_REPAIR, NOW_S), RGKV_OK);
    assert_true(verify_find(&f->record, B, FAULT_DIFFERS)->repair);
}

static void wrong_counters_are_reported_and_replace_no_member(void **state)
{
    struct fixture *f = *state;
    for (unsigned i = 0; i < f->readings.n; i++)
        f->readings.of[i].miscounted = 2;
    assert_int_equal(run(f), RESULT_DIFFER);
    assert_int_equal(verify_find(&f->record, A, FAULT_MISCOUNTED)->shards[0], 1);
    assert_true(verify_is_sound(&f->record, A));
    assert_int_equal(apply(f, VERIFY_REPAIR, NOW_S), RGKV_NOT_FOUND);
}

static void two_equal_members_of_five_outvote_nobody(void **state)
{
    struct fixture *f = *state;
    set_members(f, 5);
    f->readings.of[2].digests[0] = 1;
    f->readings.of[3].state = f->readings.of[4].state = READING_ABSENT;
    assert_int_equal(run(f), RESULT_DIFFER);
    for (uint64_t member = A; member <= E; member++)
        assert_non_null(verify_find(&f->record, member, member < D ? FAULT_DISPUTED : FAULT_UNCHECKED));
    assert_int_equal(apply(f, VERIFY_REPAIR, NOW_S), RGKV_CONFLICT);
}

static void two_faulty_members_of_three_are_not_repaired(void **state)
{
    struct fixture *f = *state;
    f->readings.of[0].digests[0] = f->readings.of[1].digests[1] = 1;
    assert_int_equal(run(f), RESULT_DIFFER);
    assert_true(verify_is_faulty(&f->record, A) && verify_is_faulty(&f->record, B));
    assert_int_equal(apply(f, VERIFY_REPAIR, NOW_S), RGKV_CONFLICT);
    assert_non_null(strstr(printed(f), "repair=impossible"));
}

static void an_unchecked_member_is_no_source_for_a_repair(void **state)
{
    struct fixture *f = *state;
    f->readings.of[0].state = READING_DAMAGED;
    f->readings.of[1].state = READING_INTERRUPTED;
    assert_int_equal(run(f), RESULT_DIFFER);
    assert_int_equal(apply(f, VERIFY_REPAIR, NOW_S), RGKV_CONFLICT);
}

static void digests_of_different_entries_prove_nothing(void **state)
{
    struct fixture *f = *state;
    f->readings.of[2].index++;
    f->readings.of[2].digests[0] = 1;
    assert_int_equal(run(f), RESULT_INCOMPLETE);
    assert_false(verify_is_faulty(&f->record, C));
    assert_int_equal(f->record.due_s, NOW_S + VERIFY_RETRY_S);
}

static void a_finding_lasts_until_its_member_is_checked_again(void **state)
{
    struct fixture *f = *state;
    f->readings.of[0].state = READING_DAMAGED;
    assert_int_equal(run(f), RESULT_DIFFER);
    f->readings.of[0].state = READING_ABSENT;
    assert_int_equal(run(f), RESULT_INCOMPLETE);
    assert_true(verify_is_faulty(&f->record, A));
    f->readings.of[0].state = READING_DONE;
    assert_int_equal(run(f), RESULT_AGREE);
    assert_int_equal(f->record.n_findings, 0);
}

static void a_late_or_repeated_check_changes_nothing(void **state)
{
    struct fixture *f = *state;
    assert_int_equal(apply(f, VERIFY_START, NOW_S), RGKV_OK);
    assert_int_equal(checked(f, 1, 0, 5), RGKV_OK);
    assert_int_equal(checked(f, 1, 0, 5), RGKV_STALE);
    assert_int_equal(apply(f, VERIFY_REPAIR, NOW_S), RGKV_BUSY);
    assert_int_equal(apply(f, VERIFY_START, NOW_S), RGKV_OK);
    assert_int_equal(checked(f, 1, 0, 5), RGKV_STALE);
    assert_int_equal(f->record.next_shard, 0);
    assert_int_equal(apply(f, VERIFY_STOP, NOW_S), RGKV_OK);
    assert_int_equal(checked(f, 2, 0, 5), RGKV_STALE);
    assert_int_equal(f->record.result, RESULT_STOPPED);
}

static void a_run_starts_by_itself_after_a_month_at_a_limited_rate(void **state)
{
    struct fixture *f = *state;
    assert_int_equal(apply(f, VERIFY_SCHEDULE, NOW_S), RGKV_OK);
    assert_int_equal(apply(f, VERIFY_DUE, NOW_S + VERIFY_PERIOD_S - 1), RGKV_OK);
    assert_false(f->record.running);
    assert_true(verify_is_due(&f->record, NOW_S - 3 * VERIFY_PERIOD_S)); /* The first clock was wrong. */
    assert_int_equal(apply(f, VERIFY_DUE, NOW_S + VERIFY_PERIOD_S), RGKV_OK);
    assert_true(f->record.running);
    assert_int_equal(f->record.rate, VERIFY_AUTOMATIC_RATE);
}

static void the_record_survives_its_row_and_a_short_row_is_damaged(void **state)
{
    struct fixture *f = *state;
    struct buf row = {0};
    f->readings.of[1].digests[4] = 1;
    assert_int_equal(run(f), RESULT_DIFFER);
    assert_int_equal(apply(f, VERIFY_REPAIR, NOW_S), RGKV_OK);
    assert_int_equal(apply(f, VERIFY_START, NOW_S + 1), RGKV_OK);
    char *before = mem_strdup(printed(f));
    verify_record_encode(&f->record, &row);
    for (size_t len = row.len - 1; len <= row.len; len++) {
        struct reader in = reader_of(bytes_first(buf_bytes(&row), len));
        verify_record_release(&f->record);
        f->record = (struct verify_record){0};
        verify_record_decode(&in, &f->record);
        assert_int_equal(in.ok, len == row.len);
    }
    assert_string_equal(printed(f), before);
    mem_free(before);
    buf_release(&row);
}

static void commands_are_understood_or_explained(void **state)
{
    struct fixture *f = *state;
    struct verify_command c;
    assert_int_equal(verify_parse(bytes_str(" start 20MiB/s\r\n"), &c, &f->text), RGKV_OK);
    assert_true(c.action == VERIFY_START && c.rate == 20u << 20);
    assert_int_equal(verify_parse(bytes_str("repair\n"), &c, &f->text), RGKV_OK);
    assert_int_equal(c.action, VERIFY_REPAIR);
    const char *const wrong[] = {"", "go", "stop 1M", "start fast", "start 20", "start 1M 2M"};
    for (size_t i = 0; i < ARRAY_LEN(wrong); i++) {
        buf_clear(&f->text);
        assert_int_equal(verify_parse(bytes_str(wrong[i]), &c, &f->text), RGKV_INVALID);
        assert_non_null(strstr(buf_string(&f->text), "20M"));
    }
}

/* ---- bounded checks ---- */

static struct verify_end end_at(uint32_t shards, char key)
{
    return (struct verify_end){shards, {.len = key != 0, .key = {(uint8_t)key}}};
}

/* Applies a check with the fixture's readings, and then passes the record through its row. */
static enum rgkv_err checked_up_to(struct fixture *f, struct verify_end end)
{
    struct verify_command c = {VERIFY_CHECKED,
                               NOW_S,
                               .run = f->record.run,
                               .gid = GID,
                               .first = f->record.next_shard,
                               .count = end.shards,
                               .cursor = end.cursor.len ? &end.cursor : NULL};
    struct buf row = {0};
    verify_compare(&f->readings, &c);
    enum rgkv_err err = verify_record_apply(&f->record, &f->view, &c, &f->text);
    verify_record_encode(&f->record, &row);
    verify_record_release(&f->record);
    f->record = (struct verify_record){0};
    struct reader in = reader_of(buf_bytes(&row));
    verify_record_decode(&in, &f->record);
    assert_true(in.ok);
    buf_release(&row);
    return err;
}

static void the_cursor_only_advances_and_a_shard_counts_once(void **state)
{
    struct fixture *f = *state;
    f->readings.of[1].digests[0] = 1;
    assert_int_equal(apply(f, VERIFY_START, NOW_S), RGKV_OK);
    assert_int_equal(checked_up_to(f, end_at(0, 'b')), RGKV_STALE);
    f->view.format = FORMAT_MENDING;
    assert_int_equal(checked_up_to(f, end_at(0, 'b')), RGKV_OK);
    assert_int_equal(checked_up_to(f, end_at(0, 'b')), RGKV_STALE);
    assert_int_equal(checked_up_to(f, end_at(0, 'c')), RGKV_OK);
    assert_int_equal(checked_up_to(f, end_at(1, 0)), RGKV_OK);
    assert_int_equal(checked_up_to(f, end_at(0, 'a')), RGKV_OK);
    assert_non_null(strstr(printed(f), " count=2 shards=0,1 "));
}

static void assert_common_end(struct fixture *f, struct verify_end expected)
{
    struct verify_end end = verify_common_end(&f->readings, &(struct verify_check){.count = 5, .budget = 1});
    assert_int_equal(end.shards, expected.shards);
    assert_int_equal(verify_cursor_cmp(&end.cursor, &expected.cursor), 0);
}

static void a_check_ends_where_all_members_have_read(void **state)
{
    struct fixture *f = *state;
    struct verify_reading *of = f->readings.of;
    of[0].range.end = of[1].range.end = of[2].range.end = end_at(2, 'm');
    assert_common_end(f, end_at(2, 'm'));
    of[1].range.end = end_at(3, 'a');
    assert_common_end(f, end_at(2, 0));
    of[1].range.end = end_at(0, 'd');
    assert_common_end(f, end_at(0, 'd'));
    of[1].state = READING_DAMAGED;
    assert_common_end(f, end_at(2, 'm'));
    of[0].state = of[2].state = READING_ABSENT;
    assert_common_end(f, end_at(0, 'd'));
    of[1].range.end = end_at(5, 'x');
    assert_common_end(f, end_at(5, 0));
}

static void bad_rows_are_counted_and_need_no_repair(void **state)
{
    struct fixture *f = *state;
    f->readings.of[1].range.bad_rows = 3;
    assert_int_equal(apply(f, VERIFY_START, NOW_S), RGKV_OK);
    assert_int_equal(checked_up_to(f, end_at(1, 0)), RGKV_OK);
    assert_int_equal(checked_up_to(f, end_at(NSHARDS - 1, 0)), RGKV_OK);
    assert_int_equal(f->record.result, RESULT_DIFFER);
    assert_non_null(strstr(printed(f), "\nbad_rows group=101 member=1001 addr=b:1 rows=6 why="));
    assert_true(!strstr(printed(f), "damaged") && !strstr(printed(f), "repair") && verify_is_sound(&f->record, B));
    assert_int_equal(apply(f, VERIFY_REPAIR, NOW_S), RGKV_NOT_FOUND);
}

static void four_terabytes_take_a_thousand_checks_of_half_a_minute(void **state)
{
    struct fixture *f = *state;
    struct verify_reading *r = &f->readings.of[0];
    struct check_pace pace = {0};
    unsigned checks = 0;
    for (uint64_t done = 0; done < UINT64_C(4000000000000); done += r->bytes, checks++) {
        r->bytes = pace_budget(&pace, 0, 1);
        r->range.held_us = r->bytes / 130;
        assert_in_range(r->range.held_us, 1, 31000000);
        pace_note_end(&pace, &f->readings);
    }
    assert_in_range(checks, 1000, 1100);
}

static void a_short_disk_interrupts_all_but_the_smallest_check(void **state)
{
    struct check_pace pace = {0};
    struct verify_reading r = {READING_RUNS, .range = {.is_short = true, .held_us = 7000000}};
    struct verify_check smallest = {.budget = pace_budget(&pace, 0, 1)}, larger = {.budget = smallest.budget + 1};
    assert_false(pace_is_overdue(&pace, &larger, &r, 1));
    pace_note_reply(&pace, &r, 1);
    assert_true(pace_is_overdue(&pace, &larger, &r, 1));
    assert_false(pace_is_overdue(&pace, &smallest, &r, 1));
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(equal_digests_agree),
        TEST(the_member_against_the_majority_is_named_with_its_shards),
        TEST(two_equal_members_of_five_outvote_nobody),
        TEST(wrong_counters_are_reported_and_replace_no_member),
        TEST(two_faulty_members_of_three_are_not_repaired),
        TEST(an_unchecked_member_is_no_source_for_a_repair),
        TEST(digests_of_different_entries_prove_nothing),
        TEST(a_finding_lasts_until_its_member_is_checked_again),
        TEST(a_late_or_repeated_check_changes_nothing),
        TEST(a_run_starts_by_itself_after_a_month_at_a_limited_rate),
        TEST(the_record_survives_its_row_and_a_short_row_is_damaged),
        TEST(the_cursor_only_advances_and_a_shard_counts_once),
        TEST(a_check_ends_where_all_members_have_read),
        TEST(bad_rows_are_counted_and_need_no_repair),
        TEST(four_terabytes_take_a_thousand_checks_of_half_a_minute),
        TEST(a_short_disk_interrupts_all_but_the_smallest_check),
        TEST(commands_are_understood_or_explained),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
