#!/bin/bash
# With -o nfs a mount has no versions and no write buffers (fuse/shared/open/version.h). The cases play the NFS server;
# tests/long/nfs.sh has the real one. Other mounts cannot be exported.
. "${top_srcdir:-.}/tests/lib/cases-lib.sh" || exit 1
limit 120
hold_timers
one_group
mount_start export hard,nfs || exit 1
check "the cases" cases "$work/export" "$m" "$rgkvfs" <"$top_srcdir/tests/system/shared/nfs_server.py"
check_fails "a running export refuses write buffers" sh -c "echo commit=auto >'$work/export/.ctrl/mount/options'"

# ---- other mounts ----

mkdir "$m/shared"
must "$rgkvfs" volume snapshot shared@old "$m"
mount_start volume volume=db && mount_start snapshot snapshot=shared@old && mount_start reexport reexport || exit 1
handle_of() { python3 -B "$top_srcdir/tests/lib/handles.py" show "$1" . >"$work/handle"; }
check "a mount with the option has handles" handle_of "$work/export"
for name in a volume snapshot reexport; do
    check "$name: the mount says that reads leave the access time alone" grep -q " $work/$name .*,noatime" /proc/mounts
    # The NFS server refuses a file system that cannot decode handles. Older kernels offer no way to say so.
    if printf '6.9\n%s\n' "$(uname -r)" | sort -VC; then
        check_errno ENOTSUP "$name: without the option there are no handles" handle_of "$work/$name"
    fi
done
done_testing
