/* The pure parts of `rgkvfs backup`: when its command is ended, and its manifest. */
#include "tests/unit/unit.h"

#include "ctrl/backup/backup.h"
#include "fuse/cli/backup/tally.h"
#include "fuse/cli/backup/tool.h"
#include "fuse/cli/guard/deadline.h"
#include "kv/lock/protocol.h"

static void a_renewal_keeps_the_command_for_25_s_and_it_is_killed_within_the_lease(void **state)
{
    struct lease lease = {LEASE_HELD, 1000000, BACKUP_LEASE_US - LEASE_EXPIRY_US};
    struct deadlines d = deadlines_of(0);
    deadlines_lease(&d, lease, lease.confirmed_us);
    assert_int_equal(d.term_us, lease.confirmed_us + 25000000);
    assert_true(d.kill_us < lease.confirmed_us + BACKUP_LEASE_US);
}

#define HEAD "rgkvfs-manifest 1 cluster=00000000000000ab time_s=7 host=alpha links_cross=0 uid=0 gid=0 mode=755\n"
static const char example[] =
    HEAD "directory \"a b\\n\" names=2 bytes=9 allocated=4 links=1 digest=fedcba9876543210 uid=1 gid=2 mode=2750 "
         "private=1 snapshots=0 max=4096\n"
         "missing db\n"
         "file end names=1 bytes=0 allocated=0 links=0 digest=0000000000000001 uid=0 gid=0 mode=644\n"
         "end 3\n";

static void a_manifest_is_read_as_it_was_written(void **state)
{
    struct backup_manifest m;
    struct buf text = {0};
    assert_int_equal(manifest_parse(bytes_str(example), &m), RGKV_OK);
    const struct manifest_entry *e = manifest_find(&m, bytes_str("a b\n/file"));
    assert_true(e->is_private && e->snapshots_off && e->mode == 02750 && e->max_bytes == 4096);
    assert_null(manifest_find(&m, bytes_str("d")));
    manifest_format(&m, &text);
    assert_string_equal(buf_string(&text), example);
    buf_release(&text);
    manifest_release(&m);
}

static void a_manifest_that_is_cut_short_or_malformed_is_refused(void **state)
{
    static const char *const texts[] = {
        HEAD "missing ..\nend 1\n",           HEAD "missing a/b\nend 1\n", HEAD "missing b\nmissing a\nend 2\n",
        HEAD "missing a\nmissing a\nend 2\n", HEAD "missing a\nend 2\n",   HEAD "file a names=1\nend 1\n",
    };
    struct backup_manifest m;
    for (size_t len = 0; len < strlen(example); len++)
        assert_int_equal(manifest_parse(bytes_of(example, len), &m), RGKV_INVALID);
    for (size_t i = 0; i < ARRAY_LEN(texts); i++)
        assert_int_equal(manifest_parse(bytes_str(texts[i]), &m), RGKV_INVALID);
}

static uint64_t digest_of(const char *path, struct stat st)
{
    struct backup_tally t = {0};
    backup_tally_add(&t, bytes_str(path), &st, 1000);
    return t.digest;
}

static void the_digest_covers_name_type_size_and_time(void **state)
{
    uint64_t plain = digest_of("a/b", (struct stat){.st_mode = S_IFREG});
    assert_int_not_equal(plain, digest_of("a/c", (struct stat){.st_mode = S_IFREG}));
    assert_int_not_equal(plain, digest_of("a/b", (struct stat){.st_mode = S_IFLNK}));
    assert_int_not_equal(plain, digest_of("a/b", (struct stat){.st_mode = S_IFREG, .st_size = 1}));
    assert_int_not_equal(plain, digest_of("a/b", (struct stat){.st_mode = S_IFREG, .st_mtime = 1}));
    assert_int_equal(plain, digest_of("a/b", (struct stat){.st_mode = S_IFREG | 0600, .st_mtime = -5}));
}

static void backups_of_machines_in_different_time_zones_are_ordered_by_their_moment(void **state)
{
    const int64_t midnight_us = INT64_C(1801353600) * 1000000;
    assert_int_equal(tool_parse_time_us("2027-01-31T00:00:00"), midnight_us);
    assert_int_equal(tool_parse_time_us("2027-01-31T00:00:00.5Z"), midnight_us + 500000);
    assert_int_equal(tool_parse_time_us("2027-01-31T05:30:00.000001999+05:30"), midnight_us + 1);
    assert_int_equal(tool_parse_time_us("2027-01-30T16:00:00-08:00"), midnight_us);
    assert_int_equal(tool_parse_time_us("2027-01-31"), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_renewal_keeps_the_command_for_25_s_and_it_is_killed_within_the_lease),
        cmocka_unit_test(a_manifest_is_read_as_it_was_written),
        cmocka_unit_test(a_manifest_that_is_cut_short_or_malformed_is_refused),
        cmocka_unit_test(the_digest_covers_name_type_size_and_time),
        cmocka_unit_test(backups_of_machines_in_different_time_zones_are_ordered_by_their_moment),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
