/* The commands' frame: their arguments, and the replies in control files. */
#include "tests/unit/unit.h"

#include <stdio.h>
#include <stdlib.h>

#include "fuse/cli/frame/args.h"
#include "fuse/cli/frame/reply.h"
#include "fuse/core/state/errlog.h"

#define LOCK (ARG_LOCK | ARG_HELP | SYNTAX_PREFIXES | SYNTAX_OPTIONS_FIRST)

static struct invocation in;
static struct buf why;

static int release(void **state)
{
    buf_release(&why);
    buf_release(&in.mount_options);
    return unsetenv("POSIXLY_CORRECT");
}

/* Splits the line at its spaces. The result is valid until the next call. */
static enum rgkv_err parse(unsigned syntax, const char *line)
{
    static char text[200], *argv[20];
    int argc = 0;
    snprintf(text, sizeof text, "name %s", line);
    for (char *rest = text; rest;)
        argv[argc++] = strsep(&rest, " ");
    argv[argc] = NULL;
    buf_clear(&why);
    return args_parse("name", argv, syntax, &in, &why);
}

static void assert_operands(const char *wanted)
{
    struct buf all = {0};
    for (int i = 0; i < in.n_words; i++)
        buf_printf(&all, "%s%s", i ? " " : "", in.words[i]);
    assert_string_equal(buf_string(&all), wanted);
    assert_null(in.words[in.n_words]);
    buf_release(&all);
}

static void options_may_stand_anywhere_also_with_posixly_correct(void **state)
{
    for (int i = 0; i < 2; i++, setenv("POSIXLY_CORRECT", "1", 1)) {
        assert_int_equal(parse(ARG_ADDRESS | ARG_FRESH | SYNTAX_DASH, "- --address 10.0.0.2 a --fresh -- -kv"), 0);
        assert_int_equal(in.given, ARG_ADDRESS | ARG_FRESH);
        assert_string_equal(in.address, "10.0.0.2:7400");
        assert_operands("- a -kv");
    }
}

static void the_words_after_the_dashes_are_operands(void **state)
{
    assert_int_equal(parse(ARG_EVERY, "/mnt/kv --every 6h -- restic --every --"), RGKV_OK);
    assert_int_equal(in.period_s, 6 * 3600);
    assert_int_equal(in.n_before_dashes, 1);
    assert_operands("/mnt/kv restic --every --");
    assert_int_equal(parse(ARG_EVERY, "--every=1w kv -- true"), RGKV_OK);
    assert_int_equal(in.period_s, 7 * 86400);
    assert_int_equal(parse(ARG_EVERY, "kv -- true"), RGKV_OK);
    assert_int_equal(in.period_s, 0);
}

static void an_optional_value_needs_its_equals_sign(void **state)
{
    assert_int_equal(parse(ARG_CLUSTER | ARG_TAKE_OVER, "--cluster a --take-over b"), RGKV_OK);
    assert_string_equal(in.cluster, "");
    assert_null(in.store);
    assert_operands("a b");
    assert_int_equal(parse(ARG_CLUSTER | ARG_TAKE_OVER, "--cluster=a --take-over=b"), RGKV_OK);
    assert_string_equal(in.cluster, "a");
    assert_string_equal(in.store, "b");
}

static void the_options_after_the_file_of_lock_belong_to_its_command(void **state)
{
    assert_int_equal(parse(LOCK, "-xsw0.5 --conf 9 file -- ls -n --help"), RGKV_OK);
    assert_true(in.shared);
    assert_int_equal(in.wait_us, 500000);
    assert_int_equal(in.conflict_status, 9);
    assert_int_equal(in.given, ARG_LOCK);
    assert_operands("file -- ls -n --help");
    assert_int_equal(parse(LOCK, "--non -se --timeout=3 - ls"), RGKV_OK);
    assert_false(in.shared);
    assert_int_equal(in.wait_us, 0);
    assert_operands("- ls");
}

static void the_lists_of_mount_options_are_joined(void **state)
{
    assert_int_equal(parse(ARG_MOUNT_OPTIONS, "-o a,b host -o c"), RGKV_OK);
    assert_string_equal(buf_string(&in.mount_options), "a,b,c");
    assert_operands("host");
}

static void a_wrong_option_is_explained(void **state)
{
    static const char *const rows[][2] = {
        {"--clinet", "did you mean --client?"},
        {"--forc", "did you mean --force?"},
        {"--f", "no option --f;"},
        {"--fresh", "no option --fresh"},
        {"-n", "no option -n"},
        {"-1", "no option -1"},
        {"-", "no option -;"},
        {"-oro", "no option -oro"},
        {"--tt=5", "no option --tt;"},
        {"--ttl", "--ttl needs a value"},
        {"--client=no", "--client takes no value"},
        {"--ttl=1x", "seconds"},
        {"--ttl=30M", "ambiguous"},
        {"--ttl=0 --ttl=5", "seconds"},
        {"kv --every", "--every needs a value"},
        {"--every often", "is not a time"},
        {"--every 0d", "between 1s and 366d"},
        {"--every 53w", "between 1s and 366d"},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++)
        if (!parse(ARG_CLIENT | ARG_TTL | ARG_FORCE | ARG_EVERY | ARG_MOUNT_OPTIONS, rows[i][0]) ||
            !strstr(buf_string(&why), rows[i][1]))
            fail_msg("%s gives \"%s\"", rows[i][0], buf_string(&why));
}

static void a_field_is_not_found_in_a_sentence_or_a_longer_name(void **state)
{
    struct bytes text = bytes_str("copies 3\n"
                                  "machine a:1 why=\"it has role=spare heal 2\" old_role=x role=voter node=07\n"
                                  "machine b:1 empty= role=spare\n"
                                  "heal 30m\n");
    assert_int_equal(reply_number(text, "copies"), 3);
    assert_string_equal(reply_field(text, "heal").text, "30m");
    assert_string_equal(reply_field(text, "role").text, "voter");
    assert_string_equal(reply_field(text, "why").text, "it has role=spare heal 2");
    assert_string_equal(reply_field(reply_line(text, "role", "spare"), "machine").text, "b:1");
    assert_false(reply_has(text, "empty", NULL));
    assert_int_equal(reply_line(text, "node", "").len, 0);
}

#define EARLIER "T1 ctrl-write /.ctrl/move EINVAL earlier\n"
#define OWN "T5 ctrl-write /.ctrl/move EINVAL the reason\n"
#define FOREIGN "T6 ctrl-write /.ctrl/move EINVAL of another move\n"
#define OTHER "T7 write /f EDQUOT another program\n"

/* The log has `after` and then `others` lines. The mount has counted `failures` since `before`. */
static void assert_reason(const char *before, const char *after, unsigned others, uint64_t failures, const char *wanted)
{
    struct error_log first = {.failures = 1000}, last = {.failures = 1000 + failures};
    struct buf found = {0};
    buf_put(&first.text, bytes_str(before));
    buf_put(&last.text, bytes_str(after));
    for (unsigned i = 0; i < others; i++)
        buf_put(&last.text, bytes_str(OTHER));
    reply_find_reasons(&first, &last, (struct logged_call){"ctrl-write", "move", EINVAL}, &found);
    assert_string_equal(buf_string(&found), wanted);
    buf_release(&first.text);
    buf_release(&last.text);
    buf_release(&found);
}

static void an_error_must_be_new_and_of_that_call(void **state)
{
    assert_reason(EARLIER,
                  EARLIER "T2 ctrl-write /.ctrl/moves EINVAL another file\n"
                          "T3 ctrl-read /.ctrl/move EINVAL another operation\n"
                          "T4 ctrl-write /.ctrl/move EBUSY another errno\n" OWN
                          "T6 write \"/a ctrl-write /.ctrl/move EINVAL b\" EDQUOT another program\n",
                  0, 5, "the reason\n");
    assert_reason(EARLIER, EARLIER, 0, 0, "");
    assert_reason(EARLIER, EARLIER OWN FOREIGN, 0, 2, "");
}

static void a_reason_counts_only_if_no_line_was_lost(void **state)
{
    assert_reason("T0 a / EIO b\n" EARLIER, EARLIER OWN, ERRLOG_LINES_MAX - 2, 500, "the reason\n");
    assert_reason("", OWN, 1, 2, "the reason\n");
    assert_reason(EARLIER, OWN, 0, 1, "the reason\n"); /* The log was cleared before the call. */
    /* Later lines have pushed the command's own line out of the log. */
    assert_reason(EARLIER, FOREIGN, ERRLOG_LINES_MAX - 1, ERRLOG_LINES_MAX + 1, "");
    assert_reason("", FOREIGN, ERRLOG_LINES_MAX - 1, ERRLOG_LINES_MAX + 1, "");
    assert_reason("", FOREIGN, 0, 2, ""); /* The command's own line was cleared. */
}

#define TEST(name) cmocka_unit_test_teardown(name, release)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(options_may_stand_anywhere_also_with_posixly_correct),
        TEST(the_words_after_the_dashes_are_operands),
        TEST(an_optional_value_needs_its_equals_sign),
        TEST(the_options_after_the_file_of_lock_belong_to_its_command),
        TEST(the_lists_of_mount_options_are_joined),
        TEST(a_wrong_option_is_explained),
        TEST(a_field_is_not_found_in_a_sentence_or_a_longer_name),
        TEST(an_error_must_be_new_and_of_that_call),
        TEST(a_reason_counts_only_if_no_line_was_lost),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
