#!/bin/bash
# A member's disk is too small for the group's data. The log and `status` say how much room is missing, and the member
# goes on by itself when there is room (P67). Until then it cannot be the survivor of `--lost` (P66).
. "${top_srcdir:-.}/tests/lib/small-disk-lib.sh" || exit 1
limit 180
# The rows that fit stay below the 8 MiB at which RocksDB compacts level 0. So only the rebuild takes space, and no
# compaction fills the disk for a moment with its output.
small_disk_start 8m || exit 1
fall_behind
head -c 50000000 /dev/urandom >"$work/a/large" || fail "the large file"
check_extents 1 10

node_again 3
check "its log says that room is missing" wait_until 60 said 3 "no room for"
check "status says how much" wait_until 60 \
    status_prints "${node_addr[3]} cannot catch up .* lacks up to [34][0-9][0-9.]* MiB"
check "a sixteenth of its disk stays free" test "$(free_kib)" -ge 512

for i in 3 1 2; do node_kill "$i"; done
cp -a "$work/node3" "$work/node3.copy"
# A node that is killed in a compaction can leave its disk full.
check_errno ENOSPC "a filler takes the rest" dd if=/dev/zero of="$work/node3/filler" bs=1M
lost() { "$rgkvd" --data "$work/node3" --lost "$1" --yes >"$work/lost"; }
check_status 1 "--lost refuses the incomplete copy as a survivor" lost "${node_addr[1]},${node_addr[2]}"
check "it says why" grep -q "group 101 .*NO WHOLE COPY" "$work/lost"
check "it has changed nothing" cmp "$work/node3/manifest" "$work/node3.copy/manifest"
check "otherwise it works without a free byte" lost "${node_addr[1]}"
rm -r "${work:?}"/node3/*
# On this disk the rebuild writes enough for a compaction, which then fails for lack of space.
mount -o remount,size=20m "$work/node3" && cp -a "$work/node3.copy/." "$work/node3" || fail "the disk is restored"

for i in 1 2 3; do node_again "$i"; done
check "after a restart room is still missing" wait_until 60 status_prints "${node_addr[3]} cannot catch up"
mount -o remount,size=200m "$work/node3" || fail "the disk cannot grow"
check "it goes on by itself" wait_until 60 said 3 "group 101: installed a snapshot at"
is_forgotten() { status_prints "cannot catch up"; [ $? = 1 ]; }
check "status forgets the problem" wait_until 30 is_forgotten
done_testing
