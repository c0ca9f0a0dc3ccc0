#!/bin/bash
# Not every file system holds the space that a log reserves for votes. A vote then borrows from the headroom (P29).
. "${top_srcdir:-.}/tests/lib/fault-lib.sh" || exit 1
limit 240
nodes_start 2 1
mount_start a timeout=60 && join_all 101 || exit 1
both_vote() { [ "$(grep -cw voter "$work/a/.ctrl/groups/101/members")" = 2 ]; }
must wait_until 60 both_vote
echo kept >"$work/a/file"
node_kill 1
node_kill 2

# No election can end without node 2, so the next write to the log of node 1 is a vote.
RGKV_FAULT_ERROR=28 RGKV_FAULT_TIMES=0 RGKV_FAULT_CALLS=w RGKV_FAULT_PATH=/replicas/101- \
    RGKV_FAULT_WHILE=$work/full LD_PRELOAD=$faults node_again 1
must wait_until 60 grep -qE "${node_addr[1]} .*state=(follower|.*candidate)" "$work/a/.ctrl/groups/101/members"
touch "$work/full"
node_again 2
check "the vote gets a loan" wait_until 60 test "$work/node1/headroom" -nt "$work/full"
rm "$work/full"
check "the group goes on" wait_until 60 grep -q kept "$work/a/file"
done_testing
