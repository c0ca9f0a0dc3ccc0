#!/bin/bash
# A node without a majority makes a roll call for its health page, and connects to itself, too. The node must not take
# that connection for a forwarder, and log a refusal.
. "${top_srcdir:-.}/tests/lib/http-lib.sh" || exit 1
limit 90
nodes_start 3
mount_start a || exit 1
join_all 101 || exit 1
mount_stop a
for i in 1 2 3; do node_kill $i; done
node_again 1
serves_http 1

names_the_dead() { get 1 /health | grep -F "${node_addr[2]}"; }
check "the roll call finds the dead nodes" wait_until 60 names_the_dead
check "the node has refused nobody" no_match refused "$work/node1.log"
done_testing
