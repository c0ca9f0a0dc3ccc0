#!/bin/bash
# No cliffs: each part measures one cost on three nodes, lets something grow, and measures again.
#
#     cliffs.sh [PART…]     queue shards memory; RGKVFS_FULL=1: larger, and patches, which takes RGKVFS_MINUTES (60)
. "${top_srcdir:-.}/tests/cluster/own-net.sh"
. "${top_srcdir:-.}/tests/cluster/fault-lib.sh" || exit 1
ip link set lo up
minutes=${RGKVFS_MINUTES:-60}
limit $((full ? minutes * 60 + 900 : 200))
m=$work/a

load() { python3 "$top_srcdir/tests/bench/cliffs.py" "$@"; }
bench() { "$builddir/tests/bench/rgkv-bench" --controllers "$controllers" --warmup 0 "$@" >/dev/null || fail "rgkv-bench $*"; }
bytes_sent() { awk '$1 == "lo:" { print $2 }' /proc/net/dev; }
elections() { cat "$work"/node?.log | grep -c "leads in term"; }

# grows_at_most TIMES WHAT BEFORE AFTER
grows_at_most() {
    echo "$2: $3, $4"
    check "$2: at most $1 times as much" test "$4" -le $(($1 * $3))
}

join_groups() { # FIRST LAST
    seq -f "%g ${node_addr[*]}" "$1" "$2" >"$m/.ctrl/join" || fail "join $*"
    settled a
}

cluster_begin() { # SHARDS [OPTION…]
    node_options=("${@:2}")
    nodes_start 3 3 "$1"
    mount_start a 2>/dev/null || exit 1
    join_groups 101 101
    mkdir "$m/dir"
}

cluster_end() {
    mount_stop a
    for i in 1 2 3; do node_kill "$i"; done
    rm -r "$work"/node?
}

part_queue() {
    local before names
    cluster_begin 16
    before=$(load list "$m/dir")
    for names in 15000 ${full:+100000 1000000}; do
        bench --op delete --prefix dir/ --keys "$names" --clients 256 --value-bytes 10 --seconds 600
        grows_at_most 5 "us to list an empty directory: new, and after $names names" "$before" "$(load list "$m/dir")"
    done
    check "the directory is empty" rmdir "$m/dir"
    cluster_end
}

# Prints the bytes that were sent for each moved shard.
rebalance() {
    local before
    before=$(bytes_sent)
    join_groups 102 102
    echo $((($(bytes_sent) - before) * 2 / shards))
}

part_shards() {
    local create bytes groups=$((full ? 62 : 4))
    cluster_begin 64
    create=$(load create "$m/dir")
    bytes=$(rebalance)
    cluster_end
    cluster_begin 4096
    grows_at_most 5 "bytes for each moved shard: of 64, and of 4096" "$bytes" "$(rebalance)"
    join_groups 103 $((100 + groups))
    grows_at_most 5 "us for a create: 64 shards in one group, and 4096 in $groups" "$create" "$(load create "$m/dir")"
    echo "us to list the root: $(load list "$m")"
    cluster_end
}

part_memory() {
    local mib=$((full ? 512 : 64)) groups=12 peak
    cluster_begin 48 --memory-bytes $((mib << 20))
    join_groups 102 $((100 + groups))
    bench --keys $((mib * 160)) --value-bytes 10000 --clients 128 --seconds 0.1
    peak=$(awk '$1 == "VmHWM:" { print int($2 / 1024) }' "/proc/${node_pid[1]}/status")
    echo "MiB of a node with $groups busy groups: $mib allowed, $peak taken"
    sanitized || check "the node keeps to it, but for the program and the groups" test "$peak" -le $((mib + 30 + 5 * groups))
    cluster_end
}

# Old versions are collected after a minute, so the first minute is the cheapest. Later the compactions of three tables share the disk with the logs.
part_patches() {
    local before
    cluster_begin 16
    before=$(elections)
    load patch "$m/dir" "$minutes" | tee "$work/patches"
    check_same "every minute was measured" "$(wc -l <"$work/patches")" "$minutes"
    check "each minute has 60 % of the first one's writes" awk 'NR == 1 { first = $NF } $NF < 0.6 * first { exit 1 }' "$work/patches"
    check_same "elections" "$(elections)" "$before"
    cluster_end
}

[ $# != 0 ] || set -- queue shards memory ${full:+patches}
for part in "$@"; do
    declare -F "part_$part" >/dev/null || die "no such part: $part"
    "part_$part"
done
done_testing
