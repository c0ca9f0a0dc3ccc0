#!/bin/bash
# The survivor of the controller has missed that a group left (P34). That group's node has deleted its copy, so no
# report of the group can come. Nodes 1 to 3 have the controller and group 101, and node 4 has group 102.
. "${top_srcdir:-.}/tests/lib/cluster-lib.sh" || exit 1
limit 180
nodes_start 4 3 8
mount_start a "timeout=40" || exit 1
m=$work/a
join_group 101 1 2 3 && join_group 102 4 || exit 1

has_recovered() {
    tee -a "$work/statuses" <"$m/.ctrl/details" >"$work/status"
    grep -q "lost in a recovery" "$work/status" && ! grep -q "wait for the recovery\|has not ended" "$work/status"
}
largest_keys_age() { { echo 0 && grep -oP "not heard for \K\d+" "$work/statuses"; } | sort -n | tail -n 1; }
has_no_copy() { prints_nothing ls "$work/node4/replicas"; }
is_level() { [ "$(cat "$m"/.ctrl/groups/{ctl,101}/members | grep -c 'behind=0\b')" = 6 ]; }
# A report is up to a second old, so the nodes must have everything in two of them.
have_everything() { is_level && sleep 1.2 && is_level; }

mkdir "$m/box" "$work/invited" && echo "box write box" >"$m/.ctrl/invite"
(umask 77 && cat "$m/.ctrl/invite" >"$work/box.key")
mount_start invited "key=$work/box.key" || exit 1
timeout 100 "$rgkvfs" watch "$m/box" >"$work/watch" 2>&1 &
check "a watch runs" wait_until 20 bash -c "echo x >'$work/invited/f'; grep -q box/f '$work/watch'"

check "node 1 has everything" wait_until 30 have_everything
node_kill 1
echo 102 >"$m/.ctrl/leave"
check "group 102 leaves" wait_until 60 has_no_copy
node_kill 2
node_kill 3
"$rgkvd" --data "$work/node1" --lost "${node_addr[2]},${node_addr[3]}" --yes >"$work/lost" || fail "--lost"
node_again 1

check "the recovery ends without a report of that group" wait_until 40 has_recovered
check "no node's list of keys was older than the node" test "$(largest_keys_age)" -le $SECONDS
check "status says which command to repeat" wait_until 20 status_says "echo 102 > $m/.ctrl/leave"
check_fails "and blames no firewall" status_says "cannot reach each other"
check "it warns of credentials" status_says "removed lately may be valid again"
echo 102 >"$m/.ctrl/leave"
check "all shards are served after that command" settled a
check "the watch names the recovery as a cause" wait_until 30 grep -q recovered "$work/watch"
for i in $(seq 20); do echo "$i" >"$m/file$i"; done
check_same "and take files" "$(cat "$m"/file* | wc -l)" 20
done_testing
