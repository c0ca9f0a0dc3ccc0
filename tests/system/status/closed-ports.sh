#!/bin/bash
# A port that is closed in one direction shows for each kind of pair (P142), but not for a dead or a removed machine.
# Node 1 is the controller, nodes 2 and 3 have a group each, and nodes 4 and 5 are spares.
. "${top_srcdir:-.}/tests/lib/own-net.sh"
. "${top_srcdir:-.}/tests/lib/state-lib.sh" || exit 1
. "${top_srcdir:-.}/tests/lib/netns-lib.sh" || exit 1
command -v nft >/dev/null || skip "there is no nft"
limit 400

node_options=(--http 0.0.0.0:7480)
url_of() { echo "http://10.77.$1.2:7480"; }
netns_start 5 1
mount_start a 2>/dev/null && join_group 101 2 && join_group 102 3 || exit 1

# close_port FROM TO
close_port() {
    ip netns exec "n$2" nft "add table ip wall; add chain ip wall c { type filter hook input priority 0; };
        add rule ip wall c ip saddr 10.77.$1.2 tcp dport 7400 drop"
}

# closed_are PAIRS: the problems name exactly these pairs, each as FROM>TO.
closed_are() {
    get 1 /status.json | grep -oE '10\.77\.[0-9]\.2:7400 cannot connect to TCP port 7400 of 10\.77\.[0-9]' |
        sed -E 's/^10\.77\.(.).*(.)$/\1>\2/' | sort -u | xargs | grep -x "$1"
}

must close_port 2 3
must close_port 3 4
must close_port 4 5
must close_port 5 2
check "the ports between groups, members and spares are named" wait_until 90 closed_are "2>3 3>4 4>5 5>2"
soon "status shows them" 0 "^degraded: .*cannot connect to TCP port 7400" "$rgkvfs" status "$work/a"

must "$rgkvfs" remove "${node_addr[5]}" "$work/a"
check "a removed machine needs no open port" wait_until 60 closed_are "2>3 3>4"
node_kill 4
check "a dead machine has no closed port" wait_until 60 closed_are "2>3"
must ip netns exec n3 nft delete table ip wall
soon "open ports are sound" 0 "^sound: " "$rgkvfs" check "$work/a"
done_testing
