#!/bin/bash
# File handles survive `rgkvfs recover` of the controller and the group: old and new mounts keep the generation (V18).
. "${top_srcdir:-.}/tests/lib/recover-lib.sh" || exit 1
. "$top_srcdir/tests/lib/handles-lib.sh" || exit 1
limit 200

nodes_start 3 3 2
mount_start a timeout=60,nfs && join_all 101 || exit 1
make_tree "$m/tree"
must handles take "$m/tree" "$work/saved"
must handles change "$m/tree"
append 1 1
wait_until 20 is_sealed 1 1 || die "node 1 lags"
node_kill 2
node_kill 3
check "the cluster is recovered" recover_exits 0 --lost "${node_addr[2]},${node_addr[3]}" --yes
check "the old mount opens the handles" handles check "$m/tree" "$work/saved"
mount_start b timeout=60,nfs || exit 1
check "a new mount opens the handles" handles check "$work/b/tree" "$work/saved"
done_testing
