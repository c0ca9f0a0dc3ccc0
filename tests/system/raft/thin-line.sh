#!/bin/bash
# A mount behind a line of 10 Mbit/s whose buffer holds ten seconds. While it copies a file in either direction, it
# keeps its lock, hands another lock on, and acknowledges recalls. The slow line makes no byte cross it twice.
. "${top_srcdir:-.}/tests/lib/own-net.sh"
. "${top_srcdir:-.}/tests/lib/cases-lib.sh" || exit 1
limit 150

megabytes=8
[ -z "${RGKVFS_FULL:-}" ] || megabytes=40

# wire NAMESPACE DEVICE NETWORK: joins a namespace to the router, whose DEVICE sends at 10 Mbit/s. The queue must be
# a router's, because TCP keeps those of its own machine short. Reno fills every other buffer.
wire() {
    ip -n router link add "$2" type veth peer name eth0 netns "$1" &&
        ip -n router addr add "$3.1/24" dev "$2" && ip -n router link set "$2" up &&
        tc -n router qdisc add dev "$2" root tbf rate 10mbit burst 16k limit 12m &&
        ip -n "$1" addr add "$3.2/24" dev eth0 && ip -n "$1" link set eth0 up &&
        ip -n "$1" route add default via "$3.1" congctl reno
}

make_line() {
    mkdir -p /run/netns && mount -t tmpfs none /run/netns && ip link set lo up &&
        ip netns attach near $$ && ip netns add router && ip netns add far &&
        ip netns exec router sh -c 'echo 1 >/proc/sys/net/ipv4/ip_forward' &&
        wire near upward 10.77.1 && wire far downward 10.77.2
}

bytes_through() { tc -n router -s qdisc show dev "$1" | awk '$1 == "Sent" { print $2; exit }'; }
has_passed() { [ "$(bytes_through "$1")" -ge "$2" ]; }
lapsed_recalls() {
    awk '/^rgkv_node_recalls_lapsed_total/ { n += $NF; seen = 1 } END { print seen ? n : "none" }' "$m/.ctrl/metrics"
}

# A client repeats its request if a node stands still for 200 ms, as on a busy machine. The node logs each such stall.
repeated_bytes_allowed() { echo $(($(grep -c 'this node stood still' "$work/node1.log") * 1150000)); }

# copies_under_lock NAME DEVICE FROM TO
copies_under_lock() {
    local name=$1 device=$2 before copy
    echo old >"$m/job/$name"
    check "$name: the thin mount caches a file" cmp "$m/job/$name" "$thin/job/$name"
    check "$name: and has a delegation of another" flock "$thin/job/$name.lock" true
    before=$(bytes_through "$device")
    "$rgkvfs" lock "$thin/job/lock" -- cp "$3" "$4" &
    copy=$!
    check "$name: the copy is under way" wait_until 20 has_passed "$device" $((before + 2500000))
    check "$name: a writer gets past the cache" dd of="$m/job/$name" conv=notrunc,fsync status=none <<<new
    check "$name: the delegation passes on" flock "$m/job/$name.lock" true
    check_fails "$name: both before another 2.5 MB" has_passed "$device" $((before + 5000000))
    wait "$copy"
    check_same "$name: the command keeps its lock" $? 0
    check_fails "$name: nothing was sent twice" \
        has_passed "$device" $((before + megabytes * 1150000 + $(repeated_bytes_allowed)))
}

make_line || skip "this kernel cannot shape traffic"
n_nodes=1 shards=4 controllers=10.77.1.2:7400
node_addr[1]=$controllers
node_start 1 --nice -10
mount_start a && join_all 101 || exit 1
mount_by thin timeout=30 nsenter --net=/run/netns/far
m=$work/a thin=$work/thin
mkdir "$m/job"
head -c "${megabytes}MB" /dev/urandom | tee "$work/data" >"$m/job/data"

copies_under_lock read downward "$thin/job/data" "$work/copy"
check "the copy that was read is whole" cmp "$work/data" "$work/copy"
copies_under_lock write upward "$work/data" "$thin/job/copy"
check "the copy that was written is whole" cmp "$work/data" "$m/job/copy"
check_same "no recall had to wait for the end of a lease" "$(lapsed_recalls)" 0
done_testing
