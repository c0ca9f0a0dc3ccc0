#!/bin/bash
# A shared mount reports a refused write-back and goes on, and the program's mapping keeps its bytes (refused_pages.py).
. "${top_srcdir:-.}/tests/lib/cases-lib.sh" || exit 1
. "$top_srcdir/tests/lib/free-space-lib.sh" || exit 1
limit 500
mkdir "$work/node1"
mount -t tmpfs -o size=400m tmpfs "$work/node1" || skip "no tmpfs"
with_dictated_space one_group
mounted[node1]=1

for cache in 0 1; do
    [ $cache = 1 ] || kernel_is_at_least 6.6 || { not_tried "cache=0: the kernel has no shared mappings"; continue; }
    mount_start "m$cache" "cache=$cache" || exit 1
    # The cases decide when pages are written back. With FUSE's strict limit, the kernel would begin after a few large
    # pages. Linux 6.1 has no such setting.
    strict=/sys/class/bdi/$(mountpoint -d "$work/m$cache")/strict_limit
    [ ! -w "$strict" ] || echo 0 >"$strict"
    RGKVFS=$rgkvfs NODE_PID=${node_pid[1]} NODE_DISK=$work/node1 \
        check "with cache=$cache" cases "$work/m$cache" "$m" <"$top_srcdir/tests/system/shared/refused_pages.py"
done
done_testing
