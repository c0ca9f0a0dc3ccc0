#!/bin/bash
# SQLite, tdb, LMDB and git run out of space, and go on when space is back (full_programs.py). At a size limit and on
# full disks, a shared mount must keep their files intact and all their commits, as a small ext4 does.
#
#     [RGKVFS_FULL=1] [ONLY='limit/tdb*'] tests/system/shared/full-programs.sh [ext4 | MOUNT_OPTIONS]
#
# RGKVFS_FULL=1 runs all cases instead of a sample, and also on mounts with other options.
. "${top_srcdir:-.}/tests/lib/cases-lib.sh" || exit 1
. "$top_srcdir/tests/lib/free-space-lib.sh" || exit 1
if [ -n "${RGKVFS_FULL:-}" ]; then limit 3600; else limit 300; fi
kernel_is_at_least 6.6 || skip "the kernel has no shared mappings"
hash git strace tdbtool && python3 -c 'import lmdb, tdb' || skip "tests/packages.sh installs the missing programs"

programs() { cases "$@" <"$top_srcdir/tests/system/shared/full_programs.py"; }
before_cleanup() { umount -l "$work"/{node1,ext4} 2>/dev/null; }

on_ext4() {
    mkfs.ext4 -q -b 4096 -m 0 "$work/ext4.img" 32M >/dev/null && mount --mkdir -o loop "$work"/ext4{.img,} ||
        skip "there is no ext4 to compare with"
    check "on ext4" programs "$work/ext4" "$work/ext4"
}

# on_mount OPTIONS
on_mount() {
    mount --mkdir -t tmpfs -o size=1g tmpfs "$work/node1" || skip "no tmpfs"
    with_dictated_space one_group
    must mkdir "$m/top"
    mount_start writer "$1" || exit 1
    check "with $1" programs "$work/writer/top" "$m/top" "$work/node1"
}

# A sample of the short form with commit=close, which must not buffer the journal of a database.
with_commit_close() {
    must mount_start closing commit=close
    CASES='limit/sqlite-[dt]*' check "with commit=close" programs "$work/closing/top" "$m/top" "$work/node1"
}

# in_parts OPTIONS: each part gets a new cluster, because a node's garbage delays each refusal on a full disk.
in_parts() {
    for part in limit disks/{sqlite-{delete,truncate,persist,memory,wal,off}-{off,normal,full,extra},tdb,lmdb,git}; do
        CASES="$part*" check "$part with $1" sh "$top_srcdir/tests/isolate.sh" "$0" "$1" 2>&1 | sed -u "s|^|$1: |"
    done
}

# The options run side by side, because the cases mostly wait until a node has noticed its free space.
with_all_options() {
    for option in commit=auto commit=close cache=1 nfs; do in_parts $option & done
    wait
}

case ${1:-} in
ext4) on_ext4 ;;
?*) on_mount "$1" ;;
*)
    on_ext4
    if [ -n "${RGKVFS_FULL:-}" ]; then with_all_options; else on_mount commit=auto && with_commit_close; fi
    ;;
esac
done_testing
