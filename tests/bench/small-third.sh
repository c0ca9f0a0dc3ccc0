#!/bin/bash
# How much does a small third machine cost the other two? For each kind of third it prints the rate and latency of
# puts and gets, the leader's memory, and the time that the third needs to catch up afterwards.
#
#   bash tests/bench/small-third.sh [SECONDS]       of each load; default 5
#
# The slow disk takes 100 ms for a sync. The thin link carries 1 MB/s; it is a proxy in Python that only the frames to
# the third node pass. A slow third can raise the rates, because it leaves the shared cores to the other two.
. "${top_srcdir:-.}/tests/lib/fault-lib.sh" || exit 1
. "${top_srcdir:-.}/tests/lib/proxy-lib.sh"
seconds=${1:-5}
limit $((600 + seconds * 200))

node_addrs 3
real=127.0.0.1:$(free_ports 1)
python3 "$top_srcdir/tests/lib/proxy.py" run "$work/net" 1 "${node_addr[3]}=$real" </dev/null &
mount_pids+=($!)
disown $!
wait_until 20 test -S "$work/net" || die "no proxy"
node_options=(--insecure) # The proxy needs clear text over TCP.
node_again 1
node_again 2
node_options+=(--avoid-leading --listen "$real" --advertise "${node_addr[3]}")
faulty_start 3 RGKV_FAULT_DELAY_MS=100 RGKV_FAULT_CALLS=s RGKV_FAULT_WHILE="$work/slow"
mount_start a allow_other || exit 1
join_all 101 || exit 1

is_level() {
    awk '/state=(leader|follower)/ { sub(/.* applied=/, ""); count[$1]++ } END { for (i in count) exit count[i] != 3 }
         END { exit 1 }' "$work/a/.ctrl/groups/101/members"
}

# measure NAME BEGIN END: the commands make the third slow, and let it catch up.
measure() {
    local op began
    echo "== $1"
    $2
    for op in put get; do
        "$builddir/tests/bench/rgkv-bench" --controllers "$controllers" --op $op --clients 16 --value-bytes 1000 \
            --keys 1000 --seconds "$seconds" --verify || fail "$1: $op"
    done
    echo "the leader's $(grep VmRSS "/proc/${node_pid[$(leader_of 101)]}/status" | tr -s ' \t' ' ')"
    $3
    began=$SECONDS
    check "$1: the third catches up" wait_until $((60 + seconds * 40)) is_level
    echo "caught up after $((SECONDS - began)) s"
}
measure "an equal third" true true
measure "a slow disk" "touch $work/slow" true
rm "$work/slow"
measure "a stopped process" "node_stop 3" "node_continue 3"
measure "a thin link" "net_quiet thin 1 1000000" true
measure "an equal third again" "net_quiet thin 1 0" true
done_testing
