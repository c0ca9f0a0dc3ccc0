#!/bin/bash
# A cluster that release 0.15.0 has founded keeps its file handles when it is raised to the floor, although new clusters
# compute them differently (V18). An NFS client keeps such handles while its server is upgraded.
#
# `make check-upgrades` builds the old release and runs this. RGKVFS_OLD names another directory with that build.
. "${top_srcdir:-.}/tests/lib/lib.sh" || exit 1
old=$(realpath -m "${RGKVFS_OLD:-$builddir/releases/0.15.0}")
[ -x "$old/rgkvd" ] || skip "release 0.15.0 is not built in $old"
limit 200
. "$top_srcdir/tests/lib/upgrade-nodes-lib.sh" || exit 1
. "$top_srcdir/tests/lib/handles-lib.sh" || exit 1
declare -A options=([shared]=hard [db]=volume=db)

rgkvd=${node_program[old]} rgkvfs=${mount_program[old]} one_group
mount_stop a
for name in "${!options[@]}"; do
    rgkvfs=${mount_program[old]} mount_start "$name" "${options[$name]}" || exit 1
    make_tree "$work/$name/tree"
    must handles take "$work/$name/tree" "$work/$name.saved"
    must "${mount_program[old]}" umount "$work/$name"
done

node_kill 1 TERM
agree_to_upgrade "$work/node1"
node_start 1
check "the node gets the new format" wait_until 20 has_new_format 1
for name in "${!options[@]}"; do
    mount_start "$name" "nfs,${options[$name]}" || exit 1
    check "$name: a new mount has the old handles" has_handles "$work/$name/tree" "$work/$name.saved"
    must "$rgkvfs" upgrade "$work/$name"
    check "$name: it keeps them through an upgrade in place" has_handles "$work/$name/tree" "$work/$name.saved"
done
done_testing
