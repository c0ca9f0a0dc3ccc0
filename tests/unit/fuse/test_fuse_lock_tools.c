/* The pure parts of `rgkvfs lock` and `rgkvfs locks`. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/json.h"
#include "fuse/virtual/control/lock_text.h"
#include "fuse/cli/guard/deadline.h"
#include "fuse/cli/guard/last_success.h"

#define S UINT64_C(1000000)

static struct lease held(uint64_t confirmed_us)
{
    return (struct lease){.state = LEASE_HELD, .confirmed_us = confirmed_us};
}

static void deadlines_count_from_the_confirmation_and_not_from_its_report(void **state)
{
    struct deadlines d = deadlines_of(10 * S);
    deadlines_lease(&d, held(11 * S), 13 * S);
    deadlines_lease(&d, held(10 * S), 14 * S);
    deadlines_lease(&d, (struct lease){.state = LEASE_UNKNOWN}, 14 * S);
    deadlines_tick(&d, 15 * S - 1);
    assert_int_equal(d.cause, STOP_NONE);
    assert_int_equal(d.term_us, 15 * S);
    assert_int_equal(d.kill_us, 19 * S);
}

static void a_revoked_registration_brings_sigterm_before_sigkill(void **state)
{
    struct deadlines d = deadlines_of(100 * S);
    deadlines_lease(&d, (struct lease){.state = LEASE_REVOKED}, 11 * S);
    deadlines_lease(&d, (struct lease){.state = LEASE_REVOKED}, 12 * S);
    assert_int_equal(d.cause, STOP_LOST);
    assert_int_equal(d.term_us, 11 * S);
    assert_int_equal(d.kill_us, 15 * S);
}

/* Each machine calls at every full minute of its own clock. The clocks are 0, `skew` / 2 and `skew` seconds late. */
static void machines_with_different_clocks_run_a_job_once_in_each_period(void **state)
{
    const uint64_t start_s = 1800000000, length_s = 3 * 3600;
    for (const uint32_t *period_s = (const uint32_t[]){60, 300, 3600, 0}; *period_s; period_s++)
        for (unsigned skew_s = 0; skew_s <= CLOCK_SKEW_S_MAX; skew_s++) {
            uint64_t last_s = start_s - *period_s, runs = 0;
            for (uint64_t true_s = start_s; true_s < start_s + length_s; true_s++)
                for (unsigned machine = 0; machine < 3; machine++) {
                    uint64_t now_s = true_s - skew_s * machine / 2;
                    if (now_s % 60 || last_success_covers(last_s, *period_s, now_s))
                        continue;
                    assert_int_equal(now_s / *period_s, last_s / *period_s + 1);
                    last_s = now_s;
                    runs++;
                }
            assert_int_equal(runs, length_s / *period_s);
        }
}

static void a_success_far_in_the_future_does_not_stop_the_job(void **state)
{
    assert_false(last_success_covers(1800000000 + CLOCK_SKEW_S_MAX + 1, 60, 1800000000));
    assert_false(last_success_covers(UINT64_MAX, 86400, 1800000000));
}

static void a_confirmation_after_sigterm_does_not_delay_sigkill(void **state)
{
    struct deadlines d = deadlines_of(10 * S);
    deadlines_tick(&d, 14 * S);
    deadlines_lease(&d, held(15 * S), 15 * S);
    assert_int_equal(d.cause, STOP_UNCONFIRMED);
    assert_int_equal(d.kill_us, 18 * S);
    deadlines_lease(&d, (struct lease){.state = LEASE_LOST}, 16 * S);
    assert_int_equal(d.kill_us, 16 * S);
}

static void leftover_processes_do_not_outlive_the_lease_or_change_the_status(void **state)
{
    struct deadlines d = deadlines_of(10 * S);
    deadlines_command_exited(&d, 14 * S - 1);
    deadlines_tick(&d, 15 * S);
    assert_int_equal(d.cause, STOP_NONE);
    assert_int_equal(d.kill_us, 18 * S);
}

static void assert_text(struct buf *text, const char *wanted)
{
    assert_string_equal(buf_string(text), wanted);
    buf_release(text);
}

static void entries_without_a_report_a_path_or_an_id_are_listed(void **state)
{
    struct buf entries = {0}, text = {0}, json = {0};
    struct lock_entry e = {.kind = LOCK_ENTRY_OMITTED, .client = 10, .host = bytes_str("4 \x9b"), .n_omitted = 3};
    e.range = lock_everything(LOCK_SHARED);
    lock_entry_put(&entries, &e);
    e.kind = LOCK_ENTRY_HOLDINGS;
    e.client = 0;
    e.ino = 1ull << 52; /* An old file shows its stored number. */
    lock_entry_put(&entries, &e);
    lock_text_print(buf_bytes(&entries), 16, BYTES_EMPTY, &text);
    lock_json_print(buf_bytes(&entries), 16, BYTES_EMPTY, &json);
    assert_text(&text, "(removed) range=all type=shared state=unreported host=4\\x20\\x9b pid=- age_s=- "
                       "mount=- ino=4503599627370496\n"
                       "# omitted: 3 more locks of mount 000000000000000a on host 4\\x20\\x9b\n");
    assert_text(&json, "[{\"path\": null, \"range\": \"all\", \"type\": \"shared\", \"state\": \"unreported\", "
                       "\"host\": \"4 \\uDC9B\", \"pid\": null, \"age_s\": null, \"mount\": null, "
                       "\"ino\": \"4503599627370496\"}]\n"
                       "{\"note\": \"omitted: 3 more locks of mount 000000000000000a on host 4\\\\x20\\\\x9b\"}\n");
    buf_release(&entries);
}

static void json_decodes_only_valid_utf8(void **state)
{
    struct buf json = {0};
    struct bytes odd = bytes_str("/\xe2\x82\xac\xf0\x9f\x94\x92,\xc0\xaf,\xed\xa0\x80,\xe2\x82");
    json_print(json_pack("[o]", json_name(odd)), &json);
    assert_text(&json, "[\"/\\u20AC\\uD83D\\uDD12,\\uDCC0\\uDCAF,\\uDCED\\uDCA0\\uDC80,\\uDCE2\\uDC82\"]\n");
    /* A name cannot imitate the escape of a byte, neither as text nor by the private character. */
    json_print(json_pack("[o]", json_name(bytes_str("\\uDBFF\\uDC80\xf4\x8f\xb2\x80"))), &json);
    assert_text(&json, "[\"\\\\uDBFF\\\\uDC80\\uDCF4\\uDC8F\\uDCB2\\uDC80\"]\n");
    json_print(json_pack("[o]", json_text(bytes_of("a\xff\0\x1b", 4))), &json);
    assert_text(&json, "[\"a\\uFFFD\\u0000\\u001B\"]\n");
}

static void a_directory_does_not_show_the_locks_of_a_longer_name(void **state)
{
    struct buf entries = {0};
    struct lock_entry e = {.range = lock_everything(LOCK_SHARED)};
    for (const char *const *path = (const char *[]){"apple/f", "app", "", "app/f", NULL}; *path; path++) {
        e.path = bytes_str(*path);
        lock_entry_put(&entries, &e);
    }
    lock_text_keep_below(&entries, bytes_str("app"));
    struct reader r = reader_of(buf_bytes(&entries));
    assert_true(lock_entry_next(&r, &e) && bytes_eq(e.path, bytes_str("f")));
    assert_false(lock_entry_next(&r, &e));
    buf_release(&entries);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(deadlines_count_from_the_confirmation_and_not_from_its_report),
        cmocka_unit_test(a_revoked_registration_brings_sigterm_before_sigkill),
        cmocka_unit_test(machines_with_different_clocks_run_a_job_once_in_each_period),
        cmocka_unit_test(a_success_far_in_the_future_does_not_stop_the_job),
        cmocka_unit_test(a_confirmation_after_sigterm_does_not_delay_sigkill),
        cmocka_unit_test(leftover_processes_do_not_outlive_the_lease_or_change_the_status),
        cmocka_unit_test(entries_without_a_report_a_path_or_an_id_are_listed),
        cmocka_unit_test(json_decodes_only_valid_utf8),
        cmocka_unit_test(a_directory_does_not_show_the_locks_of_a_longer_name),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
