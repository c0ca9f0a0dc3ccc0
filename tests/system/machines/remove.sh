#!/bin/bash
# rgkvfs remove and replace in a cluster of two groups without a policy, under a writer.
. "${top_srcdir:-.}/tests/lib/spares-lib.sh" || exit 1
limit 400
nodes_start 5 3
mount_start a hard || exit 1
join_group 101 1 2 3 && join_group 102 2 3 4 || exit 1
writer_start
is_missed() {
    lists "^machine ${node_addr[$1]} .* state=silent" && no_match -qx none "$m"/.ctrl/groups/*/leader
}
eventually "an idle node is listed" role_is 5 spare

ends 1 "no machine is called nosuch" replace nosuch "${node_addr[1]}"
ends 1 "write the address and the port" remove 127.0.0.1
ends 1 "the controller would" remove "${node_addr[3]}"
ends 1 "the controller would" replace "${node_addr[3]}" "${node_addr[2]}"
ends 3 "write rgkvfs replace OLD NEW" replace "${node_addr[3]}"

node_kill 3
eventually "the groups go on without it" is_missed 3
# The successor is stopped, so the first command is certainly interrupted. The next two are interrupted at random.
node_stop 5
"$rgkvfs" replace "${node_addr[3]}" "${node_addr[5]}" "$m" &
replacing=$!
echo "$replacing" >>"$work/pids"
is_joining() { grep "addr=${node_addr[5]} .*change=joining" "$m"/.ctrl/groups/*/members; }
eventually "the replacement begins" is_joining
check "the command is still running" kill "$replacing"
wait "$replacing"
check "the interrupted replacement is unfinished" is_joining
node_continue 5
for pause in "0.0$((RANDOM % 9 + 1))" "0.$((RANDOM % 9 + 1))"; do
    timeout "$pause" "$rgkvfs" replace "${node_addr[3]}" "${node_addr[5]}" "$m"
done
ends 0 "is removed" replace "${node_addr[3]}" "${node_addr[5]}"
check_fails "it has left all groups by then" grep -F "addr=${node_addr[3]} " "$m"/.ctrl/groups/*/members
eventually "the successor is in the controller and group 101" voters_are 1 2 5
eventually "it is in group 102" members_are 102 2 4 5
ends 0 "is removed" replace "${node_addr[3]}" "${node_addr[5]}"
node_again 3
eventually "the old machine is known as removed" role_is 3 removed
ends 1 "connect --fresh" replace "${node_addr[4]}" "${node_addr[3]}"

reinstall 4
eventually "the groups go on without the old identity" is_missed 4
eventually "a reinstalled machine reports" role_is 4 spare
ends 0 "is removed" replace "${node_addr[4]}" "${node_addr[4]}"
eventually "it has replaced its old identity" role_is 4 voter

ends 0 "No machine may fail" remove --force "${node_addr[2]}"
eventually "a forced removal leaves fewer members" voters_are 1 5
eventually "so it does in group 102" members_are 102 4 5

# The node cannot even store that it has become a member.
mkdir "$work/node6" && mount -t tmpfs -o size=8m tmpfs "$work/node6" || skip "no tmpfs"
mounted[node6]=1
node_addr[6]=127.0.0.6:${node_addr[1]#*:}
node_again 6
eventually "a small machine reports" role_is 6 spare
cat /dev/zero >"$work/node6/filler" 2>/dev/null
ends 1 "its disk is full" replace --force "${node_addr[4]}" "${node_addr[6]}"
writer_check
done_testing
