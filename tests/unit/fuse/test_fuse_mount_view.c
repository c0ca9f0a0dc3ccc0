/* What a caller's mount table lets it reach, and what the live file lets it read in a snapshot. */
#include "tests/unit/unit.h"

#include <sys/sysmacros.h>
#include <unistd.h>

#include "fuse/core/caller/mount_view.h"
#include "fuse/virtual/snapshot/live_rights.h"

#define TAIL " - type source rw\n"
#define HOST "1 0 8:1 / / rw" TAIL "20 1 0:50 / /mnt/kv rw,nosuid shared:3" TAIL
#define TXN ".ctrl/txn"

static struct mount_view view_of(const char *table, const char *written)
{
    struct mount_view v;
    assert_true(mount_view_parse(bytes_str(table), makedev(0, 50), written, &v));
    return v;
}

static enum view_access access_in(const char *table, const char *written, const char *path)
{
    struct mount_view v = view_of(table, written);
    assert_true(mount_view_has_root(&v));
    enum view_access access = mount_view_access(&v, bytes_str(path));
    mount_view_release(&v);
    return access;
}

static bool has_root(const char *table, const char *written)
{
    struct mount_view v = view_of(table, written);
    bool has = mount_view_has_root(&v);
    mount_view_release(&v);
    return has;
}

static void a_read_only_bind_restricts_exactly_its_directory(void **state)
{
    const char *table = HOST "30 20 0:50 /a /mnt/kv/a ro" TAIL "31 30 0:50 /a/w /mnt/kv/a/w rw" TAIL;
    assert_int_equal(access_in(table, TXN, "a"), VIEW_READ_ONLY);
    assert_int_equal(access_in(table, TXN, "a/f"), VIEW_READ_ONLY);
    assert_int_equal(access_in(table, TXN, "a/w/f"), VIEW_WRITABLE);
    assert_int_equal(access_in(table, TXN, "ab/f"), VIEW_WRITABLE);
}

static void another_file_system_or_directory_hides_a_path(void **state)
{
    const char *table = HOST "30 20 0:51 /a /mnt/kv/a rw" TAIL "31 20 0:50 /c /mnt/kv/b rw" TAIL
                             "32 20 0:4 net:[7] /mnt/kv/x\\040y\\134 rw" TAIL;
    assert_int_equal(access_in(table, NULL, "a/f"), VIEW_HIDDEN);
    assert_int_equal(access_in(table, NULL, "b/f"), VIEW_HIDDEN);
    assert_int_equal(access_in(table, NULL, "x y\\"), VIEW_HIDDEN);
    assert_int_equal(access_in(table, NULL, "c/f"), VIEW_WRITABLE);
}

static void only_the_mount_that_a_walk_reaches_counts(void **state)
{
    const char *stacked = HOST "5 30 0:50 /a /mnt/kv/a ro" TAIL "30 20 0:50 /a /mnt/kv/a rw" TAIL;
    const char *buried = HOST "30 20 0:50 /a/w /mnt/kv/a/w rw" TAIL "32 20 0:50 /a-b /mnt/kv/a-b rw" TAIL
                              "31 20 0:50 /a /mnt/kv/a ro" TAIL;
    const char *over_root = HOST "30 1 0:9 / / rw" TAIL "31 20 0:9 / /mnt/kv/a rw" TAIL;
    assert_int_equal(access_in(stacked, TXN, "a/f"), VIEW_READ_ONLY);
    assert_int_equal(access_in(buried, TXN, "a/w/f"), VIEW_READ_ONLY);
    assert_int_equal(access_in(over_root, TXN, "a/f"), VIEW_HIDDEN);
    assert_false(has_root(HOST "30 1 0:9 / /mnt rw" TAIL, NULL));
    assert_false(has_root(HOST "30 20 0:9 / /mnt/kv rw" TAIL "31 30 0:50 /.ctrl /mnt/kv/.ctrl rw" TAIL, TXN));
}

static void each_root_that_the_caller_may_have_used_must_allow_the_path(void **state)
{
    const char *two = HOST "30 1 0:50 / /srv rw" TAIL "31 30 0:50 /a /srv/a ro" TAIL;
    const char *read_only_copy = HOST "30 1 0:50 / /srv ro" TAIL;
    assert_int_equal(access_in(two, TXN, "a/f"), VIEW_READ_ONLY);
    assert_int_equal(access_in(two, TXN, "b/f"), VIEW_WRITABLE);
    assert_int_equal(access_in(read_only_copy, TXN, "a/f"), VIEW_WRITABLE);
}

static void a_read_only_root_with_a_writable_control_directory_stays_read_only(void **state)
{
    const char *table = "1 0 8:1 / / ro" TAIL "20 1 0:50 / /mnt/kv ro" TAIL "21 20 0:50 /.ctrl /mnt/kv/.ctrl rw" TAIL
                        "22 20 0:50 /app /mnt/kv/app rw" TAIL;
    assert_int_equal(access_in(table, TXN, "other/f"), VIEW_READ_ONLY);
    assert_int_equal(access_in(table, TXN, "app/f"), VIEW_WRITABLE);
}

static void a_changed_root_directory_keeps_its_restrictions(void **state)
{
    assert_int_equal(access_in("20 1 0:50 / / rw" TAIL "30 20 0:50 /a /a ro" TAIL, TXN, "a/f"), VIEW_READ_ONLY);
    assert_int_equal(access_in("9 1 0:3 / /proc rw" TAIL "20 1 0:50 / /kv rw" TAIL, TXN, "a/f"), VIEW_WRITABLE);
}

static void a_malformed_or_huge_table_is_refused(void **state)
{
    struct mount_view v;
    struct buf table = {0};
    const char *bad[] = {"", HOST "30 20 0:50 /a /mnt/kv/a", HOST "x 20 0:50 /a /mnt/kv/a ro" TAIL};
    for (size_t i = 0; i < sizeof bad / sizeof *bad; i++)
        assert_false(mount_view_parse(bytes_str(bad[i]), makedev(0, 50), NULL, &v));
    buf_printf(&table, HOST);
    for (unsigned i = 100; i <= 100 + MOUNT_VIEW_BYTES_MAX / 200; i++)
        buf_printf(&table, "%u 20 0:9 / /mnt/kv/%0200u rw" TAIL, i, i);
    assert_false(mount_view_parse(buf_bytes(&table), makedev(0, 50), NULL, &v));
    buf_release(&table);
}

/* ---- the live file ---- */

static void only_a_lost_right_or_another_owner_narrows_a_file(void **state)
{
    const struct kv_attr old = {.mode = 0750, .uid = 1, .gid = 1};
    assert_false(live_rights_may_be_narrower(&old, &(struct kv_attr){.mode = 0550, .uid = 1, .gid = 1}, R_OK));
    assert_false(live_rights_may_be_narrower(&old, &(struct kv_attr){.mode = 0755, .uid = 2}, X_OK));
    assert_true(live_rights_may_be_narrower(&old, &(struct kv_attr){.mode = 0740, .uid = 1, .gid = 1}, X_OK));
    assert_true(live_rights_may_be_narrower(&old, &(struct kv_attr){.mode = 0750, .uid = 2, .gid = 1}, X_OK));
    assert_true(live_rights_may_be_narrower(&old, &(struct kv_attr){.mode = 0750, .uid = 1, .gid = 2}, X_OK));
}

static void a_changed_file_with_a_list_may_be_narrower(void **state)
{
    struct kv_attr old = {.mode = 0700, .security = SECURITY_ACCESS_ACL, .version = 1}, live = old;
    assert_false(live_rights_may_be_narrower(&old, &live, X_OK));
    live.version = 2;
    assert_true(live_rights_may_be_narrower(&old, &live, X_OK));
}

static bool list_admits(uint32_t uid, uint32_t gid, unsigned wanted)
{
    /* u::r-x, u:2:r-x, u:3:---, g::---, g:20:r--, m::r--, o::--x */
    static const uint32_t entries[][3] = {{1, 5, 0},  {2, 5, 2},  {2, 0, 3}, {4, 0, 0},
                                          {8, 4, 20}, {16, 4, 0}, {32, 1, 0}};
    struct buf list = {0};
    buf_put_le32(&list, 2);
    for (size_t i = 0; i < sizeof entries / sizeof *entries; i++) {
        buf_put_le32(&list, entries[i][0] | entries[i][1] << 16);
        buf_put_le32(&list, entries[i][2]);
    }
    bool admits = live_rights_admit(&(struct kv_attr){.mode = 0500, .uid = 1, .gid = 10}, buf_bytes(&list),
                                    &(struct identity){.uid = uid, .gid = gid}, wanted);
    buf_release(&list);
    return admits;
}

static void the_live_list_decides_as_in_the_kernel(void **state)
{
    assert_true(list_admits(1, 99, X_OK));
    assert_true(list_admits(2, 99, R_OK) && !list_admits(2, 99, X_OK));
    assert_true(list_admits(9, 20, R_OK) && !list_admits(3, 20, R_OK));
    assert_true(list_admits(9, 99, X_OK) && !list_admits(9, 10, X_OK));
}

static void an_unknown_user_has_only_the_rights_of_everybody(void **state)
{
    const struct identity unknown = {.uid = (uint32_t)-1, .gid = (uint32_t)-1, .groups_unknown = true};
    assert_true(live_rights_admit(&(struct kv_attr){.mode = 0444}, BYTES_EMPTY, &unknown, R_OK));
    assert_false(live_rights_admit(&(struct kv_attr){.mode = 0044}, BYTES_EMPTY, &unknown, R_OK));
}

static void a_kernel_thread_is_no_program(void **state)
{
    assert_true(identity_is_of_program("Name:\tcat\nUid:\t0\t0\t0\t0\nVmSize:\t 2500 kB\nThreads:\t1\n"));
    assert_false(identity_is_of_program("Name:\tnfsd\nUid:\t0\t0\t0\t0\nThreads:\t1\n"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_read_only_bind_restricts_exactly_its_directory),
        cmocka_unit_test(another_file_system_or_directory_hides_a_path),
        cmocka_unit_test(only_the_mount_that_a_walk_reaches_counts),
        cmocka_unit_test(each_root_that_the_caller_may_have_used_must_allow_the_path),
        cmocka_unit_test(a_read_only_root_with_a_writable_control_directory_stays_read_only),
        cmocka_unit_test(a_changed_root_directory_keeps_its_restrictions),
        cmocka_unit_test(a_malformed_or_huge_table_is_refused),
        cmocka_unit_test(only_a_lost_right_or_another_owner_narrows_a_file),
        cmocka_unit_test(a_changed_file_with_a_list_may_be_narrower),
        cmocka_unit_test(the_live_list_decides_as_in_the_kernel),
        cmocka_unit_test(an_unknown_user_has_only_the_rights_of_everybody),
        cmocka_unit_test(a_kernel_thread_is_no_program),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
