#!/bin/bash
# Removed files give their space back on a full disk of over 1 GiB, where the table has levels of the usual size. The
# files get no extents and are too small to be ingested, so they fill the upper levels, which every deletion must pass.
. "${top_srcdir:-.}/tests/lib/cluster-lib.sh" || exit 1
limit 300
mkdir "$work/node1"
mount -t tmpfs -o size=1100m tmpfs "$work/node1" || skip "no tmpfs"
mounted[node1]=1
node_options+=(--memory-bytes 64M)
nodes_start 1 1 8
mount_start a "timeout=30" || exit 1
join_all 101 || exit 1
m=$work/a/photos
random_text 2M >"$work/2M"
head -c 50M /dev/urandom >"$work/50M"
n=0

store() { dd if="$work/2M" of="$1" bs=1M status=none; }
fill() { while store "$m/new/$((n += 1))" 2>"$work/why"; do :; done; grep -q "No space left" "$work/why"; }
table_mb() { du -cm --exclude=wal "$work/node1/replicas" 2>/dev/null | tail -n 1 | cut -f 1; }
has_shrunk() { [ "$(table_mb)" -lt $((2 * n + 100)) ]; }

mkdir -p "$m/old" "$m/new"
for i in {1..150}; do store "$m/old/$i"; done
check "the disk fills" fill
check_fails "the table has all files" has_shrunk
check "300 MiB are removed" wait_until 30 rm -r "$m/old"
check "their space comes back" wait_until 120 has_shrunk
check "and takes a write" wait_until 30 cp "$work/50M" "$m/again"
check "the other files are whole" cmp "$work/2M" "$m/new/1"
done_testing
