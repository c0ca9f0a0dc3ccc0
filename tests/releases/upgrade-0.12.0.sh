#!/bin/bash
# A cluster of release 0.12.0 is upgraded node by node under four busy volumes, and one node is downgraded on the way.
# The mount of the volume `old` stays old, and that of `new` is new. `early` is upgraded in place before the nodes, and
# `late` after them. Of the shared mounts, `a` stays old and `b` is new. See also upgrade-plugin-0.12.0.sh.
#
# `make check-upgrades` builds the old release and runs this. RGKVFS_OLD names another directory with that build.
. "${top_srcdir:-.}/tests/lib/cluster-lib.sh" || exit 1
. "$top_srcdir/tests/lib/volume-lib.sh" || exit 1
old=$(realpath -m "${RGKVFS_OLD:-$builddir/releases/0.12.0}")
[ -x "$old/rgkvd" ] || skip "release 0.12.0 is not built in $old"
limit 400
old_format=23
. "$top_srcdir/tests/lib/upgrade-nodes-lib.sh" || exit 1
. "$top_srcdir/tests/lib/busy-volumes-lib.sh" || exit 1
busy=(old new early late)

fill() { dd if=/dev/zero of="$1" bs=64K count="$2" conv=fsync status=none; }

# check_service NAME
check_service() {
    local name
    check_work "$1"
    for name in small-old small-new; do
        check_errno EDQUOT "$1: the limit of $name holds" fill "$work/$name/f" 32
        check "$1: and $name can free space" fill "$work/$name/f" 4
    done
}

upgrade_in_place() {
    check "the mount $1 is upgraded in place" wait_until 30 "$rgkvfs" upgrade "$work/$1"
    check_same "it runs the new release" "$(cat "$work/$1/.ctrl/version")" "$(cat "$work/b/.ctrl/version")"
}

# upgrade_with_unsent VOLUME: the nodes are frozen during the upgrade in place, so the new program must send the changes
# that the old program has accepted.
upgrade_with_unsent() {
    local i file
    own old "$1"
    exec {file}>"$work/$1/f"
    echo stored >&"$file"
    sync "$work/$1"
    for i in 1 2 3; do node_stop $i; done
    echo unsent >&"$file"
    python3 -S -c 'import os; os.posix_fallocate(1, 0, 100000)' >"$work/$1/allocated" # fallocate(1) would sync.
    mv "$work/$1/f" "$work/$1/renamed"
    upgrade_in_place "$1"
    for i in 1 2 3; do node_continue $i; done
    echo later >&"$file"
    exec {file}>&-
    check "$1 is released" "$rgkvfs" umount "$work/$1"
    check_same "with its unsent changes" "$(xargs <"$work/a/$1/renamed") $(stat -c %s "$work/a/$1/allocated")" \
        "stored unsent later 100000"
}

rgkvd=${node_program[old]} nodes_start 3 3 8
rgkvfs=${mount_program[old]} mount_start a timeout=60 && mount_start b timeout=60 || exit 1
join_all 101 && join_all 102 || exit 1
for name in old new; do
    mkdir "$work/a/small-$name" && setfattr -n user.rgkv.max -v 1M "$work/a/small-$name" || die "no limit"
    own $name small-$name
done
for name in "${busy[@]}"; do
    mkdir "$work/twin-$name" "$work/a/$name" && setfattr -n user.rgkv.max -v 16M "$work/a/$name" || die "no limit"
    if [ "$name" = new ]; then own new "$name"; else own old "$name"; fi
    busy_begin "$name"
done
check_service all-old
upgrade_in_place early
upgrade_with_unsent before

upgrade_nodes
upgrade_in_place late
upgrade_with_unsent after
check_service all-upgraded

busy_end
for name in "${busy[@]}"; do
    if [ "$name" = old ]; then own new "$name"; else own old "$name"; fi
    check "also for an owner of the other release" diff -r "$work/twin-$name" "$work/$name"
    check "which overwrites an allocated file" \
        dd if=/dev/zero of="$work/$name/mapped" bs=1M count=1 conv=notrunc,fsync status=none
    check "and empties the volume" rm "$work/$name"/*
    check "and releases it" "$rgkvfs" umount "$work/$name"
    check_same "no usage is left" "$(getfattr --absolute-names --only-values -n user.rgkv.bytes "$work/b/$name")" 0
done
check "the replicas agree" "$rgkvfs" verify "$work/b"
done_testing
