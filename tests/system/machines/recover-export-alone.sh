#!/bin/bash
# The store of an exported copy never contacts the cluster (P146). The copy here is a sole voter with a learner, so it
# has its quorum. Its store has the identity of node 1, and says that all other nodes are lost.
. "${top_srcdir:-.}/tests/lib/recover-lib.sh" || exit 1
. "$top_srcdir/tests/lib/fault-lib.sh" || exit 1
limit 200

nodes_start 3 3 2
mount_start a timeout=60 && join_group 101 1 || exit 1
echo stored >"$m/file" || die "no file"
node_kill 2
faulty_start 2 RGKV_FAULT_PATH=replicas/101- RGKV_FAULT_DELAY_MS=200000 RGKV_FAULT_TIMES=0 # It never catches up.
echo "add ${node_addr[2]}" >"$m/.ctrl/groups/101/members" || die "the member is refused"
has_learner() { grep -q "addr=${node_addr[2]} .*role=learner" "$m/.ctrl/groups/101/members"; }
wait_until 60 has_learner || die "node 2 becomes no learner"
node_kill 1 TERM
check "the copy is exported" "$rgkvfs" recover --data "$work/node1" --export "$work/stores" --all
node_kill 2
node_again 1
node_again 2
check "the learner gets its vote" wait_until 60 has_voters 2

store=$(echo "$work"/stores/101-*)
must mkdir "$work/old"
check "the store is mounted" env -u RGKVFS_KEY "$rgkvfs" none "$work/old" -o "ro,data=$store"
mounted[old]=1
check "it has the file" wait_until 30 grep -qx stored "$work/old/file"
check "its copy has dropped the learner" grep -q "group 101: .* it continues with the data" "$store/log"
check "the cluster works beside it" cp "$m/file" "$m/later"
check "no node has heard from it" no_match -E "same identity|gave this node up" "$work"/node?.log "$store/log"
mount_stop old
done_testing
