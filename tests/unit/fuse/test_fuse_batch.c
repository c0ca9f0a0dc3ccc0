/* What happens to buffered writes when space is lacking, or the cluster does not answer (P144). */
#include "tests/unit/unit.h"

#include "fuse/shared/open/batch.h"

#define STORED "o" /* The file's contents before the batch. */

enum kind { IN_PLACE, NEW_VALUE };

/* Appends the letters to the batch, as dirty_write() does. The call of a capital letter still waits for the commit. */
static struct batch batch_of(enum kind kind, const char *letters)
{
    struct batch b = {.since_us = 1};
    uint64_t offset = kind == IN_PLACE ? strlen(STORED) : 0;
    if (kind == NEW_VALUE)
        write_buffer_clear(&b.buffer);
    for (; *letters; letters++) {
        const bool waits = *letters < 'a';
        if (!b.unanswered)
            b.mark = write_buffer_mark(&b.buffer);
        assert_int_equal(write_buffer_write(&b.buffer, offset++, bytes_of(letters, 1)), RGKV_OK);
        b.unanswered += waits;
        b.accepted |= !waits;
    }
    return b;
}

enum space { ENOUGH, ONLY_OVERDRAFT, NONE };

/* Commits the batch as commit.c does, and checks the file's contents. If the batch waits, space is freed. */
static void assert_outcome(struct batch b, enum space space, const char *contents, bool must_wait)
{
    struct buf file = {0};
    bool has_waited = false;
    buf_printf(&file, STORED);
    for (unsigned attempt = 0; !write_buffer_empty(&b.buffer); attempt++) {
        assert_in_range(attempt, 0, 2);
        if (space == ENOUGH || (space == ONLY_OVERDRAFT && batch_may_overdraw(&b))) {
            write_buffer_apply(&b.buffer, &file);
            break;
        }
        const enum space_remedy remedy = batch_space_remedy(&b);
        if (remedy == SPACE_FAIL)
            break;
        if (remedy == SPACE_UNDO) {
            batch_undo(&b);
        } else {
            has_waited = true;
            space = ENOUGH;
        }
    }
    assert_string_equal(buf_string(&file), contents);
    assert_int_equal(has_waited, must_wait);
    buf_release(&file);
    write_buffer_release(&b.buffer);
}

static void accepted_writes_of_both_kinds_use_the_overdraft_and_then_wait(void **state)
{
    assert_outcome(batch_of(IN_PLACE, "ab"), ONLY_OVERDRAFT, STORED "ab", false);
    assert_outcome(batch_of(NEW_VALUE, "ab"), ONLY_OVERDRAFT, "ab", false);
    assert_outcome(batch_of(IN_PLACE, "ab"), NONE, STORED "ab", true);
    assert_outcome(batch_of(NEW_VALUE, "ab"), NONE, "ab", true);
}

static void a_call_that_waits_gets_no_overdraft(void **state)
{
    for (enum kind kind = IN_PLACE; kind <= NEW_VALUE; kind++)
        assert_outcome(batch_of(kind, "AB"), ONLY_OVERDRAFT, STORED, false);
    assert_outcome(batch_of(IN_PLACE, "aB"), ENOUGH, STORED "aB", false);
    assert_outcome(batch_of(NEW_VALUE, "aB"), ENOUGH, "aB", false);
}

static void a_refusal_in_place_spares_the_accepted_writes(void **state)
{
    assert_outcome(batch_of(IN_PLACE, "abCD"), ONLY_OVERDRAFT, STORED "ab", false);
    assert_outcome(batch_of(IN_PLACE, "abCD"), NONE, STORED "ab", true);
}

static void a_value_with_a_refused_write_does_not_replace_the_old_one(void **state)
{
    assert_outcome(batch_of(NEW_VALUE, "abC"), ONLY_OVERDRAFT, STORED, false);
    assert_outcome(batch_of(NEW_VALUE, "abC"), NONE, STORED, false);
}

static void a_truncation_without_writes_gets_no_overdraft(void **state)
{
    assert_outcome(batch_of(NEW_VALUE, ""), ONLY_OVERDRAFT, STORED, false);
}

static void a_refused_resize_is_not_repeated(void **state)
{
    struct batch b = batch_of(IN_PLACE, "");
    assert_int_equal(write_buffer_resize(&b.buffer, 5), RGKV_OK);
    b.mark = write_buffer_mark(&b.buffer);
    b.unanswered = 1;
    assert_outcome(b, NONE, STORED, false);
}

static bool outlasts_timeout(enum kind kind, const char *letters)
{
    struct batch b = batch_of(kind, letters);
    const bool outlasts = batch_outlasts_timeout(&b);
    write_buffer_release(&b.buffer);
    return outlasts;
}

static void only_data_that_must_be_stored_outlasts_the_timeout(void **state)
{
    for (enum kind kind = IN_PLACE; kind <= NEW_VALUE; kind++) {
        assert_true(outlasts_timeout(kind, "a"));
        assert_false(outlasts_timeout(kind, "A"));
    }
    assert_true(outlasts_timeout(IN_PLACE, "aB"));
    assert_false(outlasts_timeout(NEW_VALUE, "aB"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(accepted_writes_of_both_kinds_use_the_overdraft_and_then_wait),
        cmocka_unit_test(a_call_that_waits_gets_no_overdraft),
        cmocka_unit_test(a_refusal_in_place_spares_the_accepted_writes),
        cmocka_unit_test(a_value_with_a_refused_write_does_not_replace_the_old_one),
        cmocka_unit_test(a_truncation_without_writes_gets_no_overdraft),
        cmocka_unit_test(a_refused_resize_is_not_repeated),
        cmocka_unit_test(only_data_that_must_be_stored_outlasts_the_timeout),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
