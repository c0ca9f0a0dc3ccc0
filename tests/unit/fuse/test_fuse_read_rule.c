/* Which version a read shows: the rule, the facts that a pin gives it, and the lineage of versions. */
#include "tests/unit/unit.h"

#include "fuse/shared/open/lineage.h"
#include "fuse/shared/open/pin.h"
#include "fuse/shared/open/read_rule.h"

#define ALL_FACTS (2u * READ_ONLY_MAPPED)

static void take(struct pin *p, uint64_t version, const char *head, uint64_t size, uint64_t since_us)
{
    pin_take(p, &(struct kv_attr){.type = KV_FILE, .version = version, .base = version, .size = size}, 0,
             bytes_str(head), since_us);
}

static enum read_choice choice(const struct pin *p, uint64_t offset, uint64_t now_us)
{
    return read_rule(pin_facts(p, offset, now_us));
}

static void assert_cached(const struct pin *p, uint64_t offset, uint32_t size, const char *wanted)
{
    struct bytes data;
    assert_true(pin_cached(p, offset, size, &data));
    assert_true(bytes_eq(data, bytes_str(wanted)));
}

static void no_other_event_than_those_of_the_manual_leaves_a_version(void **state)
{
    unsigned events = READ_UNPINNED | READ_RENEWED | READ_LOCKED | READ_SHARED_PAGES_OUTDATED | READ_AT_START;
    for (unsigned facts = 0; facts < ALL_FACTS; facts++) {
        bool follows = facts & READ_END_SEEN;
        bool updates = facts & READ_MAY_WRITE && facts & (READ_SEEKS | READ_REPLACED_HERE);
        bool begins = facts & READ_NOTHING_READ && facts & READ_REPLACED_HERE;
        if (!(facts & events) && !follows && !updates && !begins)
            assert_int_not_equal(read_rule(facts), READ_NEWEST);
    }
}

static void pages_in_the_kernel_never_get_another_version(void **state)
{
    for (unsigned facts = 0; facts < ALL_FACTS; facts++)
        if (facts & READ_PAGED && !(facts & (READ_UNPINNED | READ_RENEWED | READ_LOCKED | READ_SHARED_PAGES_OUTDATED)))
            assert_int_not_equal(read_rule(facts), READ_NEWEST);
    assert_int_equal(read_rule(READ_RENEWED | READ_FOREIGN_PAGES | READ_PAGED), READ_FOLLOW);
    assert_int_equal(read_rule(READ_RENEWED | READ_FOREIGN_PAGES), READ_NEWEST);
}

static void a_lock_leads_every_descriptor_to_the_newest_version(void **state)
{
    for (unsigned facts = 0; facts < ALL_FACTS; facts++)
        if (!(facts & READ_ONLY_MAPPED))
            assert_int_equal(read_rule(facts | READ_LOCKED), READ_NEWEST);
    assert_int_equal(read_rule(READ_LOCKED | READ_ONLY_MAPPED | READ_PAGED), READ_FOLLOW);
}

static void only_a_replacement_parts_two_versions(void **state)
{
    const struct lineage none = {0};
    const struct kv_attr grown = {.version = 8, .base = 7, .size = 9};
    const struct kv_attr patched = {.version = 9, .base = 9, .origin = 7, .size = 5};
    const struct kv_attr put = {.version = 10, .base = 10, .size = 5};
    const struct kv_attr put_and_patched = {.version = 11, .base = 11, .origin = 10, .size = 5};
    struct pin p = {0};
    take(&p, 7, "hello", 5, 0);
    assert_false(pin_replaced(&p, &none, &grown) || pin_replaced(&p, &none, &patched));
    assert_true(pin_replaced(&p, &none, &put) && pin_replaced(&p, &none, &put_and_patched));
    assert_true(pin_lags(&p, &patched, 1) && pin_lags(&p, &grown, 6));
    assert_false(pin_lags(&p, &grown, 5));
    pin_take(&p, &put_and_patched, 0, BYTES_EMPTY, 0);
    assert_true(pin_replaced(&p, &none, &patched));
    assert_false(pin_replaced(&p, &none, &put));
    take(&p, 7, "", 0, 0);
    assert_false(pin_replaced(&p, &none, &put));
    pin_release(&p);
}

static void only_the_first_read_takes_what_came_with_the_open_and_only_soon(void **state)
{
    struct pin p = {0};
    assert_int_equal(choice(&p, 0, 1000), READ_NEWEST);
    take(&p, 5, "hello", 5, 1000);
    assert_int_equal(choice(&p, 0, 1001 + PIN_FRESH_US), READ_NEWEST);
    assert_int_equal(choice(&p, 0, 2000), READ_FOLLOW);
    assert_cached(&p, 0, 4096, "hello");
    pin_gave(&p, 0, 5, ANSWER_NO);
    assert_int_equal(choice(&p, 0, 2000), READ_NEWEST);
    pin_release(&p);
}

static void the_middle_is_read_from_the_pinned_version_until_a_lock(void **state)
{
    struct pin p = {0};
    struct bytes data;
    take(&p, 7, "beginning", 1000000, 0);
    assert_int_equal(choice(&p, 500000, 0), READ_FOLLOW);
    assert_false(pin_cached(&p, 500000, 4096, &data));
    assert_cached(&p, 2, 3, "gin");
    p.renew = true;
    assert_int_equal(choice(&p, 500000, 0), READ_NEWEST);
    take(&p, 8, "", 1000000, 0);
    assert_int_equal(choice(&p, 9000, 0), READ_FOLLOW);
    pin_release(&p);
}

static void a_descriptor_that_may_write_reads_the_newest_wherever_it_does_not_go_on(void **state)
{
    struct pin p = {.may_write = true};
    take(&p, 7, "beginning", 1000000, 1000);
    assert_int_equal(choice(&p, 24, 1001), READ_FOLLOW);
    pin_gave(&p, 24, 16, ANSWER_NO);
    assert_int_equal(choice(&p, 40, 1002), READ_FOLLOW);
    assert_int_equal(choice(&p, 24, 1003), READ_NEWEST);
    pin_release(&p);
}

/* How many ends the caller gets before a read follows the file; 0: it never does. */
static unsigned ends_before_following(enum answer copies)
{
    struct pin p = {0};
    unsigned ends = 0;
    take(&p, 7, "abc", 3, 0);
    pin_gave(&p, 0, 3, copies);
    for (; ends < 9 && choice(&p, 3, 0) == READ_FOLLOW; ends++)
        pin_gave(&p, 3, 0, copies);
    pin_release(&p);
    return ends % 9;
}

static void a_read_follows_the_file_only_after_the_program_has_surely_seen_the_end(void **state)
{
    assert_int_equal(ends_before_following(ANSWER_NO), 1);
    assert_int_equal(ends_before_following(ANSWER_UNKNOWN), 2);
    assert_int_equal(ends_before_following(ANSWER_YES), 0);
}

static void a_small_value_is_taken_whole_also_after_it_grew(void **state)
{
    struct pin p = {0};
    struct kv_range range = pin_range(6, 3);
    assert_true(range.offset == 0 && range.len >= VALUE_INLINE_BYTES);
    assert_true(pin_range(1, DATA_BYTES_MAX).len <= DATA_BYTES_MAX);
    take(&p, 7, "line1\n", 6, 0);
    pin_continue(&p, &(struct kv_attr){.version = 8, .base = 7, .size = 12}, 6, bytes_str("line2\n"));
    assert_cached(&p, 2, 100, "ne1\nline2\n");
    pin_continue(&p, &(struct kv_attr){.version = 9, .base = 9, .size = 12}, 0, bytes_str("LINE1\nline2\n"));
    assert_cached(&p, 0, 5, "LINE1");
    pin_release(&p);
}

static void a_change_continues_only_the_version_that_it_was_applied_to(void **state)
{
    struct lineage l = {0};
    lineage_add(&l, 5, 8);
    lineage_add(&l, 8, 9);
    assert_int_equal(lineage_base(&l, 9), 5);
    assert_true(lineage_outdates(&l, 5) && lineage_outdates(&l, 8));
    assert_false(lineage_outdates(&l, 4) || lineage_outdates(&l, 9));
    lineage_add(&l, 11, 12); /* another mount wrote version 11 */
    assert_int_equal(lineage_base(&l, 12), 11);
    assert_false(lineage_outdates(&l, 9));
}

static void replies_to_changes_may_come_in_any_order(void **state)
{
    struct lineage l = {0};
    lineage_add(&l, 8, 9);
    lineage_add(&l, 5, 8);
    assert_int_equal(lineage_base(&l, 9), 5);
    lineage_add(&l, 1, 2);
    assert_int_equal(lineage_base(&l, 9), 5);
}

static void a_change_may_overtake_several_that_are_sent_again(void **state)
{
    struct lineage l = {0};
    lineage_add(&l, 1, 2);
    lineage_add(&l, 4, 5);
    lineage_add(&l, 2, 3);
    assert_int_equal(lineage_base(&l, 5), 4); /* Another mount may have written version 4. */
    lineage_add(&l, 3, 4);
    assert_int_equal(lineage_base(&l, 5), 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(no_other_event_than_those_of_the_manual_leaves_a_version),
        cmocka_unit_test(pages_in_the_kernel_never_get_another_version),
        cmocka_unit_test(a_lock_leads_every_descriptor_to_the_newest_version),
        cmocka_unit_test(only_a_replacement_parts_two_versions),
        cmocka_unit_test(only_the_first_read_takes_what_came_with_the_open_and_only_soon),
        cmocka_unit_test(the_middle_is_read_from_the_pinned_version_until_a_lock),
        cmocka_unit_test(a_descriptor_that_may_write_reads_the_newest_wherever_it_does_not_go_on),
        cmocka_unit_test(a_read_follows_the_file_only_after_the_program_has_surely_seen_the_end),
        cmocka_unit_test(a_small_value_is_taken_whole_also_after_it_grew),
        cmocka_unit_test(a_change_continues_only_the_version_that_it_was_applied_to),
        cmocka_unit_test(replies_to_changes_may_come_in_any_order),
        cmocka_unit_test(a_change_may_overtake_several_that_are_sent_again),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
