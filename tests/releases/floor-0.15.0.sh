#!/bin/bash
# The programs of 0.15.0, which is below the floor, and today's programs refuse each other with one sentence. They
# still tell each other which machines a recovery has given up.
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

# start_as PROGRAM NODE…
start_as() {
    local i
    for i in "${@:2}"; do
        [ "$1" = "$old/rgkvd" ] || agree_to_upgrade "$work/node$i"
        rgkvd=$1 node_again "$i"
    done
}
old_copy_has_both_lines() {
    "$rgkvfs" recover --export "$work/export" --data "$work/node2" && mkdir -p "$work/copy" &&
        "$rgkvfs" none "$work/copy" -o "ro,data=$(echo "$work"/export/101-*)" || return 1
    local lines
    lines=$(<"$work/copy/log")
    fusermount3 -u "$work/copy" && [ "$lines" = $'one\nlate' ]
}

# check_recovery SURVIVOR LOST: the old release recovers the cluster on node 1, which then runs the program SURVIVOR.
# The other two return with the program LOST. They have a majority, but must not form a second cluster.
check_recovery() {
    local i
    rgkvd=$old/rgkvd nodes_start 3 3 4
    rgkvfs=$old/rgkvfs mount_start a timeout=30 && join_all 101 || exit 1
    must append one a
    must wait_until 30 "$old/rgkvfs" verify "$work/a"
    node_kill 1 TERM
    must append late a
    mount_stop a
    for i in 2 3; do node_kill $i; done
    must "$old/rgkvd" --data "$work/node1" --lost "${node_addr[2]},${node_addr[3]}" --yes
    start_as "$old/rgkvd" 1
    rgkvfs=$old/rgkvfs mount_start a timeout=60 || exit 1
    must append recovered a
    mount_stop a
    node_kill 1 TERM

    start_as "$1" 1
    start_as "$2" 2 3
    for i in 2 3; do check "node $i learns that it was given up" wait_until 30 said $i "gave this node up as lost"; done

    for i in 1 2 3; do node_kill $i TERM; done
    start_as "$rgkvd" 1 2 3
    mount_start b timeout=60 || exit 1
    check_same "after their upgrade, the cluster has the survivor's lines" "$(<"$work/b/log")" $'one\nrecovered'
    check "and an old copy has the others" old_copy_has_both_lines
    mount_stop b
    for i in 1 2 3; do node_kill $i TERM; done
    rm -rf "$work"/node? "$work/export"
}

check_old_cluster
check_upgraded_cluster

echo "The lost machines of a recovery return with the old release:"
check_recovery "$rgkvd" "$old/rgkvd"
echo "Only the lost machines are upgraded:"
check_recovery "$old/rgkvd" "$rgkvd"

echo "The same without a secret:"
node_transport=(--insecure)
export RGKVFS_KEY=$work/none
check_old_cluster
check_upgraded_cluster
done_testing
