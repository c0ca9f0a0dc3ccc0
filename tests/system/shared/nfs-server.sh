#!/bin/bash
# The kernel's NFS server gets no versions and no write buffers (fuse/shared/open/version.h). The cases play that
# server; tests/long/nfs.sh has the real one. In a new pid namespace they lack a process group, as kernel threads do.
if [ "$(id -u)" = 0 ] && [ "$(ps -o pgid= $$)" -ne 0 ]; then
    exec unshare --pid --fork --kill-child --mount-proc bash "$0"
fi
. "${top_srcdir:-.}/tests/lib/cases-lib.sh" || exit 1
limit 120
hold_timers
one_group
mount_start export hard || exit 1
check "the cases" cases "$work/export" "$m" "$rgkvfs" <"$top_srcdir/tests/system/shared/nfs_server.py"
done_testing
