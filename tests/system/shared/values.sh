#!/bin/bash
# A new value appears in one piece when its writer closes it (P154): who waits for a hold and when it ends, when a new
# file exists for other mounts, its times, and the number of commits (values_holds.py, values_files.py).
. "${top_srcdir:-.}/tests/lib/cases-lib.sh" || exit 1
limit 400
here=$top_srcdir/tests/system/shared
cluster_start 1
mount_start a && join_all 101 && mount_start b && mount_start each commit=write && mount_start acl acl || exit 1
mount_start git && mount_start doomed && mount_start traced inotify=off || exit 1

# These count commits, so they come before any watch: in a watched shard, each close of a written file adds one.
check "new files" cases "$work/a" "$work/b" "$work" "$(mount_pid traced)" <"$here/values_files.py"

# The probe mostly sleeps, so it runs beside the holds, on its own mount.
untracked_cache() { git init -q "$1" && git -C "$1" update-index --test-untracked-cache; }
untracked_cache "$work/git/repository" >"$work/git.log" 2>&1 &
probe=$!
check "holds" cases "$work/a" "$work/b" "$work" "$(mount_pid doomed)" <"$here/values_holds.py"
wait "$probe" || fail "git does not trust the times of directories: $(cat "$work/git.log")"
done_testing
