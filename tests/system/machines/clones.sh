#!/bin/bash
# A cloned machine (P60), as in rgkv-recovery(7): the node that the cluster accepted first stays, the other one stops
# with a message, neither deletes anything, and the status names both. Node 4 is the clone of node 3.
. "${top_srcdir:-.}/tests/lib/cluster-lib.sh" || exit 1
limit 240
nodes_start 3
mount_start a "timeout=10" || exit 1
m=$work/a
join_all 101 || exit 1
node_addr[4]=127.0.0.1:$(free_ports 1)
moved=${node_addr[1]},${node_addr[2]},${node_addr[4]}

status_lacks() { status_says sound && no_match -F -- "$1" "$m/.ctrl/details"; }
json_says() { "$rgkvfs" status --json "$m" | grep -qF -- "$1"; }
members() { cat "$m"/.ctrl/groups/{ctl,101}/members | cut -d' ' -f1,2; }
replicas() { ls "$work/node$1/replicas"; }
has_format() { grep -q "^rgkv_node_start{node=\"${node_addr[3]}\"} [1-9]" "$m/.ctrl/metrics" && is_sound; }
is_member() { [ "$(cat "$m"/.ctrl/groups/*/members | grep -cE "addr=${node_addr[$1]} .*state=(leader|follow)")" = 2 ]; }
is_settled_member() { is_member "$1" && no_match -q change= "$m"/.ctrl/groups/*/members; }

# clone: node 4 gets the disk of node 3, which is stopped.
clone() {
    rm -rf "$work/node4"
    cp -a "$work/node3" "$work/node4"
}
# ends_with STATUS I CONTROLLERS: node I starts, and ends by itself.
ends_with() {
    timeout 30 "$rgkvd" --listen "${node_addr[$2]}" --data "$work/node$2" --controllers "$3" >"$work/node$2.log" 2>&1
    [ $? = "$1" ]
}

check "the cluster is sound" wait_until 30 has_format
echo kept >"$m/file"
before=$(members)

# ---- the original runs ----

for list in "$controllers" "$moved"; do
    node_kill 3 TERM
    clone
    node_again 3
    check "the original is back" wait_until 30 is_member 3
    check "the clone stops with status 3" ends_with 3 4 "$list"
    check "it names the original" said 4 "the node at ${node_addr[3]} has the same identity"
    check "and says what to do" said 4 "start it with an empty data directory"
    check_fails "it does not blame its disk" said 4 "was set back"
    check_same "it has deleted nothing" "$(replicas 4)" "$(replicas 3)"
    check_fails "the original goes on" node_gone 3
    check_same "the members are the same" "$(members)" "$before"
done
both="${node_addr[4]} had the same identity as the node at ${node_addr[3]}"
check "status names both" wait_until 10 status_says "$both"
check "and the command for the clone" json_says "rgkvfs connect --fresh"
check "so does the JSON" json_says "$both"
check "with its own kind of problem" json_says machine_cloned
check "the state is sound" wait_until 30 is_sound
check "systemd does not restart after status 3" \
    grep -qE '^RestartPreventExitStatus=.*\<3\>' "$top_srcdir/src/rgkvd/rgkvd.service.in"

node_kill 3 TERM
check "the clone stays refused while the original is off" ends_with 3 4 "$moved"
check "it names the file that says so" said 4 "remove $work/node4/cloned"

# ---- the clone is first ----

clone
controllers=$moved node_again 4
check "a copy that runs alone is a machine that has moved" wait_until 40 is_member 4
check "now the original stops" ends_with 3 3 "$controllers"
check "it names the clone" said 3 "the node at ${node_addr[4]} has the same identity"
both="${node_addr[3]} had the same identity as the node at ${node_addr[4]}"
check "status names both" wait_until 10 status_says "$both"

node_kill 4 TERM
node_again 3
check "without the clone, the original returns as an older disk" wait_until 30 said 3 "has an older copy of its data"
check "and gets new members" wait_until 60 is_settled_member 3

# ---- the advice ----

rm -r "$work/node4"
node_again 4
check "an empty directory makes a new node, and the notices end" wait_until 20 status_lacks "had the same identity"
check_same "the file is there" "$(cat "$m/file")" kept
done_testing
