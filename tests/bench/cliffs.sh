#!/bin/bash
# No cliffs: each part measures one cost on three nodes, lets something grow, and measures again.
#
#     cliffs.sh [PART…]     queue shards sessions memory
#                           RGKVFS_FULL=1: larger, and also the part patches, which takes RGKVFS_MINUTES (60)
#     cliffs.sh table       only by name, because it writes RGKVFS_GIB (64) to the disk
#
# The short form is a test, which compares requests, bytes and memory. Under timing.sh it compares times, too.
#
# These costs are known, and remain:
#   * Old versions stay for a minute, and compacting them slows writes in place.
#   * A write of 4 KiB reads old data every 32nd time, and for a chunk's first write after a restart or after truncated
#     or snapshot data was collected.
#   * One listing steps over removed names, and later ones skip them (src/rows/gaps.h). A snapshot's listing steps over
#     the directory's present names.
#   * Closing a file that was only created or emptied costs a system call for each descriptor of the program, because
#     the kernel does not say which close is the last.
. "${top_srcdir:-.}/tests/lib/own-net.sh"
. "${top_srcdir:-.}/tests/lib/fault-lib.sh" || exit 1
over_tcp
ip link set lo up
minutes=${RGKVFS_MINUTES:-60}
gib=${RGKVFS_GIB:-64}
limit $((full || $# ? minutes * 60 + gib * 60 : 400))
m=$work/a

load() { python3 -B "$top_srcdir/tests/bench/cliffs.py" "$@"; }
bench() {
    "$builddir/tests/bench/rgkv-bench" --controllers "$controllers" --warmup 0 "$@" >/dev/null ||
        fail "rgkv-bench $*"
}
bytes_sent() { awk '$1 == "lo:" { print $2 }' /proc/net/dev; }
sum() { printf "%s\n" "$@" | awk '{ sum += $1 } END { print sum }'; }
elections() { cat "$work"/node?.log | grep -c "leads in term"; }

# grows_at_most TIMES WHAT BEFORE AFTER
grows_at_most() {
    echo "$2: $3, $4"
    check "$2: at most $1 times as much" test "$4" -le $(($1 * $3))
}

# costs_no_more WHAT BEFORE AFTER: each is the microseconds and the requests that cliffs.py has printed.
costs_no_more() {
    grows_at_most 2 "requests $1" "${2#* }" "${3#* }"
    [ -z "$full$timed" ] || grows_at_most 5 "us $1" "${2% *}" "${3% *}"
}

join_groups() { # FIRST LAST
    seq -f "%g ${node_addr[*]}" "$1" "$2" >"$m/.ctrl/join" || fail "join $*"
    settled a
}

cluster_begin() { # SHARDS [OPTION…]
    node_options=("${@:2}")
    node_addr=()
    nodes_start "${nodes:-3}" "" "$1"
    # With a cache, some of the calls that are compared would reach no node.
    mount_start a allow_other,cache=none 2>/dev/null || exit 1
    join_groups 101 101
    mkdir "$m/dir"
}

cluster_end() {
    mount_stop a
    for i in "${!node_addr[@]}"; do node_kill "$i"; done
    rm -r "$work"/node?
}

# Names that are deleted before a flush never reach the table. So the first files are large, and memory is small.
part_queue() {
    local before names
    cluster_begin 16 --memory-bytes $((128 << 20))
    touch "$m/dir/.lock" "$m/dir/state" # the names of the queue sort between these
    before=$(load list "$m/dir")
    for names in 8000 ${full:+100000 1000000}; do
        bench --op delete --prefix dir/ --keys "$names" --clients 256 \
            --value-bytes $((names < 100000 ? 4000 : 10)) --seconds 600
        costs_no_more "to list an empty queue: new, and after $names names" "$before" "$(load list "$m/dir")"
    done
    rm "$m/dir/.lock" "$m/dir/state"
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

probes() { awk '$1 == "health_probes" { print $2 }' "$m/.ctrl/mount/stats"; }

idle_mount() { # GROUPS
    local before rate
    before=$(probes)
    sleep 20
    rate=$((($(probes) - before) / 20))
    echo "probes a second of an idle mount with $1 groups: $rate"
    check "it sends 1 to 25 probes a second" test "$rate" -gt 0 -a "$rate" -le 25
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
    costs_no_more "for a create: 64 shards in one group, and 4096 in $groups" "$create" "$(load create "$m/dir")"
    echo "us and requests to list the root: $(load list "$m")"
    [ -z "$full" ] || idle_mount "$groups"
    cluster_end
}

part_sessions() {
    local before clients=$((full ? 70000 : 1000))
    cluster_begin 16
    before=$(load create "$m/dir")
    check "$clients clients write to one shard" \
        "$builddir/tests/bench/many-clients" "$controllers" "$clients" dir/visits
    check_same "each one's byte is there" "$(stat -c %s "$m/dir/visits")" "$clients"
    costs_no_more "for a create: with one session, and with $clients" "$before" "$(load create "$m/dir")"
    cluster_end
}

# One node: three would measure their common disk.
part_table() {
    local i times
    [ "$(df --output=avail -BG "$work" | tr -dc 0-9)" -gt $((gib + 8)) ] || skip "$work has no room for $gib GiB"
    nodes=1 cluster_begin 16
    for ((i = 0; i < gib; i++)); do times[i]=$(load fill "$m/file$i") || die "GiB $i"; done
    check "the files hold what was written" load verify "$m"/file*
    echo "ms for each GiB: ${times[*]}"
    grows_at_most 2 "ms for the first and the last quarter" \
        "$(sum "${times[@]:0:gib/4}")" "$(sum "${times[@]: -gib/4}")"
    cluster_end
}

part_memory() {
    local mib=$((full ? 512 : 64)) groups=12 peak
    cluster_begin 48 --memory-bytes $((mib << 20))
    join_groups 102 $((100 + groups))
    bench --keys $((mib * 160)) --value-bytes 10000 --clients 128 --seconds 0.1 ${full:+--verify}
    peak=$(awk '$1 == "VmHWM:" { print int($2 / 1024) }' "/proc/${node_pid[1]}/status")
    echo "MiB of a node with $groups busy groups: $mib allowed, $peak taken"
    sanitized ||
        check "the node keeps to it, but for the program and the groups" test "$peak" -le $((mib + 30 + 5 * groups))
    cluster_end
}

# Old versions are collected after a minute, so the first minute is the cheapest. Later the compactions of three tables
# share the disk with the logs.
# A minute is quiet if the host stole less than 1 % of the processor time. Other minutes measure the host: 20 % of
# stolen time halves the writes.
part_patches() {
    local before
    cluster_begin 16
    before=$(elections)
    load patch "$m/dir" "$minutes" | tee "$work/patches"
    check_same "the writes succeed, and the file holds them" "${PIPESTATUS[0]}" 0
    check_same "every minute was measured" "$(wc -l <"$work/patches")" "$minutes"
    awk 'NR == 1 { first = $NF } NR > 1 && $3 < 1 { print int($NF * 100 / first) }' "$work/patches" |
        sort -n >"$work/quiet"
    echo "quiet minutes, in % of the first one's writes: $(xargs <"$work/quiet")"
    check "there were quiet minutes, and each has 70 %" test "$(head -n 1 "$work/quiet" | grep . || echo 0)" -ge 70
    awk '{ sum += $NF }
        NR % 10 == 0 { printf "writes a second in minutes %d to %d: %d\n", NR - 9, NR, sum / 600; sum = 0 }' \
            "$work/patches"
    check_same "elections" "$(elections)" "$before"
    cluster_end
}

[ $# != 0 ] || set -- queue shards sessions memory ${full:+patches}
for part in "$@"; do
    declare -F "part_$part" >/dev/null || die "no such part: $part"
    "part_$part"
done
done_testing
