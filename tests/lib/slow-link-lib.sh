# Limits the rate of the traffic to a node's port, so that a copy to that node lasts as long as the test needs. The test
# must have a network of its own (own-net.sh) whose loopback device is up. Include this after cluster-lib.sh. Bash.
#
#     links_start
#     link_to 4 10      # 10 Mbit/s for all connections to node 4 together. The other direction has no limit.

# Call this before the nodes start. They get no secret, because they would otherwise bypass TCP by their local sockets.
links_start() {
    node_options+=(--insecure)
    [ "$(ip -o link show up | wc -l)" = 1 ] || die "the test needs a network of its own"
    tc qdisc add dev lo root handle 1: htb || skip "this kernel has no htb"
}

# link_to NODE MBIT
link_to() {
    must tc class replace dev lo parent 1: classid "1:$1" htb rate "$2mbit" quantum 65536
    must tc filter add dev lo parent 1: protocol ip u32 match ip dport "${node_addr[$1]#*:}" 0xffff flowid "1:$1"
}
