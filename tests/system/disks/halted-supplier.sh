#!/bin/bash
# A block is intact only on a member that cannot start, because its log is damaged. That member supplies the
# block (P131).
. "${top_srcdir:-.}/tests/lib/recover-lib.sh" || exit 1
. "$top_srcdir/tests/lib/extents-lib.sh"
limit 200

node_options=("${extent_options[@]}")
nodes_start 3 3 2
mount_start a timeout=60 && join_all 101 && mount_start v volume=v,timeout=60 || exit 1
must store photo 4M
for i in 1 2 3; do eventually in_extents "$twin/photo" $i || die "the photo gets no extents"; done
mount_stop v
node_kill 3 TERM
must rm "$(copies_of 3)/wal/seal"
must extents lose "$twin/photo" "$(copies_of 1)" "$(copies_of 2)"
sums() { find "$(copies_of 3)" -type f -exec md5sum {} + | sort; }
before=$(sums)
node_again 3
check "the member halts" wait_until 30 said 3 "halts until it is repaired"
check "the photo is intact" volume_is_whole
check "a member has repaired the block" wait_until 30 grep "has mended 1" "$work"/node[12].log
check_same "the halted copy is unchanged" "$(sums)" "$before"
done_testing
