#!/bin/bash
# A block goes bad on all members before they replay an entry, so all members halt. `rgkvd --salvage` gives up only
# that block, and each read of it then fails (P135): first with three nodes, and then with a node without peers.
. "${top_srcdir:-.}/tests/lib/cluster-lib.sh" || exit 1
. "$top_srcdir/tests/lib/extents-lib.sh"
. "$top_srcdir/tests/lib/run-examples-lib.sh" || exit 1
limit 400
m=$work/a
node_options=("${extent_options[@]}")

# ruin_before_replay NODES: the leader has checked the block before it logged the hole, but the replay reads it again.
ruin_before_replay() {
    local i kib name
    nodes_start "$1" "$1" 2
    mount_start a timeout=60 && join_all 101 && mount_start v volume=v,timeout=60 && mkdir "$m/shared" || exit 1
    for name in written unread head; do must store $name 4M "$m/shared"; done
    for i in $(seq "$1"); do
        for name in written unread head; do
            eventually in_extents "$twin/$name" "$i" || die "$name gets no extents"
        done
    done
    mount_stop v
    mount_stop a
    node_options=(--snapshot-bytes -1) # No flush, so the next start applies the holes again.
    for i in $(seq "$1"); do node_kill "$i" TERM; done
    for i in $(seq "$1"); do node_again "$i"; done
    mount_start a timeout=60 || exit 1
    for kib in $(seq 1 256 4096); do # The chunks among which `extents lose` chooses.
        for name in {"$twin","$m/shared"}/{written,head}; do must fallocate -p -o "${kib}K" -l 100 "$name"; done
    done
    mount_stop a
    for i in $(seq "$1"); do node_kill "$i"; done
    head_offset=$(extents lose-first "$twin/head" "$work"/node?/replicas/101-*) || die "no damage" # An open reads it.
    offset=$(extents lose "$twin/written" "$work"/node?/replicas/101-*) || die "no damage"
    [ "$1" = 1 ] || unread_offset=$(extents lose "$twin/unread" "$work"/node?/replicas/101-*) || die "no damage"
    node_options=("${extent_options[@]}")
    for i in $(seq "$1"); do node_again "$i"; done
    for i in $(seq "$1"); do wait_until 40 said "$i" "a change needs a bad block" || die "node $i runs"; done
}

# differing_chunks FILE ORIGINAL: rescues the file piece by piece, and prints the chunks in which the result is wrong.
differing_chunks() {
    dd if="$1" of="$work/rescued" bs=16K conv=noerror,sync status=none 2>/dev/null
    cmp -l "$2" "$work/rescued" 2>&1 | awk '{ print int(($1 - 1) / 65536) }' | uniq
}

# check_lost PLACE DIRECTORY [FILE]: checks that only the lost block is unreadable, in FILE and in `head`.
check_lost() {
    local file=$2/${3:-written}
    check_errno EIO "$1: a lost block cannot be read" md5sum "$file"
    check_same "$1: the other blocks can" "$(differing_chunks "$file" "$twin/written")" $((offset / 65536))
    check_errno EIO "$1: nor can a lost first block" md5sum "$2/head"
    check_same "$1: the other blocks can" "$(differing_chunks "$2/head" "$twin/head")" $((head_offset / 65536))
}

# overwrite FILE ORIGINAL OFFSET: restores the chunk at that offset in small writes.
overwrite() {
    local kib=$(($3 / 65536 * 64))
    dd if="$2" of="$1" bs=1K skip=$kib seek=$kib count=64 oflag=sync conv=notrunc status=none
}

shard_of() { getfattr --absolute-names --only-values -n user.rgkv.shard "$1"; }
rename() { python3 -c 'import os, sys; os.rename(*sys.argv[1:])' "$@"; }

# Checks lost blocks in a clone, a snapshot, a rename, a moved shard and a transaction. The shards can move only because
# the cluster has given up all its bad blocks.
check_lost_everywhere() {
    local other value
    must cp "$m/shared/written" "$m/shared/clone"
    check_lost "a clone" "$m/shared" clone
    must mkdir "$m/.ctrl/snapshots/s"
    check_lost "a snapshot" "$m/.snapshots/s/shared"
    for other in "$m"/other{1..20}; do
        must mkdir "$other"
        [ "$(shard_of "$other")" = "$(shard_of "$m/shared")" ] || break
    done
    check_errno EIO "a rename to another shard fails" rename "$m/shared/written" "$other/written"
    yes RGKV-LOST-BLOCK | head -c 1M | tee "$twin/text" >"$m/shared/text"

    join_group 102 1 && echo 101 >"$m/.ctrl/leave" && settled a || die "the shards do not move"
    mount_stop a
    mount_start a timeout=60 && mount_start owner volume=shared,timeout=60 || exit 1
    check_lost "a volume, after a move" "$work/owner"
    check "a file with the text of older releases can be read" cmp "$twin/text" "$work/owner/text"
    check "a volume's block can be overwritten" overwrite "$work/owner/clone" "$twin/written" "$offset"
    mount_stop owner
    check "which repairs it" cmp "$twin/written" "$m/shared/clone"

    check "a file can be cut inside a lost block" truncate -s $((head_offset + 1)) "$m/shared/head"
    check_errno EIO "its rest stays lost" md5sum "$m/shared/head"
    value=$(head -c $((head_offset + 1)) /dev/zero | tr '\0' x)
    printf 'if shared/head = %s\nput shared/result = 1\ncommit\n' "$value" >"$work/txn"
    check_errno EIO "a transaction cannot compare it" dd if="$work/txn" of="$m/.ctrl/txn" bs=1M status=none
    check "it can be emptied" truncate -s 0 "$m/shared/head"
    check "and is readable then" cmp /dev/null "$m/shared/head"
}

salvage() { # OPTION…
    check "--salvage is accepted" "$rgkvd" --data "$work/node1" "$@" --salvage --yes
    node_again 1
    wait_until 40 said 1 "a lost block was given up" || die "the block is not given up"
    mount_start a timeout=60 || exit 1
    check_lost "a shared directory" "$m/shared"
    check "the mount explains the error" grep -q "read /shared/written EIO stored data is damaged" "$m/.ctrl/error"
}

ruin_before_replay 3
mount_start a timeout=60 || exit 1
check "the state names the cause" wait_until 40 status_prints "if a change needs a bad block"
mount_stop a
for i in 1 2 3; do node_kill $i; done
salvage --lost "${node_addr[2]},${node_addr[3]}"
must cp "$twin/head" "$m/shared/intact"
check_same "the manual's command finds the files with lost blocks" \
    "$(LC_ALL=C run_example damage/block-given-up "s,/mnt/kv,$m," 2>&1 | sort)" \
    "$(printf 'cat: %s: Input/output error\n' "$m"/shared/{head,unread,written})"
check_errno EIO "another lost block still gives an error" md5sum "$m/shared/unread"
check_errno EIO "and refuses a write" dd if=/dev/zero of="$m/shared/unread" bs=1 count=1 seek="$unread_offset" \
    conv=notrunc,fsync
check "the file can be restored" cp "$twin/written" "$m/shared/written"
check "a file with a lost block can be removed" rm "$m/shared/head"
mount_stop a
node_kill 1

rm -r "$work"/node[123]
ruin_before_replay 1
check "a node without peers exits" wait_until 20 node_gone 1
check "it names the cause" said 1 "a change needs a bad block, and no other copy has that block"
check "and names the remedy" said 1 "run: rgkvfs recover --data"
salvage
check_lost_everywhere
check "a lost block can be overwritten" overwrite "$m/shared/written" "$twin/written" "$offset"
check "which repairs it" cmp "$twin/written" "$m/shared/written"
done_testing
