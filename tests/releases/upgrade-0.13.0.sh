#!/bin/bash
# A cluster of release 0.13.0 is upgraded node by node, and one node is rolled back on the way. The old driver has made
# the claim db, which an old mount keeps busy, and a snapshot of it. The busy volume `new` has a new mount. Of the
# shared mounts, `a` stays old and `b` is new.
#
# `make check-upgrades` builds the old release and runs this. RGKVFS_OLD names another directory with that build.
. "${top_srcdir:-.}/tests/lib/own-net.sh"
. "${top_srcdir:-.}/tests/lib/cluster-lib.sh" || exit 1
. "$top_srcdir/tests/lib/volume-lib.sh" || exit 1
. "$top_srcdir/tests/lib/claim-lib.sh" || exit 1
old=$(realpath -m "${RGKVFS_OLD:-$builddir/releases/0.13.0}")
[ -x "$old/rgkvfs-csi" ] || skip "release 0.13.0 is not built in $old"
limit 300
old_format=26
. "$top_srcdir/tests/lib/upgrade-nodes-lib.sh" || exit 1
busy=(db new)

# own old|new VOLUME: mounts it at $work/VOLUME.
own() { rgkvfs=${mount_program[$1]} volume_on "$1" "$2" "$2"; }
rounds() { wc -l <"$work/a/$1/log"; }
has_rounds() { [ "$(rounds "$1")" -ge "$2" ]; }

# check_service NAME
check_service() {
    local name
    for name in "${busy[@]}"; do
        check "$1: the volume $name goes on" wait_until 60 has_rounds "$name" $(($(rounds "$name") + 5))
    done
    check "$1: both shared mounts write" bash -ec "echo a >>'$work/a/$1'; echo b >>'$work/b/$1'"
    check_same "$1: to one file" "$(xargs <"$work/a/$1")" "a b"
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
for name in "${busy[@]}"; do
    python3 "$top_srcdir/tests/releases/busy_volume.py" "$work/$name" "$work/twin-$name" "$work/stop" &
    load_pid[$name]=$!
    mount_pids+=($!)
    wait_until 60 has_rounds "$name" 1 || die "the program on $name does not begin"
done

replace_node 1 new one-new
replace_node 1 old rolled-back
replace_node 1 new one-new-again
replace_node 2 new two-new
check "old and new replicas agree" "$rgkvfs" verify "$work/b"
for i in 1 2; do check_fails "node $i can still be rolled back" has_new_format "$i"; done
replace_node 3 new all-new
for i in 1 2 3; do check "node $i has the new format" wait_until 20 has_new_format "$i"; done
check_service new-format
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

: >"$work/stop"
for name in "${busy[@]}"; do check "no call on $name has failed" wait "${load_pid[$name]}"; done
echo 102 >"$work/b/.ctrl/leave"
check "shards with old rows move" settled b
for name in "${busy[@]}"; do
    check "$name is released" "$rgkvfs" umount "$work/$name"
    check "$name has all changes" diff -r "$work/twin-$name" "$work/b/$name"
done
check "the claim is rolled back to the old snapshot" "$rgkvfs" volume rollback db@old "$work/b"
own old db
check "an old mount then owns the snapshot's files" diff -r "$work/twin-snapshot" "$work/db"
check "the replicas agree" "$rgkvfs" verify "$work/b"
done_testing
