#!/bin/bash
# Two nodes run under the host name beta, and count as one machine (P93). Healing leaves the second node out, but that
# node can take the place of the first. If an administrator gives both nodes a vote, the status says so.
. "${top_srcdir:-.}/tests/lib/spares-lib.sh" || exit 1
. "${top_srcdir:-.}/tests/lib/hosts-lib.sh" || exit 1
limit 300
name_nodes alpha beta gamma beta delta
nodes_start 3
for port in $(free_ports 2); do node_addr[$((++n_nodes))]=127.0.0.1:$port; done
mount_start a hard || exit 1
join_group 101 1 2 3 || exit 1
writer_start
ends 0 "1 machine may fail" copies 3
node_again 4
eventually "beta's second node is a spare" role_is 4 spare

node_kill 3
eventually "no spare can replace gamma" grep -q "No spare can replace it" "$m/.ctrl/details"
check "and the status says why" grep -q "spare ${node_addr[4]} is on a machine that has a member" "$m/.ctrl/details"
node_again 5
check "the healing time is set" run heal 5s
eventually "delta replaces gamma" voters_are 1 2 5

check "beta's member moves to its other node" run replace "${node_addr[2]}" "${node_addr[4]}"
eventually "that node votes" voters_are 1 4 5
eventually "one machine may fail" lists "^may_fail 1"

reinstall 2
eventually "beta's first node is a spare now" role_is 2 spare
echo "add ${node_addr[2]}" >"$m/.ctrl/groups/101/members" || fail "a second member on beta is refused"
eventually "both nodes of beta vote" members_are 101 1 2 4 5
eventually "the status says so" grep -q "group 101 has two votes on one machine" "$m/.ctrl/details"
eventually "beta must not fail" lists "^may_fail 0"
writer_check
done_testing
