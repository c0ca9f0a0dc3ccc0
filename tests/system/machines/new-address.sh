#!/bin/bash
# Machines get other addresses, as from DHCP: while they run, and while they are off. Each machine is a network
# namespace on one bridge. The mount `a` is on the first machine.
. "${top_srcdir:-.}/tests/lib/own-net.sh"
. "${top_srcdir:-.}/tests/lib/cluster-lib.sh" || exit 1
limit 300
m=$work/a controllers=10.78.0.1:7400

{ mkdir -p /run/netns && mount -t tmpfs none /run/netns && ip link add br0 up type bridge; } || skip "no bridge here"
ip address add 10.78.0.254/24 dev br0 && ip address add 10.78.1.254/24 dev br0 && echo 1 >/proc/sys/net/ipv4/ip_forward
# address I HOST: the machine loses its address, and gets this one.
address() {
    node_addr[$1]=$2:7400
    ip -n "n$1" address flush dev eth0 && ip -n "n$1" address add "$2/24" dev eth0 &&
        ip -n "n$1" route replace default via "${2%.*}.254"
}
for i in 1 2 3; do
    { ip netns add n$i && ip link add v$i up master br0 type veth peer name eth0 netns n$i; } || skip "no veth here"
    ip -n n$i link set lo up && ip -n n$i link set eth0 up && address $i 10.78.0.$i
done

configure() { echo "RGKVD_OPTIONS=\"$2 --controllers $controllers --shards 16\"" >"$work/default$1"; }
run_node() { exec nsenter --net="/run/netns/n$1" "$rgkvd" --data "$work/node$1" --config "$work/default$1"; }
start() {
    : >"$work/node$1.log"
    run_node "$1" >>"$work/node$1.log" 2>&1 </dev/null &
    node_pid[$1]=$!
    disown
    wait_until 30 node_is_ready "$1" || die "node $1 is not ready"
}
mount_first() {
    mkdir -p "$m" && nsenter --net=/run/netns/n1 "$rgkvfs" $controllers "$m" -o timeout=60 || die "the mount fails"
    mounted[a]=1
    mount_pids+=("$(mount_pid a)")
}
members() { cat "$m"/.ctrl/groups/{ctl,101}/members; }
is_member() { [ "$(members | grep -v change= | grep -cE "addr=${node_addr[$1]} .*state=(leader|follower)")" = 2 ]; }
remembers() { grep -qF "$1" "$RGKVFS_KEY".controllers-????????????????; }

# ---- a cluster of one machine ----

configure 1 "" && start 1
mount_first
check "a mount that is ready has noted that the controller is local" remembers "local ${node_addr[1]}"
join_group 101 1 || exit 1
echo kept >"$m/file"
address 1 10.78.0.11
check "a single node and its mount follow the address" wait_until 60 is_member 1
check "the mount notes the new one" wait_until 30 remembers "local ${node_addr[1]}"
check "status has a notice" wait_until 30 status_says "changed its address to 10.78.0.11:7400"
mount_stop a && node_kill 1
address 1 10.78.0.21
start 1 && mount_first
check_same "so they do across a reboot" "$(cat "$m/file")" kept

# ---- three machines ----

controllers=${node_addr[1]} configure 2 "--listen auto"
controllers=${node_addr[1]} configure 3 "--listen 10.78.0.3"
add() { echo "add ${node_addr[$1]}" >"$m/.ctrl/groups/$2/members"; }
for i in 2 3; do
    start $i
    add $i 101 && add $i ctl
    check "machine $i becomes a member" wait_until 60 is_member $i
done
ids=$(members | cut -d' ' -f1)
appends_start "$m/log" 1000000

address 1 10.78.0.31
check "the founder follows its address" wait_until 60 is_member 1
progress 20
node_kill 2
address 2 10.78.1.2
start 2
check "a node starts in another subnet, although its --controllers are gone" wait_until 60 is_member 2
check "status calls it a changed address" wait_until 30 status_says "changed its address to 10.78.1.2:7400"
progress 20
appends_stop
appends_check "$m/log" "$(appends_done)"

# ---- another network is no new address ----

ip -n n2 link add other up type bridge && ip -n n2 address add 10.79.0.2/24 dev other
ip -n n2 address flush dev eth0 && ip -n n2 route replace default via 10.79.0.254
check "a node whose network is down waits" wait_until 30 said 2 "no longer has the address 10.78.1.2"
address 2 10.78.1.2
check "and goes on when it returns" wait_until 30 said 2 "has the address 10.78.1.2:7400 again"
check "as the same member" wait_until 60 is_member 2

# ---- an address in --listen ----

address 3 10.78.0.13
names_the_change() {
    cat "$m/.ctrl/status" >"$work/status" && grep -q "address of 10.78.0.3:7400 has changed, but" "$work/status"
}
check "status names the changed address" wait_until 60 names_the_change
check_fails "and no firewall" grep "10.78.0.3:7400 is reachable in one direction" "$work/status"
command=$(grep -o 'sed -i .* /etc/default/rgkvd' "$work/status")
node_kill 3
(run_node 3) >"$work/node3.log" 2>&1
check_same "the node does not start at another address than it was given" $? 1
check "it prints the same command" said 3 "${command:?}"
eval "${command% *} $work/default3"
start 3
check "after that command it continues" wait_until 60 is_member 3
check_same "no member was replaced" "$(members | cut -d' ' -f1)" "$ids"
check "the cluster is sound" wait_until 60 "$rgkvfs" check "$m"
done_testing
