#!/bin/bash
# File handles and open files through an upgrade from release 0.15.0 (V18). An old cluster keeps its handles in the new
# format. In a new cluster, an old mount keeps its own handles and open files when it is upgraded in place.
#
# `make check-upgrades` builds the old release and runs this. RGKVFS_OLD names another directory with that build.
. "${top_srcdir:-.}/tests/lib/lib.sh" || exit 1
old=$(realpath -m "${RGKVFS_OLD:-$builddir/releases/0.15.0}")
[ -x "$old/rgkvd" ] || skip "release 0.15.0 is not built in $old"
limit 200
old_format=35
. "$top_srcdir/tests/lib/upgrade-nodes-lib.sh" || exit 1
. "$top_srcdir/tests/lib/handles-lib.sh" || exit 1
declare -A options=([shared]=hard [db]=volume=db)

# Mounts the shared directory and the volume with the old release, and takes their handles.
start_old_mounts() {
    local name
    for name in "${!options[@]}"; do
        rgkvfs=${mount_program[old]} mount_start "$name" "${options[$name]}" || exit 1
        make_tree "$work/$name/tree"
        must handles take "$work/$name/tree" "$work/$name.saved"
    done
}

# upgrade_mounts CLUSTER: upgrades each mount twice under an open file, so that both releases save a state.
upgrade_mounts() {
    local name round what
    for name in "${!options[@]}"; do
        for round in 1 2; do
            what="$1 cluster, $name, upgrade $round"
            must "$rgkvfs" upgrade "$work/$name"
            must ls -lR "$work/$name/tree" >/dev/null # The kernel gets the generation of each file again.
            check "$what: the handles are the same" has_handles "$work/$name/tree" "$work/$name.saved"
            check "$what: the open file works" dd if=/dev/zero count=1 conv=fsync status=none >&3
        done 3>>"$work/$name/tree/kept"
    done
}

remount_with_new_release() {
    local name
    for name in "${!options[@]}"; do
        must "$rgkvfs" umount "$work/$name"
        mount_start "$name" "${options[$name]}" || exit 1
    done
}

# ---- an old cluster ----

rgkvd=${node_program[old]} one_group
start_old_mounts
node_kill 1 TERM
node_start 1
check "the node gets the new format" wait_until 20 has_new_format 1
upgrade_mounts old
remount_with_new_release
for name in "${!options[@]}"; do
    check "$name: a new mount of the old cluster has the old handles" has_handles "$work/$name/tree" "$work/$name.saved"
    check "$name: that mount can go back to the old release" "${mount_program[old]}" upgrade "$work/$name"
    check "$name: it keeps the handles" has_handles "$work/$name/tree" "$work/$name.saved"
    must "$rgkvfs" umount "$work/$name" && unset "mounted[$name]"
done
mount_stop a
node_kill 1
rm -r "$work/node1"

# ---- a new cluster ----

one_group
start_old_mounts
upgrade_mounts new
remount_with_new_release
for name in "${!options[@]}"; do
    check "$name: a new mount refuses the handles of an old one" handles stale "$work/$name/tree" "$work/$name.saved"
    must handles take "$work/$name/tree" "$work/$name.saved"
    check_fails "$name: the old release refuses to take this mount over" "${mount_program[old]}" upgrade "$work/$name"
    check "$name: the mount keeps its handles" has_handles "$work/$name/tree" "$work/$name.saved"
done
done_testing
