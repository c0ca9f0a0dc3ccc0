#!/bin/bash
# A block goes bad on all members before they replay an entry, so all members halt. `rgkvd --salvage` gives up only
# that block (P135): first with three nodes, and then with a node without peers.
. "${top_srcdir:-.}/tests/lib/cluster-lib.sh" || exit 1
. "$top_srcdir/tests/lib/extents-lib.sh"
limit 400
m=$work/a
node_options=("${extent_options[@]}")

# ruin_before_replay NODES: the leader has checked the block before it logged the hole, but the replay reads it again.
ruin_before_replay() {
    local i kib name
    nodes_start "$1" "$1" 2
    mount_start a timeout=60 && join_all 101 && mount_start v volume=v,timeout=60 && mkdir "$m/shared" || exit 1
    for name in written unread; do must store $name 4M "$m/shared"; done
    for i in $(seq "$1"); do
        for name in written unread; do eventually in_extents "$twin/$name" "$i" || die "$name gets no extents"; done
    done
    mount_stop v
    mount_stop a
    node_options=(--snapshot-bytes -1) # No flush, so the next start applies the holes again.
    for i in $(seq "$1"); do node_kill "$i" TERM; done
    for i in $(seq "$1"); do node_again "$i"; done
    mount_start a timeout=60 || exit 1
    for kib in $(seq 1 256 4096); do # The chunks among which `extents lose` chooses.
        for name in {"$twin","$m/shared"}/written; do must fallocate -p -o "${kib}K" -l 100 "$name"; done
    done
    mount_stop a
    for i in $(seq "$1"); do node_kill "$i"; done
    offset=$(extents lose "$twin/written" "$work"/node?/replicas/101-*) || die "no damage"
    unread_offset=$(extents lose "$twin/unread" "$work"/node?/replicas/101-*) || die "no damage"
    node_options=("${extent_options[@]}")
    for i in $(seq "$1"); do node_again "$i"; done
    for i in $(seq "$1"); do wait_until 40 said "$i" "a change needs a bad block" || die "node $i runs"; done
}

changed_chunks() { cmp -l "$twin/written" "$m/shared/written" | awk '{ print int(($1 - 1) / 65536) }' | uniq; }

salvage() { # OPTION…
    check "--salvage is accepted" "$rgkvd" --data "$work/node1" "$@" --salvage --yes
    node_again 1
    wait_until 40 said 1 "a lost block was given up" || die "the block is not given up"
    mount_start a timeout=60 || exit 1
    check "grep finds the file" grep -l RGKV-LOST-BLOCK "$m/shared/written"
    check_same "only one chunk differs" "$(changed_chunks)" $((offset / 65536))
    check_errno EIO "another lost block still gives an error" md5sum "$m/shared/unread"
    check_errno EIO "and refuses a write" dd if=/dev/zero of="$m/shared/unread" bs=1 count=1 seek="$unread_offset" \
        conv=notrunc,fsync
    check "the file can be restored" cp "$twin/written" "$m/shared/written"
    mount_stop a
    node_kill 1
}

ruin_before_replay 3
mount_start a timeout=60 || exit 1
check "the state names the cause" wait_until 40 status_prints "if a change needs a bad block"
mount_stop a
for i in 1 2 3; do node_kill $i; done
salvage --lost "${node_addr[2]},${node_addr[3]}"

rm -r "$work"/node[123]
ruin_before_replay 1
check "a node without peers exits" wait_until 20 node_gone 1
check "it names the cause" said 1 "a change needs a bad block, and no other copy has that block"
check "and names the remedy" said 1 "run: rgkvfs recover --data"
salvage
done_testing
