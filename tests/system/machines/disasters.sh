#!/bin/bash
# Disasters (P33 to P35), as in rgkv-recovery(7). A disk that is restored from an older copy loses no acknowledged
# write. All addresses change at once. Two of three machines are declared lost, and return later.
. "${top_srcdir:-.}/tests/lib/cluster-lib.sh" || exit 1
limit 120
nodes_start 3
mount_start a "timeout=4" || exit 1
m=$work/a
join_all 101 || exit 1
members=$m/.ctrl/groups

is_whole() {
    no_match -q 'change=\|role=learner' "$members/$1/members" &&
        [ "$(grep -c 'state=\(leader\|follower\).*role=voter' "$members/$1/members")" = 3 ]
}
all_whole() { is_whole 101 && is_whole ctl; }
can_write() { timeout 10 bash -c "echo '$1' >'$m/$1'"; }
# started I N: node I has boot epoch N, and the other nodes have had time to learn it.
started() { grep -q "^rgkv_node_start{node=\"${node_addr[$1]}\"} $2\$" "$m/.ctrl/metrics" && sleep 1; }

# ---- a copy of a disk ----

check "the first start has boot epoch 1" wait_until 20 started 2 1
node_kill 2
cp -a "$work/node2" "$work/older"
node_again 2
check "the second has boot epoch 2" wait_until 20 started 2 2
node_kill 3
check "nodes 1 and 2 have the write" wait_until 20 can_write acknowledged
node_kill 1
node_kill 2
rm -rf "$work/node2"
mv "$work/older" "$work/node2"
node_again 2
node_again 3
check "node 2 finds out that its disk is an older copy" wait_until 20 said 2 "this disk was set back to an older copy"
check_status 1,124 "without node 1 nobody answers" can_write wrong
node_again 1
check "with it the group goes on" wait_until 20 can_write on
check_same "and has the write" "$(cat "$m/acknowledged")" acknowledged
check "node 2 is a new member by itself" wait_until 30 all_whole
check_same "it has restarted itself under its old name" "$(cat "/proc/${node_pid[2]}/comm")" rgkvd
node_kill 1
check "its vote counts" wait_until 20 can_write counts
check_same "and has the write" "$(cat "$m/acknowledged")" acknowledged
node_again 1
check "all are there" wait_until 20 all_whole

# ---- new addresses ----

for i in 1 2 3; do node_kill $i TERM; done
mount_stop a
old=$controllers controllers=
for port in $(free_ports 3); do controllers=$controllers${controllers:+,}127.0.0.1:$port; done
for i in 1 2 3; do
    node_addr[$i]=$(cut -d, -f$i <<<"$controllers")
    node_again $i
done
mount_start a "timeout=4" || exit 1
check "the cluster is there at its new addresses" wait_until 20 can_write moved
check_same "with its files" "$(cat "$m/acknowledged")" acknowledged
check "all are members as before" wait_until 20 all_whole
check_fails "no old address is left, except in past events" \
    grep -qF "${old%%,*}" <(sed '/^latest events$/,/^$/d' "$m/.ctrl/details")

# ---- two of three are lost ----

lost() { "$rgkvd" --data "$work/node$1" --lost "$2" "${@:3}" >"$work/lost" 2>&1; }
others=${node_addr[2]},${node_addr[3]}
check_fails "a directory that is not there is not made" lost 9 "$others"
check "it stays away" test ! -e "$work/node9"
check_fails "--lost refuses a running node" lost 1 "$others"
node_kill 1
check_fails "a node that answers cannot be declared lost" lost 1 "$others" --yes
check "it says so" grep -q "answers: it is not lost" "$work/lost"
node_kill 2
node_kill 3
check_fails "nor can an unknown node" lost 1 127.0.0.1:1 --yes
check "without --yes it describes the change" lost 1 "$others"
check "… and changes nothing" grep -q "Nothing was changed" "$work/lost"
node_again 1
check_status 1,124 "one of three does nothing" can_write alone
node_kill 1
check "with --yes it makes the change" lost 1 "$others" --yes
node_again 1
check "and goes on" wait_until 20 can_write on
check_same "with its files" "$(cat "$m/moved")" moved
node_again 2
node_again 3
for i in 2 3; do
    check "node $i, which came back after all, is refused" wait_until 20 said $i "gave this node up as lost"
done
check "and both become new members" wait_until 40 all_whole
node_kill 1
check "which have everything" wait_until 20 can_write whole
check_same "with the files" "$(cat "$m/acknowledged")" acknowledged
done_testing
