#include "tests/unit/unit.h"

#include "fuse/cli/setup/defaults.h"
#include "fuse/cli/setup/standing.h"

static struct buf out;

static int release(void **state)
{
    buf_release(&out);
    return 0;
}

static const char *with(const char *file, const char *value)
{
    buf_clear(&out);
    defaults_set(bytes_str(file), "A", bytes_str(value), &out);
    return buf_string(&out);
}

static void setting_a_variable_keeps_all_other_lines(void **state)
{
    assert_string_equal(with("", "x,y"), "A=x,y\n");
    assert_string_equal(with("# A=1\nAB=2", "x y"), "# A=1\nAB=2\nA=\"x y\"\n");
    assert_string_equal(with("A=1\nB=2\n export A=\"3\n4\"\nC=5\n", "6"), "B=2\nC=5\nA=6\n");
    assert_string_equal(with("B=2\nA=1", ""), "B=2\n");
    assert_string_equal(with("B=it’s #1\r\nA=1\r\nA=2\r\n", "3"), "B=it’s #1\nA=3\n");
}

static void any_value_is_read_as_it_was_set(void **state)
{
    const char *odd = "a \"b\" \\ $c `d` 'e' #f [::1]";
    char *value = defaults_get(bytes_str(with("A=1\n", odd)), "A");
    assert_string_equal(value, odd);
    mem_free(value);
}

static void a_node_keeps_the_options_that_name_no_address(void **state)
{
    const char *before = "--listen=a:1 --memory-bytes 64M --controllers a,b --avoid-leading --advertise c";
    defaults_place_node(before, "auto", &(struct addr_list){2, {"d:1", "e:1"}}, &out);
    assert_string_equal(buf_string(&out), "--listen auto --controllers d:1,e:1 --memory-bytes 64M --avoid-leading");
    assert_true(defaults_has_option(before, "--listen"));
    assert_false(defaults_has_option(before, "--memory"));
    assert_false(defaults_has_option("--listen", "--listen"));
}

static void data_is_reused_only_while_the_cluster_lists_a_copy(void **state)
{
    struct ctrl_group group = {.gid = 101, .n = 1, .members = {{.id = 5, .node = 8}}};
    struct ctrl_view view = {.cluster = 1, .n_groups = 1, .groups = &group};
    struct host_node node = {.id = 8, .cluster = 1, .n_members = 2, .members = {4, 5}};
    assert_int_equal(standing_of(&node, &view, "voter"), STANDING_LISTED);
    assert_int_equal(standing_of(&node, &view, "leaving"), STANDING_LISTED);
    assert_int_equal(standing_of(&node, &view, "spare"), STANDING_REPLACED);
    group.members[0].id = 6; /* The node has got a new copy since this image of its disk. */
    assert_int_equal(standing_of(&node, &view, "voter"), STANDING_REPLACED);
    view.cluster = 2;
    assert_int_equal(standing_of(&node, &view, "voter"), STANDING_FOREIGN);
}

static void a_node_without_copies_must_only_be_listed(void **state)
{
    const struct ctrl_view view = {.cluster = 1};
    const struct host_node node = {.id = 8, .cluster = 1};
    assert_int_equal(standing_of(&node, &view, "spare"), STANDING_LISTED);
    assert_int_equal(standing_of(&node, &view, "removed"), STANDING_UNLISTED);
    assert_int_equal(standing_of(&node, &view, ""), STANDING_UNLISTED);
}

#define TEST(name) cmocka_unit_test_teardown(name, release)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(setting_a_variable_keeps_all_other_lines),      TEST(any_value_is_read_as_it_was_set),
        TEST(a_node_keeps_the_options_that_name_no_address), TEST(data_is_reused_only_while_the_cluster_lists_a_copy),
        TEST(a_node_without_copies_must_only_be_listed),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
