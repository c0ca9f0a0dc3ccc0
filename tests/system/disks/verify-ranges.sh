#!/bin/bash
# A verification reads each byte of a large directory once, counts the bad blocks of all its checks, and keeps to its
# rate. Deleted files give their space back during a run.
. "${top_srcdir:-.}/tests/lib/small-disk-lib.sh" || exit 1
. "${top_srcdir:-.}/tests/lib/free-space-lib.sh" || exit 1
. "${top_srcdir:-.}/tests/lib/extents-lib.sh" || exit 1
limit 240

small_disk 1 600m
small_disk 2 600m
node_options=("${extent_options[@]}")
with_dictated_space nodes_start 2
mount_start a || exit 1
join_all 101 || exit 1
kv=$work/a
run() { out=$(timeout 100 "$rgkvfs" "$@" "$kv" 2>&1); code=$?; }

# RocksDB reads CURRENT whenever it opens a table's files, which costs as much as there are files.
current=$(find "$work"/node1/replicas/101-* -name CURRENT)
inotifywait -m -e open -e close_nowrite "$current" >"$work/events" 2>"$work/watch" &
echo $! >>"$work/pids"
must wait_until 30 grep -qs established "$work/watch"
opens() { grep -c OPEN "$work/events"; }
run verify
opens_of_one_check=$(opens)

mkdir "$kv/photos"
for i in $(seq 12); do
    head -c 4M /dev/urandom >"$work/photo$i"
    must cp "$work/photo$i" "$kv/photos/$i"
done

ended_with() { same "$code" "$1" && grep -q -- "$2" <<<"$out" || { echo "$out"; return 1; }; }
read_kib() { awk '/^rchar/ { print int($2 / 1024) }' "/proc/${node_pid[1]}/io"; }
extents_are_freed() { [ "$(du -sm "$work"/node1/replicas/101-* | cut -f 1)" -lt 20 ]; }
rot() { extents flip "$work/photo$1" "$work"/node1/replicas/101-* >/dev/null; }

before=$(read_kib)
run verify
check "the replicas agree" ended_with 0 "agree"
bytes=$(($(read_kib) - before))
check "48 MiB are read once: $bytes KiB" test "$bytes" -gt 44000 -a "$bytes" -lt 56000
check "the checks within the directory's shard open the table once, and so does the check of the later shards" \
    test "$opens_of_one_check" -gt 0 -a $(($(opens) - opens_of_one_check)) -le $((2 * opens_of_one_check))

for photo in 1 2 7; do must wait_until 30 rot "$photo"; done
run verify
check "all bad blocks are counted" ended_with 1 "on ${node_addr[1]} had 3 bad blocks"
check "they need no repair" no_match 'repair\|damaged' "$kv/.ctrl/verify"
check "and status has the result" grep -q '^verify  bad blocks were found' "$kv/.ctrl/details"
run verify
check "they were mended when the run ended" ended_with 0 "agree"

for i in 1 2 3; do must cp "$work/photo$i" "$kv/photos/kept$i"; done
has_done() { [ "$(sed -n 's/^running .* done_bytes=\([0-9]*\).*/\1/p' "$kv/.ctrl/verify")" -ge "$1" ]; }
# Each check also reads a block of every table file, and their number varies with the load. At the lowest rates those
# blocks can outweigh the data.
echo "start 1M" >"$kv/.ctrl/verify"
check "a slow run advances" wait_until 60 has_done 4000000
before=$(read_kib) began=$SECONDS # The compaction after the last copies has ended by now.
check "and goes on" wait_until 60 has_done 14000000
bytes=$(($(read_kib) - before))
echo "$bytes KiB were read in $((SECONDS - began)) s"
# The count also has the sockets, and blocks from the page cache.
check "at its rate: $bytes KiB" test "$bytes" -lt $((1200 * (SECONDS - began + 2)))
echo stop >"$kv/.ctrl/verify" && echo "start 128K" >"$kv/.ctrl/verify"
check "a slower run advances" wait_until 60 has_done 500000
dictate_free 100 "$work"/node[12]
must rm "$kv"/photos/[0-9]*
check "deleted files give their space back" wait_until 60 extents_are_freed
check "while the run goes on" grep -q '^running' "$kv/.ctrl/verify"
done_testing
