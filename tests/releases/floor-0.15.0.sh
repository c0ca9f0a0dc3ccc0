#!/bin/bash
# The programs of 0.15.0, which is below the floor, and today's programs refuse each other with one sentence.
#
# `make check-upgrades` builds the old release and runs this. RGKVFS_OLD names another directory with that build.
. "${top_srcdir:-.}/tests/lib/cluster-lib.sh" || exit 1
. "$top_srcdir/tests/lib/format-lib.sh"
old=$(realpath -m "${RGKVFS_OLD:-$builddir/releases/0.15.0}")
[ -x "$old/rgkvd" ] || skip "release 0.15.0 is not built in $old"
limit 300
too_old="this program is too old for the cluster"

# mount_fails PROGRAM TEXT: the mount fails, and says TEXT.
mount_fails() {
    mkdir -p "$work/refused"
    ! "$1" "$controllers" "$work/refused" -o timeout=5 2>"$work/refusal" && grep -F "$2" "$work/refusal"
}
upgrade_node() {
    node_kill "$1" TERM
    agree_to_upgrade "$work/node$1"
    node_again "$1"
}
append() { echo "$1" >>"$work/$2/log"; }

check_old_cluster() {
    rgkvd=$old/rgkvd nodes_start 3 3 4
    rgkvfs=$old/rgkvfs mount_start a timeout=5 && join_all 101 || exit 1
    must append one a
    check "a new mount says what to do" mount_fails "$rgkvfs" "runs a release before 0.16.0"

    upgrade_node 1 # This is a mistake, because the other nodes still run.
    check "the new node names an old one" wait_until 20 said 1 "${node_addr[2]} runs a release before 0.16.0"
    check "and refuses its connection" wait_until 20 said 1 "its release is too old for this node"
    check "the old nodes continue" wait_until 30 test -e "$work/a/log"
    must append two a
}

check_upgraded_cluster() {
    upgrade_node 2
    upgrade_node 3
    mount_start b timeout=30 || exit 1
    check_same "the upgraded cluster has both lines" "$(<"$work/b/log")" $'one\ntwo'
    check_fails "the old mount cannot write" append three a
    check "and says what to do" grep -F "$too_old" "$work/a/.ctrl/error"
    check "so does an old program that tries to mount" mount_fails "$old/rgkvfs" "$too_old"
    check_same "the refused line is not stored" "$(<"$work/b/log")" $'one\ntwo'
    mount_stop a
    mount_stop b

    for i in 1 2 3; do node_kill $i TERM; done
    timeout 20 "$old/rgkvd" --listen "${node_addr[3]}" --data "$work/node3" --controllers "$controllers" \
        2>"$work/refusal"
    check "the old release refuses the upgraded data" grep -F "is of a newer release" "$work/refusal"
    rm -rf "$work"/node?
}

check_old_cluster
check_upgraded_cluster

echo "The same without a secret:"
node_transport=(--insecure)
export RGKVFS_KEY=$work/none
check_old_cluster
check_upgraded_cluster
done_testing
