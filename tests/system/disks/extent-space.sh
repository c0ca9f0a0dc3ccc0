#!/bin/bash
# The space of extents returns after a removal, a truncation, a hole, an overwrite and a dropped snapshot (P114),
# although the log is short and idle. Afterwards the node writes nothing.
. "${top_srcdir:-.}/tests/lib/small-disk-lib.sh" || exit 1
. "$top_srcdir/tests/lib/volume-lib.sh" || exit 1
. "$top_srcdir/tests/lib/free-space-lib.sh" || exit 1
limit 300
small_disk 1 300m
with_dictated_space nodes_start 1
dictate_free 125 "$work/node1" # Old versions stay for only 10 seconds (P29), and the log may have 30 MiB.
mount_start a && join_all 101 || exit 1
volume_on host v v
v=$work/v
head -c 3M /dev/urandom >"$work/old"
head -c 3M /dev/urandom >"$work/new"

store() { dd if="$work/$1" of="$v/$2" bs=1M conv=notrunc,fsync status=none || die "$2 is not stored"; }
takes_at_most() { [ "$(du -sk "$work"/node1/replicas/101-* | cut -f 1)" -le $(($1 * 1024)) ]; }
nothing_returns() { no_match -q disk_free_soon "$work/a/.ctrl/nodes"; }
changes() { find "$work"/node1/replicas/101-* -printf '%p %C@\n'; }
# The pause is longer than a round of the garbage collector.
stays_unchanged() { before=$(changes) && sleep 4 && [ "$(changes)" = "$before" ]; }

store old held
check "a snapshot is taken" mkdir "$work/a/.snapshots/holder"
for name in overwritten truncated punched; do store old $name; done
store new overwritten
for name in removed1 removed2 removed3; do store old $name; done
check_extents 1 12

rm "$v"/held "$v"/removed?
truncate -s 1M "$v/truncated"
fallocate -p -l 2M "$v/punched"
sync "$v"
check "the snapshot has its file" cmp "$work/old" "$work/a/.snapshots/holder/v/held"
check "the snapshot is dropped" rmdir "$work/a/.snapshots/holder"
check "of 24 MiB, little more than the 5 live ones stay" wait_until 120 takes_at_most 7
du -k "$work"/node1/replicas/101-*
check "df promises no further space" wait_until 30 nothing_returns
check "the overwritten file is right" cmp "$work/new" "$work/a/v/overwritten"
check "so is the truncated file" cmp -n 1M "$work/old" "$work/a/v/truncated"
check "and the file with the hole" cmp -i 2M "$work/old" "$work/a/v/punched"
check "the idle node writes nothing" wait_until 90 stays_unchanged
done_testing
