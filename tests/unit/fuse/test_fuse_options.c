/* rgkvfs's command line. */
#include "tests/unit/unit.h"

#include <stdio.h>

#include "fuse/host/options.h"

static enum rgkv_err parse(struct options *o, struct buf *why, const char *line)
{
    static char words[4096];
    char *argv[32], *save = NULL;
    int argc = 0;
    snprintf(words, sizeof words, "%s", line);
    for (char *w = strtok_r(words, " ", &save); w; w = strtok_r(NULL, " ", &save))
        argv[argc++] = w;
    buf_clear(why);
    return options_parse(argc, argv, o, why);
}

static void assert_refused(const char *line, const char *mentions)
{
    struct options o;
    struct buf why = {0};
    assert_int_equal(parse(&o, &why, line), RGKV_INVALID);
    buf_put_u8(&why, 0);
    assert_non_null(strstr((char *)why.data, mentions));
    buf_release(&why);
}

static void controllers_come_before_the_mount_point(void **state)
{
    struct options o;
    struct buf why = {0};
    assert_int_equal(parse(&o, &why, "rgkvfs 10.0.0.1:7400,h2:7400 /mnt"), RGKV_OK);
    assert_int_equal(o.n_controllers, 2);
    assert_string_equal(o.controllers[1], "h2:7400");
    assert_string_equal(o.mountpoint, "/mnt");
    assert_int_equal(o.timeout_us, 30000000);
    assert_false(o.foreground);
}

static void selinux_labels_reach_the_kernel_with_their_commas(void **state)
{
    struct options o;
    struct buf why = {0};
    assert_int_equal(parse(&o, &why, "rgkvfs /m -o context=\"u:r:t:s0:c1,ro,hard\",nodev,fscontext=u:r:t:s0,fsname=a\"b,nosuid"), RGKV_OK);
    assert_string_equal(o.kernel, ",context=\"u:r:t:s0:c1\\,ro\\,hard\",nodev,fscontext=u:r:t:s0,nosuid");
    assert_int_equal(options_choice(&o, "ro", "rw"), 0);
    assert_false(o.read_only);
    assert_refused("rgkvfs /m -o context=\"u:r:t:s0,ro", "context= needs an SELinux label");
    assert_refused("rgkvfs /m -o rootcontext=", "rootcontext= needs");
    assert_refused("rgkvfs /m -o defcontext=\"a\"b", "defcontext= needs");
}

static void a_mount_point_alone_means_the_embedded_node(void **state)
{
    struct options o;
    struct buf why = {0};
    assert_int_equal(parse(&o, &why, "rgkvfs /mnt -f -o data=/var/kv"), RGKV_OK);
    assert_int_equal(o.n_controllers, 0);
    assert_string_equal(o.data_dir, "/var/kv");
    assert_true(o.foreground);
}

static void a_prefix_is_a_key_with_or_without_slashes(void **state)
{
    struct options o;
    struct buf why = {0};
    assert_int_equal(parse(&o, &why, "rgkvfs h:1 /mnt -o prefix=/a/b/"), RGKV_OK);
    assert_string_equal(o.prefix, "a/b");
    assert_int_equal(parse(&o, &why, "rgkvfs h:1 /mnt -o prefix=/"), RGKV_OK);
    assert_string_equal(o.prefix, "");
    assert_refused("rgkvfs h:1 /mnt -o prefix=a//b", "prefix=a//b");
    assert_refused("rgkvfs h:1 /mnt -o prefix=a/../b", "prefix=");
}

static void as_mounts_helper_minus_f_means_not_to_mount(void **state)
{
    struct options o;
    struct buf why = {0};
    assert_int_equal(parse(&o, &why, "/sbin/mount.rgkvfs h:1 /mnt -sfn -o rw"), RGKV_INVALID); /* mount(8) gives them one by one */
    assert_int_equal(parse(&o, &why, "/sbin/mount.rgkvfs h:1 /mnt -f -v -t fuse.rgkvfs -o rw"), RGKV_OK);
    assert_true(o.fake && !o.foreground);
    assert_string_equal(o.mountpoint, "/mnt");
    assert_int_equal(parse(&o, &why, "rgkvfs h:1 /mnt -f"), RGKV_OK);
    assert_true(o.foreground && !o.fake);
    buf_release(&why);
}

static void none_and_rgkvfs_as_the_source_mean_the_embedded_node(void **state)
{
    struct options o;
    struct buf why = {0};
    assert_int_equal(parse(&o, &why, "mount.rgkvfs none /mnt -o rw"), RGKV_OK);
    assert_int_equal(o.n_controllers, 0);
    assert_string_equal(o.fsname, "none");
    assert_int_equal(parse(&o, &why, "mount.rgkvfs rgkvfs /mnt -o rw,fsname=kv"), RGKV_OK);
    assert_int_equal(o.n_controllers, 0);
    assert_string_equal(o.fsname, "kv");
}

static void a_source_that_lacks_a_port_is_no_wish_for_an_embedded_node(void **state)
{
    struct options o;
    struct buf why = {0};
    char *unset[] = {"rgkvfs", "", "/mnt"};
    assert_refused("rgkvfs kv1 /mnt", "'kv1' names no controllers");
    assert_refused("rgkvfs kv1 /mnt -o fsname=x", "'kv1' names no controllers");
    assert_int_equal(parse(&o, &why, "rgkvfs 10.0.0.1 /mnt"), RGKV_OK);
    assert_string_equal(o.controllers[0], "10.0.0.1:7400");
    assert_int_equal(parse(&o, &why, "rgkvfs kv1,kv2,kv3 /mnt"), RGKV_OK);
    assert_string_equal(o.controllers[2], "kv3:7400");
    assert_refused("rgkvfs $RGKVFS_CONTROLERS /mnt", "names no controllers");
    assert_refused("rgkvfs /mnt more", "'/mnt' names no controllers");
    assert_int_equal(options_parse(ARRAY_LEN(unset), unset, &o, &why), RGKV_INVALID);
    buf_release(&why);
}

static void what_mount_and_systemd_add_is_ignored(void **state)
{
    struct options o;
    struct buf why = {0};
    assert_int_equal(parse(&o, &why, "mount.rgkvfs a:1 /mnt -s -n -o rw,_netdev,nofail,noauto,user,dev,suid,x-systemd.automount,x-a=b"), RGKV_OK);
    assert_string_equal(o.kernel, "");
}

static void every_option_has_its_effect(void **state)
{
    struct options o;
    struct buf why = {0};
    assert_int_equal(parse(&o, &why, "rgkvfs a:1 /mnt -o timeout=5,ro,allow_other -ocommit=write,fsname=x,noexec,nonempty"), RGKV_OK);
    assert_int_equal(o.timeout_us, 5000000);
    assert_true(o.read_only && o.allow_other && o.commit == COMMIT_WRITE && o.nonempty);
    assert_string_equal(o.fsname, "x");
    assert_string_equal(o.kernel, ",noexec");
    assert_int_equal(parse(&o, &why, "rgkvfs a:1 /mnt -o hard"), RGKV_OK);
    assert_int_equal(o.timeout_us, 0);
}

static void a_stale_copy_is_read_only_and_never_a_private_store(void **state)
{
    struct options o;
    struct buf why = {0};
    assert_int_equal(parse(&o, &why, "mount.rgkvfs none /mnt -o stale=/srv/rgkv,rw"), RGKV_OK);
    assert_true(o.stale && o.read_only && !o.embedded);
    assert_string_equal(o.data_dir, "/srv/rgkv");
    assert_int_equal(options_change(&o, bytes_str("cache=coherent"), &why), RGKV_INVALID);
    assert_refused("rgkvfs a:1 /mnt -o stale", "name no controllers");
    assert_refused("rgkvfs /mnt -o stale,allow_other", "allow_other does not go with stale");
    assert_refused("rgkvfs /mnt -o volume=db,stale", "volume= does not go with stale");
    assert_refused("rgkvfs /mnt -o stale=", "stale is empty");
    buf_release(&why);
}

static void what_other_file_systems_take_works_or_is_explained(void **state)
{
    struct options o;
    struct buf why = {0};
    assert_int_equal(parse(&o, &why, "rgkvfs a:1 /mnt -o reconnect,auto_unmount,lazytime,silent,mand,iversion,default_permissions"), RGKV_OK);
    assert_string_equal(o.kernel, ",default_permissions");
    assert_int_equal(parse(&o, &why, "rgkvfs a:1 /mnt -o ro,rw"), RGKV_OK);
    assert_false(o.read_only);
    assert_refused("rgkvfs a:1 /mnt -o uid=1000", "use chown");
    assert_refused("rgkvfs a:1 /mnt -o umask=022", "use chmod");
    assert_refused("rgkvfs a:1 /mnt -o allow_root", "allow_other");
    assert_refused("mount.rgkvfs a:1 /mnt -o nonsense", "nonsense");
    assert_int_equal(parse(&o, &why, "mount.rgkvfs a:1 /mnt -s -o nonsense"), RGKV_OK); /* mount -s: never mind */
}

static void assert_changes(const char *line, const char *wanted)
{
    struct options o;
    struct buf why = {0}, changes = {0};
    assert_int_equal(parse(&o, &why, line), RGKV_OK);
    assert_true(o.remount);
    options_print_changes(&o, &changes);
    buf_put_u8(&changes, 0);
    assert_string_equal((char *)changes.data, wanted);
    buf_release(&changes);
}

static void a_remount_changes_what_is_named_and_nothing_else(void **state)
{
    struct options o;
    struct buf why = {0};
    assert_changes("mount.rgkvfs a:1 /mnt -o rw,remount,timeout=5,nofail,cache=1", "timeout=5,cache=1");
    assert_changes("mount.rgkvfs a:1 /mnt -o remount,ro", "");
    assert_int_equal(parse(&o, &why, "rgkvfs a:1 /mnt -o noexec,ro,exec,noatime"), RGKV_OK);
    assert_int_equal(options_choice(&o, "noexec", "exec"), -1);
    assert_int_equal(options_choice(&o, "noatime", "atime"), 1);
    assert_int_equal(options_choice(&o, "sync", "async"), 0);
    assert_int_equal(options_change(&o, bytes_str("timeout=7 cache=2\n"), &why), RGKV_OK);
    assert_int_equal(o.timeout_us, 7000000);
    assert_true(o.cache_s == 2 && o.read_only);
    assert_int_equal(options_change(&o, bytes_str("timeout=8,fsname=x"), &why), RGKV_INVALID);
    assert_int_equal(o.timeout_us, 7000000);
    buf_release(&why);
}

static void the_last_cache_option_wins_and_the_size_has_units(void **state)
{
    struct options o;
    struct buf why = {0};
    assert_int_equal(parse(&o, &why, "rgkvfs a:1 /mnt"), RGKV_OK);
    assert_true(!o.cache_none && !o.cache_kernel && o.cache_s == 0 && o.cache_bytes == 128u << 20);
    assert_int_equal(options_change(&o, bytes_str("cache=2,cache=kernel,cache_size=3G"), &why), RGKV_OK);
    assert_true(!o.cache_none && o.cache_kernel && o.cache_s == 0 && o.cache_bytes == 3ull << 30);
    assert_int_equal(options_change(&o, bytes_str("cache=none,cache_size=5k"), &why), RGKV_OK);
    assert_true(o.cache_none && !o.cache_kernel && o.cache_bytes == 5120);
    assert_int_equal(options_change(&o, bytes_str("cache=0,cache_size=1000"), &why), RGKV_OK);
    assert_true(!o.cache_none && o.cache_bytes == 1000);
    assert_int_equal(options_change(&o, bytes_str("cache=5,cache=none,cache=coherent"), &why), RGKV_OK);
    assert_true(!o.cache_none && !o.cache_kernel && o.cache_s == 0);
    assert_changes("mount.rgkvfs a:1 /mnt -o remount,cache_size=1M", "cache_size=1M");
    assert_refused("rgkvfs a:1 /mnt -o cache=nonesuch", "cache=nonesuch");
    assert_refused("rgkvfs a:1 /mnt -o cache_size=M", "cache_size=M");
    assert_refused("rgkvfs a:1 /mnt -o cache_size=-1", "cache_size=-1");
    assert_refused("rgkvfs a:1 /mnt -o cache_size=1MX", "cache_size=1MX");
    assert_refused("rgkvfs a:1 /mnt -o cache_size=99999999999G", "cache_size=");
    buf_release(&why);
}

static void what_makes_no_sense_is_refused_with_a_sentence_that_names_it(void **state)
{
    assert_refused("rgkvfs", "mount point");
    assert_refused("rgkvfs -o ro", "mount point");
    assert_refused("rgkvfs a:1 /mnt more", "more");
    assert_refused("rgkvfs a:1 /mnt -o timeout=0", "timeout=0");
    assert_refused("rgkvfs a:1 /mnt -o timeout=-1", "timeout=-1");
    assert_refused("rgkvfs a:1 /mnt -o timeout=5x", "timeout=5x");
    assert_refused("rgkvfs a:1 /mnt -o timeout=30M", "ambiguous");
    assert_refused("rgkvfs a:1 /mnt -o cache=1h30M", "ambiguous");
    assert_refused("rgkvfs /mnt -o volume=db,wait=1M", "ambiguous");
    assert_refused("rgkvfs a:1 /mnt -o timeout=99999999999999999999", "timeout=");
    assert_refused("rgkvfs a:1 /mnt -o commit=never", "commit=never");
    assert_refused("rgkvfs a:1 /mnt -o locks=none", "locks=none");
    assert_refused("rgkvfs a:1 /mnt -o nonsense", "nonsense");
    assert_refused("rgkvfs a:1 /mnt -o fsname=", "fsname");
    assert_refused("rgkvfs a:1 /mnt -o", "-o");
    assert_refused("rgkvfs a:1 /mnt -q", "-q");
    assert_refused("rgkvfs a:0 /mnt", "");
    assert_refused("rgkvfs a:1,b/c /mnt", "");
}

static void a_volume_is_a_prefix_without_a_timeout(void **state)
{
    struct options o;
    struct buf why = {0};
    assert_int_equal(parse(&o, &why, "rgkvfs /mnt -o volume=db,allow_other"), RGKV_OK);
    assert_string_equal(o.volume, "db");
    assert_string_equal(o.prefix, "db");
    assert_true(!o.timeout_us && o.wait_us == 15000000 && o.commit == COMMIT_AUTO && !o.idmap);
    assert_int_equal(parse(&o, &why, "rgkvfs /mnt -o timeout=7,wait=0,sync,volume=db,allow_other,idmap"), RGKV_OK);
    assert_true(o.timeout_us == 7000000 && !o.wait_us && o.commit == COMMIT_WRITE && o.idmap);
    assert_int_equal(parse(&o, &why, "rgkvfs /mnt -o volume=db,wait=forever,remount,ro"), RGKV_OK);
    assert_true(o.wait_us == WAIT_FOREVER);
    assert_int_equal(options_change(&o, bytes_str("cache_size=1M,commit=write"), &why), RGKV_OK);
    assert_int_equal(options_change(&o, bytes_str("cache=5"), &why), RGKV_INVALID);
    assert_int_equal(options_change(&o, bytes_str("commit=close"), &why), RGKV_INVALID);
    assert_true(o.cache_bytes == 1 << 20 && o.commit == COMMIT_WRITE);
    buf_release(&why);
}

static void options_without_a_meaning_for_a_volume_are_refused(void **state)
{
    assert_refused("rgkvfs /mnt -o volume=", "top-level directory");
    assert_refused("rgkvfs /mnt -o volume=a/b", "top-level directory");
    assert_refused("rgkvfs /mnt -o volume=..", "top-level directory");
    assert_refused("rgkvfs /mnt -o volume=.ctrl", "top-level directory");
    assert_refused("rgkvfs /mnt -o volume=db,wait=-1", "or forever");
    assert_refused("rgkvfs /mnt -o wait=5", "wait= needs volume=");
    assert_refused("rgkvfs /mnt -o prefix=db,volume=db", "prefix= does not go");
    assert_refused("rgkvfs /mnt -o volume=db,cache=0", "cache= does not go");
    assert_refused("rgkvfs /mnt -o volume=db,locks=cluster", "locks= does not go");
    assert_refused("rgkvfs /mnt -o volume=db,inotify=on", "inotify= does not go");
    assert_refused("rgkvfs /mnt -o volume=db,commit=close", "commit=close does not go");
    assert_refused("rgkvfs /mnt -o volume=db,ro", "prefix=db,ro");
    assert_refused("rgkvfs /mnt -o volume=db,idmap", "needs allow_other");
}

static void help_and_version_need_no_mount_point(void **state)
{
    struct options o;
    struct buf why = {0};
    assert_int_equal(parse(&o, &why, "rgkvfs --help"), RGKV_OK);
    assert_true(o.help);
    assert_int_equal(parse(&o, &why, "rgkvfs --version"), RGKV_OK);
    assert_true(o.version);
}

/* mount -o remount,ro DIRECTORY */
static void what_the_kernel_says_of_a_mount_can_be_said_again(void **state)
{
    struct options o;
    struct buf why = {0};
    assert_int_equal(parse(&o, &why, "mount.fuse.rgkvfs a:1 /mnt -o ro,nosuid,nodev,nodiratime,remount,user_id=0,group_id=0,default_permissions,allow_other"), RGKV_OK);
    assert_true(o.remount && o.read_only && o.allow_other);
    buf_release(&why);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(controllers_come_before_the_mount_point),
        cmocka_unit_test(selinux_labels_reach_the_kernel_with_their_commas),
        cmocka_unit_test(a_mount_point_alone_means_the_embedded_node),
        cmocka_unit_test(a_prefix_is_a_key_with_or_without_slashes),
        cmocka_unit_test(as_mounts_helper_minus_f_means_not_to_mount),
        cmocka_unit_test(none_and_rgkvfs_as_the_source_mean_the_embedded_node),
        cmocka_unit_test(a_source_that_lacks_a_port_is_no_wish_for_an_embedded_node),
        cmocka_unit_test(what_mount_and_systemd_add_is_ignored),
        cmocka_unit_test(every_option_has_its_effect),
        cmocka_unit_test(a_stale_copy_is_read_only_and_never_a_private_store),
        cmocka_unit_test(what_other_file_systems_take_works_or_is_explained),
        cmocka_unit_test(a_remount_changes_what_is_named_and_nothing_else),
        cmocka_unit_test(the_last_cache_option_wins_and_the_size_has_units),
        cmocka_unit_test(what_makes_no_sense_is_refused_with_a_sentence_that_names_it),
        cmocka_unit_test(a_volume_is_a_prefix_without_a_timeout),
        cmocka_unit_test(options_without_a_meaning_for_a_volume_are_refused),
        cmocka_unit_test(help_and_version_need_no_mount_point),
        cmocka_unit_test(what_the_kernel_says_of_a_mount_can_be_said_again),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
