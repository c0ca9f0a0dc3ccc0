#!/bin/bash
# The last copy of a group has a block in its log that the disk cannot read. The steps of rgkv-quorum(7) find that file
# and replace it by its readable parts, and the copy then continues.
. "${top_srcdir:-.}/tests/lib/recover-lib.sh" || exit 1
. "$top_srcdir/tests/lib/run-examples-lib.sh" || exit 1
limit 240

nodes_start 3 1 2
mount_start a timeout=60 && join_group 101 2 3 || exit 1
append 1 5
random_text 40000 >"$m/filler"
append 6 10
crash_after 2 10
node_kill 3

# Node 2 continues on a disk with a bad block, which lies in the filler.
offset=$(($(offset_of 2 5) + 20000))
mv "$work/node2" "$work/store" && mkdir "$work"/{node2,disk} || exit 1
"$builddir/tests/tools/sick-disk" "$work/store" "$work/disk" "$work/node2" &
mount_pids+=($!)
disown
mounted[node2]=1
wait_until 20 mountpoint "$work/node2" || die "no sick disk: make daemon-programs builds it"
log=$(segment_of 2 8)
chown 4401:4402 "$log"
ln -s "$offset" "$work/disk/bad-$(stat -c %i "${log/node2/store}")"
node_again 2

check "the group cannot be recovered" recover_exits 1 --lost "${node_addr[3]}" --yes
check "because of the log" reported "log is missing or unreadable"
check_errno EIO "md5sum finds the file" md5sum "$log"
node_kill 2 TERM
check "the file is replaced" run_example quorum/no-copy-can-1 "s,FILE,$log,g"
check "it can be read" md5sum "$log"
check_same "it has its owner" "$(stat -c %u:%g "$log")" 4401:4402
node_again 2
check "the group is recovered" recover_exits 0 --lost "${node_addr[3]}" --yes
check "with the lines before the bad block" wait_until 30 has_lines 5
done_testing
