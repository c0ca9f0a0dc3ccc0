#!/bin/bash
# A follower relays large writes to the follower on the writer's machine, and is bypassed when it fails (P107, P108).
# tests/bench/lan.sh measures the gain.
. "${top_srcdir:-.}/tests/lib/own-net.sh"
. "${top_srcdir:-.}/tests/lib/fault-lib.sh" || exit 1
. "${top_srcdir:-.}/tests/lib/netns-lib.sh" || exit 1
limit 240

node_options+=(--election-ms 2000) # The leader stays, also on a loaded machine.
netns_start 3 3
join_nodes 101 1 2 3 || exit 1
mount_start a || exit 1
settled a || die "the group does not start"
leader=$(leader_number 101)
relay=$((leader % 3 + 1)) own=$(((leader + 1) % 3 + 1))
mount_env=(nsenter "--net=/run/netns/n$own")
mount_start v volume=disk || exit 1
tc -n "n$leader" qdisc add dev eth0 root tbf rate 100mbit burst 64k latency 20ms || skip "no tbf here"

sent_mib() { awk -v link="v$1:" '$1 == link { print int($2 / 2 ^ 20) }' /proc/net/dev; }
write_file() {
    head -c 6M /dev/urandom >"$work/data"
    timeout 60 dd if="$work/data" of="$work/v/file" bs=1M conv=notrunc,fsync status=none
}
reads_right() { dd if="$work/v/file" iflag=direct bs=512k status=none | cmp - "$work/data"; }
# The leader measures its followers first, so the writer goes on until the relay's link has carried data.
writes_until_relayed() {
    local wanted=$(($(sent_mib $relay) + 3))
    for _ in $(seq 40); do
        write_file || return 1
        [ "$(sent_mib $relay)" -lt $wanted ] || return 0
    done
    return 1
}

check "the other follower relays" writes_until_relayed
check "the file is right" reads_right

node_stop $relay
check "writing goes on while the relay is frozen" write_file
node_continue $relay
check "the follower relays again" writes_until_relayed

cut_both $relay $own
check "writing goes on while the relay cannot reach its target" write_file
node_kill $relay
check "the target has all entries, and completes the majority" write_file
check "the file is still right" reads_right
mount_stop v
heal
node_again $relay
check "all replicas agree" "$rgkvfs" verify "$work/a"
done_testing
