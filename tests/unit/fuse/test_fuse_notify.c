/* What `rgkvfs notify` takes for a change, and the text of its report. */
#include "tests/unit/unit.h"

#include "fuse/cli/command/notify_text.h"

#define PROBLEM(kind, state, machine, text)                                                                            \
    "{\"kind\":\"" kind "\",\"state\":\"" state "\",\"machine\":\"" machine "\",\"text\":\"" text "\"}"
#define LOST(machine, text) PROBLEM("machine_lost", "degraded", machine, text)
#define FULL(subject, text) "{\"kind\":\"volume_full\",\"subject\":\"" subject "\",\"text\":\"" text "\"}"
#define STATE(problems, warnings) "{\"summary\":\"a line\",\"problems\":[" problems "],\"warnings\":[" warnings "]}"

static struct notice notice;

static int release(void **state)
{
    notice_release(&notice);
    return 0;
}

static uint64_t look(const char *output, bool has_mount)
{
    notice_release(&notice);
    notice_init(&notice, bytes_str(output), BYTES_EMPTY, has_mount, "/mnt/kv");
    return notice.fingerprint;
}

static bool differ(const char *a, const char *b)
{
    uint64_t first = look(a, true);
    return first != look(b, true);
}

static void figures_order_and_notices_are_no_change(void **state)
{
    assert_false(differ(STATE(LOST("a", "36 s"), FULL("db", "91 %")), STATE(LOST("a", "96 s"), FULL("db", "95 %"))));
    assert_false(differ(STATE("", FULL("a", "") "," FULL("b", "")), STATE("", FULL("b", "") "," FULL("a", ""))));
    assert_false(differ(STATE("", ""), STATE(PROBLEM("upgrade", "sound", "", ""), "")));
}

static void each_problem_and_each_warning_is_a_change(void **state)
{
    assert_true(differ(STATE("", ""), STATE(LOST("a", ""), "")));
    assert_true(differ(STATE(LOST("a", ""), ""), STATE(LOST("b", ""), "")));
    assert_true(differ(STATE(LOST("a", ""), ""), STATE(LOST("a", "") "," LOST("b", ""), "")));
    assert_true(differ(STATE("", ""), STATE("", FULL("db", ""))));
    assert_true(differ(STATE("", FULL("db", "")), STATE("", FULL("web", ""))));
}

static void a_missing_mount_is_down_and_the_cluster_still_counts(void **state)
{
    uint64_t mounted = look(STATE("", ""), true), missing = look(STATE("", ""), false);
    assert_string_equal(notice.state, "down");
    assert_true(missing != mounted);
    assert_true(missing != look(STATE(LOST("a", ""), ""), false));
    look("rgkvfs: the reason\n", false);
    assert_string_equal(buf_string(&notice.text), "unknown: the reason\n");
}

static void a_new_leader_alone_is_not_reported(void **state)
{
    look(STATE(PROBLEM("new_leader", "degraded", "", ""), ""), true);
    assert_true(notice.is_premature);
    look(STATE(PROBLEM("new_leader", "degraded", "", "") "," LOST("a", ""), ""), true);
    assert_false(notice.is_premature);
}

static void a_warning_is_in_the_summary_and_stays_one_line(void **state)
{
    look(STATE("", FULL("db", "db\\nis full")), true);
    assert_string_equal(buf_string(&notice.text),
                        "sound: db\\nis full (1 warning)\n\nneeds attention\n- db\\nis full\n");
    look(STATE(PROBLEM("volume_full", "sound", "", "once"), FULL("db", "once")), true);
    assert_string_equal(buf_string(&notice.text), "a line (1 warning)\n\nneeds attention\n- once\n");
}

static void the_state_and_the_warnings_change_apart(void **state)
{
    uint64_t sound = look(STATE("", ""), true), warned = look(STATE("", FULL("db", "")), true);
    uint64_t both = look(STATE(LOST("a", ""), FULL("db", "")), true);
    assert_true(notice_same_state(sound, warned) && !notice_same_warnings(sound, warned));
    assert_true(!notice_same_state(warned, both) && notice_same_warnings(warned, both));
    assert_string_equal(buf_string(&notice.summary), "a line (1 warning)");
}

static void hosts_are_named_but_commands_keep_their_addresses(void **state)
{
    const char *output = "{\"summary\":\"degraded: a:1 is lost\",\"problems\":[{\"kind\":\"machine_lost\","
                         "\"machine\":\"a:1\",\"text\":\"a:1 is lost\",\"remedies\":[{\"action\":\"replace\","
                         "\"text\":\"Not b:1, but c:1:\",\"command\":\"rgkvfs replace a:1 c:1\"}],"
                         "\"commands\":[\"rgkvfs replace a:1 c:1\"]}]}";
    const char *status = "{\"nodes\":[{\"addr\":\"a:1\",\"host\":\"kv1\"},{\"addr\":\"b:1\",\"host\":null},"
                         "{\"addr\":\"c:1\",\"host\":\"kv3\"}]}";
    uint64_t unnamed = look(output, true);
    assert_true(notice.may_name_hosts);
    notice_release(&notice);
    notice_init(&notice, bytes_str(output), bytes_str(status), true, "/mnt/kv");
    assert_string_equal(buf_string(&notice.summary), "degraded: kv1 (a:1) is lost");
    assert_non_null(strstr(buf_string(&notice.text), "- kv1 is lost. Not b:1, but kv3"));
    assert_non_null(strstr(buf_string(&notice.text), " rgkvfs replace a:1 c:1\n"));
    assert_true(notice.fingerprint == unnamed);
}

#define TEST(name) cmocka_unit_test_teardown(name, release)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(figures_order_and_notices_are_no_change),
        TEST(each_problem_and_each_warning_is_a_change),
        TEST(a_missing_mount_is_down_and_the_cluster_still_counts),
        TEST(a_new_leader_alone_is_not_reported),
        TEST(the_state_and_the_warnings_change_apart),
        TEST(a_warning_is_in_the_summary_and_stays_one_line),
        TEST(hosts_are_named_but_commands_keep_their_addresses),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
