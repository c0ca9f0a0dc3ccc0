#!/bin/bash
# A cluster of release 0.13.0 is upgraded node by node, and one node is downgraded on the way. The old CSI driver has
# made the claim db, which an old mount keeps busy, and a snapshot of it. The busy volume `new` has a new mount. Of the
# shared mounts, `a` stays old and `b` is new. At the end the cluster grows and shrinks under old mounts.
#
# `make check-upgrades` builds the old release and runs this. RGKVFS_OLD names another directory with that build.
. "${top_srcdir:-.}/tests/lib/own-net.sh"
. "${top_srcdir:-.}/tests/lib/cluster-lib.sh" || exit 1
. "$top_srcdir/tests/lib/volume-lib.sh" || exit 1
. "$top_srcdir/tests/lib/claim-lib.sh" || exit 1
old=$(realpath -m "${RGKVFS_OLD:-$builddir/releases/0.13.0}")
[ -x "$old/rgkvfs-csi" ] || skip "release 0.13.0 is not built in $old"
limit 500
old_format=26
. "$top_srcdir/tests/lib/upgrade-nodes-lib.sh" || exit 1
. "$top_srcdir/tests/lib/busy-volumes-lib.sh" || exit 1
. "$top_srcdir/tests/lib/extents-lib.sh"
busy=(db new)

# Extents begin with the new format (P113). A verification makes all members save their rows.
check_service() {
    local i
    check_work "$1"
    case $1 in
    one-new | two-new)
        check "$1: a large file is written" store "$1" 4M "$work/b/large"
        check "$1: the replicas agree on it" "$rgkvfs" verify "$work/b"
        for i in 1 2 3; do check "$1: node $i has no extents" has_no_extents $i; done
        ;;
    new-format)
        check "$1: an old mount writes a large file" store "$1" 4M "$work/a/large"
        check "$1: the replicas agree on it" "$rgkvfs" verify "$work/b"
        for i in 1 2 3; do check "$1: node $i gets extents" wait_until 60 has_extents $i; done
        ;;
    esac
}

order() { echo "$*" >"$work/b/.ctrl/machines" || die "$*: $(cat "$work/b/.ctrl/error")"; }
lists() { grep -q -- "$1" "$work/b/.ctrl/machines"; }
has_one_group() { [ "$(cat "$work"/b/.ctrl/groups/[0-9]*/members | grep -c role=voter)" = 3 ]; }

# A fourth node gets a group. Then node 1 drains, and the groups merge, so members and shards change their places.
grow_and_shrink() {
    busy=(grown)
    rm "$work/stop"
    mkdir "$work/twin-grown"
    join_all 102
    own old grown
    busy_begin grown
    node_addr[4]=127.0.0.1:$(free_ports 1)
    node_again 4
    order copies 3
    check "the fourth node is a spare" wait_until 60 lists "role=spare state=up"
    order grow on
    check "it gets a group" wait_until 90 lists "^machine ${node_addr[4]} .* role=voter"
    check "the balance settles" wait_until 90 lists "^balance settled"
    check_service four-nodes
    order remove "${node_addr[1]}"
    check "node 1 is removed" wait_until 90 lists role=removed
    check "three nodes have one group" wait_until 180 has_one_group
    node_kill 1
    check_service three-nodes
    : >"$work/stop"
    check "no call of the old owner has failed" wait "${busy_pid[grown]}"
    check "it releases the volume" "$rgkvfs" umount "$work/grown"
    for name in grown new; do check "the old mount reads $name" diff -r "$work/twin-$name" "$work/a/$name"; done
}

ip link set lo up || skip "no loopback"
rgkvd=${node_program[old]} nodes_start 3 3 8
rgkvfs=${mount_program[old]} mount_start a timeout=60 && mount_start b timeout=60 || exit 1
join_all 101 && join_all 102 || exit 1
driver_start "$old/rgkvfs-csi"
csi_expect OK "$csi" CreateVolume "$claim_request"
own old db
own new new
mkdir "$work"/twin-{db,new,snapshot}
seq 50000 | tee "$work/twin-snapshot/table" >"$work/db/table"
sync "$work/db"
csi_expect OK "$csi" CreateSnapshot "source_volume_id: 'db' name: 'old'"
rm "$work/db/table"
for name in "${busy[@]}"; do busy_begin "$name"; done
mkdir "$work/a/large"
check "the old nodes get a large file" store all-old 3M "$work/a/large"

upgrade_nodes
for mount in a b; do check "the mount $mount calls the cluster sound" wait_until 60 "$rgkvfs" check "$work/$mount"; done

csi_expect OK "$csi" CreateVolume "$(copy_request by-old old)"
check "the old driver is replaced" driver_stop
driver_start "$csi_program"
csi_expect OK "$csi" CreateVolume "$claim_request"
csi_expect OK "$csi" CreateVolume "$(copy_request by-new old)"
for name in by-old by-new; do check "$name has the snapshot's files" diff -r "$work/twin-snapshot" "$work/b/$name"; done
check "the claim's mount is upgraded in place" wait_until 30 "$rgkvfs" upgrade "$work/db"
check_same "it runs the new release" "$(cat "$work/db/.ctrl/version")" "$(cat "$work/b/.ctrl/version")"
check_service all-upgraded

busy_end
check "the claim is rolled back to the old snapshot" "$rgkvfs" volume rollback db@old "$work/b"
own old db
check "an old mount then owns the snapshot's files" diff -r "$work/twin-snapshot" "$work/db"
grow_and_shrink
for mount in a b; do check "the mount $mount reads all large files" diff -r "$twin" "$work/$mount/large"; done
check "the replicas agree" "$rgkvfs" verify "$work/b"
done_testing
