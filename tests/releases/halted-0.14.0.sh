#!/bin/bash
# Release 0.14.0 reads small files in order to delete them. So two of three members halt when two photos are removed
# that are each damaged on one of them. The group comes back with the upgrade of the first halted member, which then
# has the same rows as the old, whole member (P11, P124).
#
# `make check-upgrades` builds the old release and runs this. RGKVFS_OLD names another directory with that build.
. "${top_srcdir:-.}/tests/lib/cluster-lib.sh" || exit 1
. "$top_srcdir/tests/lib/free-space-lib.sh"
. "$top_srcdir/tests/lib/extents-lib.sh"
old=$(realpath -m "${RGKVFS_OLD:-$builddir/releases/0.14.0}")
[ -x "$old/rgkvd" ] || skip "release 0.14.0 is not built in $old"
limit 400
m=$work/a

upgrade() { node_kill "$1" TERM && node_again "$1"; }
is_down() { "$rgkvfs" check "$m" | grep -q '^down'; }

for i in 1 2 3; do mount --mkdir -t tmpfs -o size=500m tmpfs "$work/node$i" && mounted[node$i]=1; done
node_options=("${extent_options[@]}")
rgkvd=$old/rgkvd with_dictated_space nodes_start 3 3 2
mount_start a timeout=60 || exit 1
echo "101 ${controllers//,/ }" >"$m/.ctrl/join" && settled a || die "the group does not join"
echo "heal 30m" >"$m/.ctrl/machines" || die "$(cat "$m/.ctrl/error")"
mount_start v volume=v,timeout=60 || exit 1
for name in kept photo1 photo2; do store $name 3M && copies_agree || die "$name is not stored"; done
for i in 1 2; do eventually in_extents "$twin/photo$i" $i || die "photo$i gets no extents"; done
mount_stop v
for i in 1 2; do extents ruin "$twin/photo$i" "$work/node$i"/replicas/101-* || die "photo$i is not damaged"; done

rm "$m"/v/photo? "$twin"/photo?
hurry_garbage 1 2 3
for i in 1 2; do check "the old node $i halts" wait_until 120 said $i "halts until it is repaired"; done
check "the group is down" wait_until 60 is_down
restore_free "$work"/node[123]

upgrade 1
check "one upgraded member brings the files back" volume_is_whole
upgrade 2
check "all members are up" wait_until 60 members_are_up 3
"$rgkvfs" verify "$m" # The controller forgets both damages after this run, which may still list them.
check "the cluster becomes sound" wait_until 120 "$rgkvfs" check "$m"
check "old and new members agree" copies_agree
check_fails "no new node has halted" grep halts "$work"/node[12].log
check "the group takes writes" store new 100K "$m/v"
check "all files are whole" volume_is_whole
done_testing
