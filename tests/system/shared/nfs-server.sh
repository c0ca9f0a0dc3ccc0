#!/bin/bash
# With -o nfs a mount has no versions and no write buffers (fuse/shared/open/version.h). The cases play the NFS server;
# tests/long/nfs.sh has the real one.
. "${top_srcdir:-.}/tests/lib/cases-lib.sh" || exit 1
limit 120
hold_timers
one_group
mount_start export hard,nfs || exit 1
check "the cases" cases "$work/export" "$m" "$rgkvfs" <"$top_srcdir/tests/system/shared/nfs_server.py"
check_fails "a running export refuses write buffers" sh -c "echo commit=auto >'$work/export/.ctrl/mount/options'"
done_testing
