#!/bin/bash
# A cluster of release 0.15.0 loses its quorum. As the release notes advise, the survivor gets the new release and runs
# `rgkvfs recover` before the switch. The old copies cannot be compared in that format, so they are kept.
#
# `make check-upgrades` builds the old release and runs this. RGKVFS_OLD names another directory with that build.
. "${top_srcdir:-.}/tests/lib/recover-lib.sh" || exit 1
old=$(realpath -m "${RGKVFS_OLD:-$builddir/releases/0.15.0}")
[ -x "$old/rgkvd" ] || skip "release 0.15.0 is not built in $old"
limit 300

rgkvd=$old/rgkvd nodes_start 3 3 2
rgkvfs=$old/rgkvfs mount_start b timeout=60 && mount_start a timeout=60 && join_all 101 || exit 1
append 1 20
node_kill 3
check "a new mount shows the old cluster's advice" wait_until 40 status_prints "HOST:PORT"
wait_until 20 is_sealed 1 20 && node_kill 2 || die "node 1 lags"
lost=${node_addr[2]},${node_addr[3]}
check "an old node takes no orders" recover_exits 1 --lost "$lost" --yes
check "the message names the release" reported "release 0.16.0"

node_kill 1 TERM
node_again 1
check "the upgraded survivor continues" recover_exits 0 --lost "$lost" --yes
check "the report warns of the old release" reported "Install release 0.16.0 on them"
check "it has all lines" wait_until 30 has_lines 20
check "an old mount reads them" cmp "$m/log" "$work/b/log"
copy=$(copies_of 3)
node_again 2
rgkvd=$old/rgkvd node_again 3
check "the new node becomes a member again" wait_until 90 has_voters 2
check "an old mount says that a copy is kept" wait_until 30 grep "discard ${node_addr[2]}" "$work/b/.ctrl/status"
check "the old node must be upgraded first" wait_until 30 status_prints "On ${node_addr[3]}: Install release 0.16.0"
check_same "it gets no successor, and keeps its copy" "$(copies_of 3)" "$copy"
node_kill 3 TERM
node_again 3
check "then it becomes a member, too" wait_until 90 is_healthy 3
has_switched() { [ "$(od -An -tu1 -j29 -N1 "$work/node2/manifest")" -ge 37 ]; }
check "the cluster switches" wait_until 30 has_switched
for i in 2 3; do check "node $i still keeps its copy" has_copies $i 2; done
check "it can be discarded" recover_exits 0 --discard "${node_addr[2]}" --yes
check "then it is gone" has_copies 2 1
check "the cluster is healthy" wait_until 30 is_healthy 3
done_testing
