#include "tests/unit/unit.h"

#include "auth/invite_text.h"

static struct invite parsed(const char *text)
{
    struct invite i;
    struct buf why = {0};
    assert_int_equal(invite_parse(bytes_str(text), "/mnt/kv", &i, &why), RGKV_OK);
    buf_release(&why);
    return i;
}

static void assert_refused(const char *text, const char *cause)
{
    struct invite i;
    struct buf why = {0};
    assert_int_equal(invite_parse(bytes_str(text), "/mnt/kv", &i, &why), RGKV_INVALID);
    assert_non_null(strstr(buf_string(&why), cause));
    buf_release(&why);
}

static void only_a_last_word_after_the_path_makes_a_credential_reusable(void **state)
{
    assert_true(parsed("ci write app\n").line.once);
    assert_false(parsed("ci write app reusable\n").line.once);
    assert_false(parsed("ci admin reusable").line.once);
    assert_int_equal(parsed("ci write app max=10 GiB reusable").line.max_bytes, 10ull << 30);
    assert_true(parsed("ci write app # reusable").line.once);
    assert_true(parsed("reusable write reusable").line.once);
    assert_refused("ci write app reusable max=1G", "[max=10G] [reusable]");
}

static void no_path_is_mistaken_for_a_keyword_or_a_comment(void **state)
{
    assert_string_equal(parsed("ci write reusable").line.path, "reusable");
    assert_string_equal(parsed("ci write #app").line.path, "#app");
    assert_string_equal(parsed("ci write app # the shop").line.path, "app");
    assert_refused("ci write # the shop", "not understood");
}

static void a_path_below_the_mount_point_loses_the_mount_point(void **state)
{
    static const char *const cases[][2] = {{"a read /mnt/kv/apps/shop", "apps/shop"},
                                           {"a read \"/mnt/kv/apps/\"", "apps"},
                                           {"a read /mnt/kv2/apps", "mnt/kv2/apps"},
                                           {"a read mnt/kv/apps", "mnt/kv/apps"},
                                           {"a read /apps/shop", "apps/shop"},
                                           {"a read /", ""}};
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        struct invite invite = parsed(cases[i][0]);
        assert_string_equal(invite.line.path, cases[i][1]);
        assert_int_equal(invite.names_mountpoint, i < 2);
    }
}

static void the_mount_point_alone_does_not_open_all_files(void **state)
{
    assert_refused("a write /mnt/kv", "is the mount point");
    assert_refused("a write /mnt/kv/", "is the mount point");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_a_last_word_after_the_path_makes_a_credential_reusable),
        cmocka_unit_test(no_path_is_mistaken_for_a_keyword_or_a_comment),
        cmocka_unit_test(a_path_below_the_mount_point_loses_the_mount_point),
        cmocka_unit_test(the_mount_point_alone_does_not_open_all_files),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
