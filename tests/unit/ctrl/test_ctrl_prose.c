#include "ctrl/status/roster.h"
#include "ctrl/text/overview.h"
#include "ctrl/text/prose.h"
#include "tests/unit/unit.h"

#define SEVENTY "123456789 123456789 123456789 123456789 123456789 123456789 123456789 "

static struct status_machine machines[] = {
    {.addr = "b:1", .called_host = "twin"},    {.addr = "b:2", .called_host = "twin"},
    {.addr = "a:1", .called_host = "alpha"},   {.addr = "a:1", .called_host = "alpha"},
    {.addr = "[::1]:7", .called_host = "six"}, {.addr = "c:1"},
    {.addr = "d:1", .called_host = "old"},     {.addr = "d:1", .called_host = "new"},
};
static const struct status all = {.machines = machines, .n_machines = ARRAY_LEN(machines)};

static void assert_named(const struct status *s, const char *text, const char *wanted)
{
    struct buf out = {0};
    prose_name_hosts(s, bytes_str(text), &out);
    assert_string_equal(buf_string(&out), wanted);
    buf_release(&out);
}

static void assert_wrapped(const char *text, const char *wanted)
{
    struct buf out = {0};
    prose_wrap(bytes_str(text), 2, &out);
    assert_string_equal(buf_string(&out), wanted);
    buf_release(&out);
}

static void only_whole_addresses_become_host_names(void **state)
{
    assert_named(&all, "a:1: to  [::1]:7, a:10 aa:1 (a:1) a:1.", "alpha: to  six, a:10 aa:1 (a:1) alpha.");
}

static void an_address_stays_where_the_name_is_ambiguous_or_unknown(void **state)
{
    assert_named(&all, "b:2 c:1 d:1", "twin (b:2) c:1 d:1");
    assert_named(&(struct status){.machines = machines, .n_machines = 2}, "b:1", "b:1");
    assert_named(&(struct status){.machines = machines, .n_machines = 1}, "b:1", "twin");
}

static void commands_and_quoted_names_keep_their_addresses(void **state)
{
    assert_named(&all, "`rm a:1 x` \"\\\" a:1 \" a:1 ` a:1", "`rm a:1 x` \"\\\" a:1 \" alpha ` alpha");
}

static void a_line_breaks_after_80_columns_but_not_in_a_command(void **state)
{
    assert_wrapped(SEVENTY "1234567890 x ", SEVENTY "1234567890\n  x\n");
    assert_wrapped(SEVENTY "x `rgkvfs grow on`.", SEVENTY "x\n  `rgkvfs grow on`.\n");
    assert_wrapped("- `" SEVENTY SEVENTY "`", "- `" SEVENTY SEVENTY "`\n");
}

static void a_change_of_address_names_the_host_and_the_address(void **state)
{
    struct status s = all;
    struct buf out = {0};
    problem_add(&s.problems, PROBLEM_MOVED, "a:1", "a machine changed its address to a:1");
    status_print_head(&s, false, &out);
    assert_non_null(strstr(buf_string(&out), "\n- alpha: a machine changed its address to a:1\n"));
    problems_release(&s.problems);
    buf_release(&out);
}

static void a_wide_table_of_machines_omits_the_addresses(void **state)
{
    for (unsigned columns = 40; columns <= 80; columns += 40) {
        struct buf out = {0};
        roster_print_overview(&all, columns, &out);
        assert_int_equal(strstr(buf_string(&out), "a:1") != NULL, columns == 80);
        assert_non_null(strstr(buf_string(&out), "b:2"));
        buf_release(&out);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_whole_addresses_become_host_names),
        cmocka_unit_test(an_address_stays_where_the_name_is_ambiguous_or_unknown),
        cmocka_unit_test(commands_and_quoted_names_keep_their_addresses),
        cmocka_unit_test(a_line_breaks_after_80_columns_but_not_in_a_command),
        cmocka_unit_test(a_change_of_address_names_the_host_and_the_address),
        cmocka_unit_test(a_wide_table_of_machines_omits_the_addresses),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
