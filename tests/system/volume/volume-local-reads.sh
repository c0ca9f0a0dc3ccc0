#!/bin/bash
# The owner of a volume reads from the follower on its own machine (V14), and from the leader while that follower is
# frozen or dead. Each node has a network namespace, and this script's namespace is the router between them.
. "${top_srcdir:-.}/tests/lib/own-net.sh"
. "${top_srcdir:-.}/tests/lib/fault-lib.sh" || exit 1
. "${top_srcdir:-.}/tests/lib/netns-lib.sh" || exit 1
limit 120

bytes=$((8 << 20))
own=3

has_local_reads() {
    grep -q "^rgkv_node_local_reads_total{node=\"${node_addr[$own]}\".* [1-9]" "$work/a/.ctrl/metrics"
}
is_follower() { [ "$(leader_number 101)" != $own ]; }
reads_right() { dd if="$work/v/file" iflag=direct bs=512k status=none | cmp - "$work/data"; }

# measure WHAT: reads the file, and sets `sent` to the bytes that the router has sent to all machines meanwhile.
measure() {
    sent=$(net_total bytes)
    check "$1: the bytes are right" reads_right
    sent=$(($(net_total bytes) - sent))
    echo "$1: $sent bytes on the links for $bytes bytes read"
}

# A loaded machine stalls a few reads, which then go to the leader, too. The link is throttled, so that the leader's
# reply never arrives first.
reads_locally() {
    tc qdisc add dev v$own root tbf rate 8mbit burst 16k limit 64k || skip "no tbf here"
    measure "$1"
    tc qdisc del dev v$own root
    check "$1: the data stays off the links" test "$sent" -lt $((bytes / 2))
}

overwrite() {
    head -c $bytes /dev/urandom >"$work/data"
    dd if="$work/data" of="$work/v/file" bs=1M conv=notrunc,fsync status=none
}

node_extra[$own]=--avoid-leading
netns_start 3 3
join_nodes 101 1 2 3 || exit 1
mount_start a || exit 1
check "the owner's node is a follower" wait_until 30 is_follower
mount_env=(nsenter "--net=/run/netns/n$own")
mount_start v volume=disk || exit 1
check "the file is written" overwrite
check "a first read finds the local node" reads_right
reads_locally "on a follower"
check "the metric shows local reads" wait_until 20 has_local_reads

check "the mount is upgraded in place" nsenter --net=/run/netns/n$own "$rgkvfs" upgrade "$work/v"
check "it finds the local node again" reads_right
reads_locally "after an upgrade"

node_stop $own
measure "while the local node is frozen"
check "the leader has sent the data" test "$sent" -ge $bytes
check "the file is overwritten meanwhile" overwrite
node_continue $own
check "the new bytes are read after the node has woken" reads_right

node_kill $own
check "the bytes are right while the local node is dead" reads_right
mount_stop v
done_testing
