#!/bin/bash
# A dropped snapshot gives its space back on a full disk, although the live files beside its rows are larger than the
# free space. The files get no extents, and little memory makes all rows pass through the levels of the table.
. "${top_srcdir:-.}/tests/lib/cluster-lib.sh" || exit 1
limit 200
mkdir "$work/node1"
mount -t tmpfs -o size=300m tmpfs "$work/node1" || skip "no tmpfs"
mounted[node1]=1
node_options+=(--memory-bytes 64M)
nodes_start 1 1 8
mount_start a "timeout=10" || exit 1
join_all 101 || exit 1
m=$work/a
random_text 5M >"$work/5M"
random_text 30M >"$work/30M"
n=0

fill() { while cp "$work/5M" "$m/b/$((n += 1))" 2>"$work/why"; do :; done; grep -q "No space left" "$work/why"; }
table_mb() { du -cm --exclude=wal "$work/node1/replicas" 2>/dev/null | tail -n 1 | cut -f 1; }
has_shrunk() { [ "$(table_mb)" -lt 150 ]; }

mkdir "$m/a" "$m/b" # They are in the same shard.
for i in 1 2 3 4; do cp "$work/30M" "$m/a/$i"; done
check "a snapshot is taken" mkdir "$m/.snapshots/holder"
rm -r "$m/a"
sleep 5 # Nothing depends on it, but this pause leaves a small table file in front of the held rows.
check "other files fill the disk" fill
check_fails "the table has both" has_shrunk
check "the snapshot is dropped" rmdir "$m/.snapshots/holder"
check "its space comes back" wait_until 90 has_shrunk
check "and takes a write" wait_until 30 cp "$work/30M" "$m/b/again"
check "the live files are whole" cmp "$work/5M" "$m/b/1"
done_testing
