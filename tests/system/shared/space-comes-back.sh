#!/bin/bash
# A program that changes a file in place hits a size limit, and retries only the failed call when there is
# space again, as QEMU does for a paused guest. That call must succeed, and no acknowledged write may be lost.
. "${top_srcdir:-.}/tests/lib/cases-lib.sh" || exit 1
limit 120
hold_timers
cluster_start 1
mount_start a hard && join_all 101 && mount_start b hard && mount_start cached hard,cache=60 || exit 1

check "refused writes" cases "$work/a" "$work/b" "$work/cached" \
    <"$top_srcdir/tests/system/shared/space_comes_back.py"
done_testing
