/* The pure parts of the volume plug-in. */
#include "tests/unit/unit.h"

#include "fuse/catalog/spec.h"
#include "fuse/plugin/attach/binds.h"

#define DB " - fuse.rgkvfs db@0a1b2c3d rw,user_id=0,group_id=0\n"
#define POD "/var/lib/kubelet/pods/7/volumes/rgkvfs~volume/db"

static enum rgkv_err parse(const char *json, struct spec *ret_s)
{
    struct buf why = {0};
    json_t *options = json_loads(json, JSON_DECODE_ANY, NULL);
    assert_non_null(options);
    enum rgkv_err err = spec_parse(options, ret_s, &why);
    assert_int_equal(err != RGKV_OK, why.len != 0);
    json_decref(options);
    buf_release(&why);
    return err;
}

static void a_name_is_one_plain_word(void **state)
{
    char longest[SPEC_NAME_MAX + 2] = "";
    memset(longest, 'a', SPEC_NAME_MAX);
    assert_true(spec_name_is_valid("0shop_db-1.old"));
    assert_true(spec_name_is_valid(longest));
    longest[SPEC_NAME_MAX] = 'a';
    const char *const wrong[] = {"",     ".",   "..",  ".ctrl", "-f",  "_a",   "a/b",
                                 "a,ro", "a=b", "a@b", "a\n",   "a b", longest};
    for (size_t i = 0; i < ARRAY_LEN(wrong); i++)
        assert_false(spec_name_is_valid(wrong[i]));
}

static void options_are_understood_as_people_write_them(void **state)
{
    struct spec s;
    assert_int_equal(parse("null", &s), RGKV_OK);
    assert_int_equal(s.sharing, SPEC_DEFAULT);
    assert_int_equal(parse("{\"size\":\"20Gi\",\"shared\":\"True\",\"uid\":\"65534\"}", &s), RGKV_OK);
    assert_int_equal(s.max_bytes, 20ull << 30);
    assert_int_equal(s.sharing, SPEC_SHARED);
    assert_int_equal(s.uid, 65534);
    assert_int_equal(parse("{\"size\":\"1.5gb\",\"shared\":\"no\"}", &s), RGKV_OK);
    assert_int_equal(s.max_bytes, 3ull << 29);
    assert_int_equal(s.sharing, SPEC_OWNED);
}

static void a_wrong_option_is_explained(void **state)
{
    static const char *const wrong[] = {
        "[]",
        "{\"size\":\"0\"}",
        "{\"size\":\"\"}",
        "{\"size\":20}",
        "{\"shared\":\"maybe\"}",
        "{\"uid\":\"-1\"}",
        "{\"gid\":\"4294967295\"}",
        "{\"uid\":\"root\"}",
        "{\"device\":\"/\"}",
    };
    struct spec s;
    for (size_t i = 0; i < ARRAY_LEN(wrong); i++)
        assert_int_equal(parse(wrong[i], &s), RGKV_INVALID);
}

static struct binds binds_of(const char *table)
{
    struct binds b = {0};
    binds_read(&b, (struct mount_table){.file = fmemopen((void *)table, strlen(table), "r")});
    return b;
}

static bool is_use(const char *host_table, const char *line)
{
    struct binds host = binds_of(host_table), seen = binds_of(line);
    bool use = seen.n && binds_is_use(&host, &seen.all[0]);
    binds_release(&host);
    binds_release(&seen);
    return use;
}

static const char host[] = "20 1 8:1 / / rw - ext4 /dev/sda1 rw\n"
                           "30 20 0:57 / /run/rgkvfs-volumes/db rw shared:9" DB "31 20 0:57 / " POD " rw shared:9" DB;

static void a_bind_at_the_containers_own_path_is_a_use(void **state)
{
    assert_true(is_use(host, "90 80 0:57 / /var/lib/postgresql/data rw" DB));
    assert_true(is_use(host, "90 80 0:57 / /data/db rw master:9" DB));
    assert_true(is_use(host, "90 80 0:57 /sub /db rw" DB));
}

static void a_copy_of_the_hosts_mount_is_none(void **state)
{
    assert_false(is_use(host, "90 80 0:57 / /run/rgkvfs-volumes/db rw master:9" DB));
    assert_false(is_use(host, "90 80 0:57 / /host" POD " rw" DB));
    assert_false(is_use(host, "89 80 0:22 /rgkvfs-volumes /all rw - tmpfs tmpfs rw\n90 89 0:57 / /all/db rw" DB));
    assert_false(is_use("\n", "90 80 0:57 / /hostrun/rgkvfs-volumes/db rw" DB));
}

#define LAYER "/docker/overlay2/0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef/merged"

static void docker_cp_does_not_hide_its_container(void **state)
{
    static const char copying[] = "32 20 0:57 / /var/lib" LAYER "/var/lib/app rw" DB;
    assert_true(is_use(copying, "90 80 0:57 / /var/lib/app rw" DB));
    assert_false(is_use(copying, "90 80 0:57 / /var/lib" LAYER "/var/lib/app rw" DB));
    assert_false(is_use(copying, "90 80 0:57 / " LAYER "/var/lib/app rw" DB));
}

static void other_mounts_are_none(void **state)
{
    assert_false(is_use(host, "90 80 0:58 / /data rw - fuse.rgkvfs 10.0.0.1:7400 rw,user_id=0\n"));
    assert_false(is_use(host, "90 80 0:58 / /data rw - fuse.rgkvfs db@0a1b2c3d rw,user_id=1000\n"));
    assert_false(is_use(host, "90 80 0:58 / /data rw - tmpfs db@0a1b2c3d rw\n"));
}

static void a_pods_bind_keeps_only_its_own_mount_in_use(void **state)
{
    struct binds all = binds_of(host), alone = binds_of("30 20 0:57 / /run/rgkvfs-volumes/db rw" DB);
    assert_string_equal(binds_source_at(&all, POD), "db@0a1b2c3d");
    assert_true(binds_has_further(&all, "db@0a1b2c3d"));
    assert_false(binds_has_further(&all, "db@ffffffff"));
    assert_false(binds_has_further(&alone, "db@0a1b2c3d"));
    binds_release(&all);
    binds_release(&alone);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_name_is_one_plain_word),
        cmocka_unit_test(options_are_understood_as_people_write_them),
        cmocka_unit_test(a_wrong_option_is_explained),
        cmocka_unit_test(a_bind_at_the_containers_own_path_is_a_use),
        cmocka_unit_test(a_copy_of_the_hosts_mount_is_none),
        cmocka_unit_test(docker_cp_does_not_hide_its_container),
        cmocka_unit_test(other_mounts_are_none),
        cmocka_unit_test(a_pods_bind_keeps_only_its_own_mount_in_use),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
