#!/bin/bash
# Machines with a cable and Wi-Fi in one subnet lose their wired addresses while the network switch is off, as under
# NetworkManager. Their nodes move to Wi-Fi, and return afterwards. Machines 1 to 3 are one cluster, and 4 is another.
. "${top_srcdir:-.}/tests/lib/own-net.sh"
. "${top_srcdir:-.}/tests/lib/cluster-lib.sh" || exit 1
limit 300
net=10.78.0 controllers=10.78.0.1,10.78.0.2,10.78.0.3

{ mkdir -p /run/netns && mount -t tmpfs none /run/netns && ip link add br0 up type bridge; } || skip "no bridge here"
ip address add $net.254/24 dev br0
plug() { ip -n "n$1" address add "$net.$1/24" dev eth0 metric "${2:-100}"; } # I [METRIC]
unplug() { ip -n "n$1" address flush dev eth0; }
for i in 1 2 3 4; do
    ip netns add n$i && ip -n n$i link set lo up || skip "no network namespaces here"
    for card in eth0 wlan0; do
        ip link add $card-$i up master br0 type veth peer name $card netns n$i || skip "no veth here"
        ip -n n$i link set $card up
    done
    plug $i
    ip -n n$i address add $net.2$i/24 dev wlan0 metric 600
done

# start I OPTION…
start() {
    [ -z "${node_pid[$1]:-}" ] || node_kill "$1"
    : >"$work/node$1.log" # The former log says "ready on", too.
    nsenter --net="/run/netns/n$1" "$rgkvd" --data "$work/node$1" --shards 4 --memory-bytes 64M "${@:2}" \
        >"$work/node$1.log" 2>&1 </dev/null &
    node_pid[$1]=$!
    disown
    wait_until 30 grep -q 'ready on' "$work/node$1.log" || die "node $1 is not ready"
}
# is_at I HOST: the node listens there, and has stored that address.
is_at() {
    [ "$(nsenter --net="/run/netns/n$1" ss -Hltn | awk '{ print $4 }')" = "$net.$2:7400" ] &&
        grep -qaF "$net.$2:7400" "$work/node$1/manifest"
}
members() { cat "$work"/a/.ctrl/groups/*/members; }
is_wired() { [ "$(members | grep -cE "addr=$net.[123]:.*state=(leader|follower)")" = 6 ]; }

for i in 1 2 3; do start $i --controllers $controllers; done
start 4 --controllers $net.4
mount_start a timeout=60 || exit 1
echo "101 $controllers" >"$work/a/.ctrl/join" && settled a || die "the group does not start"
echo kept >"$work/a/file"
start 2 --listen auto --controllers $net.1 # As `rgkvfs connect` writes it.
start 3 --listen auto --controllers $net.1,$net.2
start 4 --listen auto

for i in 1 2 3 4; do unplug $i; done
for i in 1 2 3 4; do check "node $i moves to Wi-Fi" wait_until 60 is_at $i 2$i; done
start 3 --listen auto --controllers $net.1,$net.2 # This machine boots while the switch is off.
for i in 1 2 3 4; do plug $i; done

# ---- the single machine ----

check "a node without peers returns to its cable" wait_until 60 is_at 4 4
unplug 4
check "it moves to Wi-Fi again" wait_until 60 is_at 4 24
plug 4 900
start 4 --listen auto
check "it does not return to an address that the routes avoid" is_at 4 24
unplug 4 && plug 4
start 4 --listen auto
check "but a start returns to the better address at once" wait_until 30 is_at 4 4
start 4 --listen $net.24
wait_until 30 is_at 4 24 || die "node 4 does not take the address of --listen"
start 4 --listen auto
check "an address that the user has chosen stays" is_at 4 24

# ---- the cluster ----

for i in 1 2 3; do check "node $i returns to its cable" wait_until 90 is_at $i $i; done
check "the cluster has the wired addresses" wait_until 60 is_wired
check "it is sound" wait_until 60 "$rgkvfs" check "$work/a"
check_same "and has its data" "$(cat "$work/a/file")" kept
done_testing
