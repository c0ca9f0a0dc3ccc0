#!/bin/bash
# Two logs are damaged, and the disks are half full. The survivor has a bad block, which only the copies with the
# damaged logs have intact. They supply it, and are then replaced one by one, although no second copy fits on a
# disk (P146).
. "${top_srcdir:-.}/tests/lib/recover-lib.sh" || exit 1
. "$top_srcdir/tests/lib/extents-lib.sh"
limit 300

for i in 1 2 3; do
    mount --mkdir -t tmpfs -o size=400m tmpfs "$work/node$i" || skip "no tmpfs"
    mounted[node$i]=1
done
node_options=("${extent_options[@]}")
nodes_start 3 3 2
mount_start a timeout=60 && join_all 101 && mount_start v volume=v,timeout=60 && mkdir "$m/shared" || exit 1
must store photo 4M "$m/shared"
must store film 60M "$m/shared"
for i in 1 2 3; do eventually in_extents "$twin/photo" $i || die "the photo gets no extents"; done
mount_stop v
append 1 10
mount_stop a
for i in 1 2 3; do wait_until 20 segment_of $i 10 || die "node $i lags"; done
for i in 1 2 3; do node_kill $i TERM; done # The later nodes log elections that the first one lacks.
old=("$(copies_of 2)" "$(copies_of 3)")
for i in 2 3; do
    damage_line $i 9
    must mount -o remount,size=185m "$work/node$i"
done
must extents flip "$twin/photo" "$(copies_of 1)"
check "--lost is accepted" "$rgkvd" --data "$work/node1" --lost "${node_addr[2]},${node_addr[3]}" --yes
for i in 1 2 3; do node_again $i; done
mount_start a timeout=60 || exit 1

are_replaced() { [ ! -e "${old[0]}" ] && [ ! -e "${old[1]}" ] && has_voters 3; }
check "the group returns to three copies" wait_until 120 are_replaced
deleted_first() { grep -m 1 -E "101: (deleting the old copy|this node becomes)" "$work/node$1.log" | grep deleting; }
for i in 2 3; do check "node $i had no space for both copies" deleted_first $i; done
for i in 2 3; do must mount -o remount,size=400m "$work/node$i"; done # Such small disks always count as nearly full.
check "the cluster is healthy" wait_until 30 is_healthy 3
check "the block was repaired" said 1 "has mended 1"
check "the files are intact" diff -r "$twin" "$m/shared"
check "no line is lost" has_lines 10
done_testing
