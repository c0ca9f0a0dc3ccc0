#!/bin/bash
# Writes in place that a shared mount has acknowledged are stored beyond a limit, wait for space without blocking
# deletions, and count in every size. If they are lost, the file keeps failing (P144; buffered_writes.py).
. "${top_srcdir:-.}/tests/lib/cases-lib.sh" || exit 1
. "$top_srcdir/tests/lib/free-space-lib.sh" || exit 1
limit 200
hold_timers
mount --mkdir -t tmpfs -o size=1g tmpfs "$work/node1" || skip "no tmpfs"
mounted[node1]=1
nodes_as_another_user
with_dictated_space cluster_start 1
mount_start a && join_all 101 && mount_start b && mount_start cached cache=60 || exit 1
for directory in top projects/deep; do
    must mkdir -p "$work/a/$directory"
    invite "${directory#*/}" "$directory max=2G"
    mount_start "${directory#*/}" "key=$work/keys/${directory#*/}" || exit 1
done

RGKVFS=$rgkvfs check "buffered writes" cases "$work/a" "$work/b" "$work" "${node_pid[1]}" \
    <"$top_srcdir/tests/system/shared/buffered_writes.py"
done_testing
