#!/bin/bash
# A raft snapshot fills a member's disk once, and not again and again. The log and `status` say how much room is
# missing, and the member goes on by itself when there is room (P62).
. "${top_srcdir:-.}/tests/cluster/lib.sh" || exit 1
limit 180
mkdir "$work/node3"
mount -t tmpfs -o size=20m tmpfs "$work/node3" || skip "no tmpfs"
mounted[node3]=1
node_options=(--snapshot-bytes 100000)
nodes_start 3
mount_start a || exit 1
join_all 101 || exit 1
node_kill 3
check "the others drop the log that it needs" outgrow_log 3
head -c 50000000 /dev/urandom >"$work/a/large" || fail "the large file"

count() { cat "${@:2}" | grep -c "group 101: $1"; }
offered() { [ "$(count "sending member" "$work"/node[12].log)" -ge "$1" ]; }
status_says() { "$rgkvfs" status "$work/a" | grep -E "$1"; }
node_again 3
check "its log says that room is missing" wait_until 60 said 3 "no room for a snapshot beside the old table"
check "status says how much" wait_until 30 \
    status_says "${node_addr[3]} cannot catch up .* lacks up to [34][0-9][0-9.]* MiB"
check "the leader offers more snapshots" wait_until 30 offered $(($(count "sending member" "$work"/node[12].log) + 2))
check_same "the disk was filled once" "$(count "no room for a snapshot" "$work/node3.log")" 1
mount -o remount,size=200m "$work/node3" || fail "the disk cannot grow"
check "it goes on by itself" wait_until 60 said 3 "group 101: installed a snapshot at"
is_forgotten() { ! status_says "cannot catch up"; }
check "status forgets the problem" wait_until 30 is_forgotten
done_testing
