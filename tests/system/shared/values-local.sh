#!/bin/bash
# What programs on the writer's own mount see of a new value that is not closed yet (values_local.py). The same holds
# if the mount cannot see their processes, because it runs in another pid namespace.
. "${top_srcdir:-.}/tests/lib/cases-lib.sh" || exit 1
limit 400
unshare --pid --fork --mount true 2>/dev/null || skip "no pid namespaces here"
cluster_start 1
mount_start a && join_all 101 && mount_start b || exit 1

must mkdir "$work/contained"
unshare --pid --fork --kill-child --mount --mount-proc "$rgkvfs" "$controllers" "$work/contained" -f -o timeout=10 &
disown $!
mount_pids+=($!)
echo $! >>"$work/pids"
wait_until 20 pgrep -P $! || die "the contained mount does not start"
contained=/proc/$(pgrep -P $!)/root$work/contained
wait_until 20 test -e "$contained/.ctrl" || die "the contained mount does not answer"

# The cases mostly sleep, so both mounts run them at the same time.
local_cases() { cases "$1" "$work/b" "$2" <"$top_srcdir/tests/system/shared/values_local.py"; }
local_cases "$contained" invisible >"$work/contained.log" 2>&1 &
beside=$!
check "local programs" local_cases "$work/a" visible
wait "$beside" || fail "programs in another pid namespace:"$'\n'"$(cat "$work/contained.log")"
done_testing
