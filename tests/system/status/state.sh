#!/bin/bash
# `rgkvfs check`, `status`, `health`, the metrics and the JSON tell the same truth about a cluster that meets one
# trouble after the other. Each node has a network namespace and a small disk of its own.
. "${top_srcdir:-.}/tests/lib/own-net.sh"
. "${top_srcdir:-.}/tests/lib/cluster-lib.sh" || exit 1
. "${top_srcdir:-.}/tests/lib/netns-lib.sh" || exit 1
. "$top_srcdir/tests/lib/free-space-lib.sh" || exit 1
command -v nft >/dev/null || skip "there is no nft"
limit 300
m=$work/a
c=$m/.ctrl
declare -A code_of=([sound]=0 [degraded]=1 [down]=2)

# firewall I input|output: node I drops TCP to port 7400 in that direction.
firewall() {
    ip netns exec "n$1" nft "add table ip wall; add chain ip wall c { type filter hook $2 priority 0; };
        add rule ip wall c tcp dport 7400 drop"
}
no_firewall() { ip netns exec "n$1" nft delete table ip wall; }
has_line() { grep -qE -- "$2" "$c/$1"; }

# checks STATE PATTERN [MOUNT]: `rgkvfs check` prints one such line, and exits with the state's code.
checks() {
    local line code
    line=$("$rgkvfs" check "${3:-$m}")
    code=$?
    echo "$code $line"
    [ "$code" = "${code_of[$1]}" ] && [[ $line =~ ^$1:\ $2 ]] && [[ $line != *$'\n'* ]]
}

# all_say STATE HEALTH PATTERN
all_say() {
    checks "$1" "$3" && [[ $("$rgkvfs" status "$m") =~ ^$1:\ $3 ]] && [ "$(head -n 1 "$c/health")" = "$2" ] &&
        has_line metrics "^rgkv_cluster_state ${code_of[$1]}\$" &&
        "$rgkvfs" status --json "$m" | grep -q "^{\"health\": \"$2\".*\"state\": \"$1\", \"summary\""
}

# becomes WHAT STATE HEALTH PATTERN
becomes() {
    check "$1" wait_until 40 all_say "${@:2}"
    echo "$SECONDS s, $1: $("$rgkvfs" check "$m")"
}

# Node 3 must lead nothing, so that its troubles cause no election.
lead_at_1() {
    local group
    for group in ctl 101; do
        sed -n "s/^\([0-9]*\) addr=${node_addr[1]} .*/\1/p" "$c/groups/$group/members" >"$c/groups/$group/leader" &&
            grep -q "${node_addr[1]}" "$c/groups/$group/leader" || return 1
    done
}

# ---- a firewall at the founding ----

n_nodes=3
shards=16
netns_make 3
netns_daemon
controllers=${node_addr[1]},${node_addr[2]},${node_addr[3]}
node_options=(--insecure)
firewall 3 input
for i in 1 2 3; do
    mkdir "$work/node$i"
    mount -t tmpfs -o size=400m tmpfs "$work/node$i" || skip "no tmpfs"
    with_dictated_space node_again "$i"
done
check "a good node names the one that it cannot reach" \
    wait_until 20 said 1 "${node_addr[3]} reaches this node, but does not answer it: open TCP port 7400 there"
check "that node names its own port" wait_until 20 said 3 "open TCP port 7400 on this machine"
check_fails "the good nodes do not blame each other" grep -E "${node_addr[2]} (reaches|does not)" "$work/node1.log"
no_firewall 3
mount_start a timeout=30 2>/dev/null || exit 1

# ---- no group, and a group with a mistyped address ----

becomes "no group" down degraded "no group stores files yet"
check_errno EHOSTDOWN "nothing is settled before the first join" cat "$c/settled"
check "the metrics agree" has_line metrics '^rgkv_settled 0$'
echo "101 ${node_addr[1]} ${node_addr[2]} 10.77.3.22" >"$c/join"
becomes "a mistyped address" down degraded "16 of 16 shards are not served, .* waits for a node at 10.77.3.22:7400"
check "the group has its metric" has_line metrics '^rgkv_group_up\{group="101"\} 0$'
check "the JSON has what the texts have" \
    wait_until 20 python3 "$top_srcdir/tests/system/status/state_json.py" "$rgkvfs" "$m" moves
check "the advice of status works" bash -ec "$(sed -n 's/^    //p' "$c/status")"
check "the group is gone" wait_until 20 test ! -e "$c/groups/101"
join_all 101 || exit 1
for i in 1 2 3; do mounted[node$i]=1; done # join_all takes any entry for a mount of the cluster.
becomes "a good join" sound ok "all files"

# ---- full disks ----

dictate_free 30 "$work/node3"
becomes "one full disk" degraded ok "${node_addr[3]}: the disk is full"
dictate_free 30 "$work/node2"
becomes "two full disks" degraded degraded "group 101 refuses writes"
check_errno ENOSPC "it does refuse them" bash -c "echo x >'$m/x'"
check_same "df shows no room" "$(df --output=avail "$m" | tail -n 1 | tr -d ' ')" 0
restore_free "$work"/node[23]
becomes "room again" sound ok "all files"

# ---- a firewall, and a slow machine ----

check "node 1 leads" wait_until 20 lead_at_1
firewall 3 input
becomes "a closed port" degraded ok \
    "${node_addr[3]} is reachable in one direction only: .* TCP port 7400 of ${node_addr[3]}"
check "health names it, too" wait_until 10 has_line health "^why ${node_addr[3]} is reachable in one direction"
no_firewall 3
becomes "an open port" sound ok "all files"

check "node 1 leads again" wait_until 20 lead_at_1
ip netns exec n1 nft "add table ip wall; add chain ip wall c { type filter hook input priority 0; };
    add rule ip wall c ip saddr 10.77.1.1 tcp dport 7400 drop"
check "a mount that cannot reach the controller's leader names it" \
    wait_until 40 checks down "${node_addr[1]} leads the controller, and this machine cannot reach it"
no_firewall 1
becomes "a way to the leader" sound ok "all files"

if [ -n "${RGKVFS_FULL:-}" ]; then
    firewall 3 output
    becomes "no way out" degraded ok \
        "${node_addr[3]} is reachable in one .* cannot connect to TCP port 7400 of ${node_addr[1]}"
    no_firewall 3
    becomes "a way out" sound ok "all files"
fi

while [ ! -e "$work/enough" ] && node_stop 3; do
    sleep 1.5
    node_continue 3
    sleep 0.5
done &
brake=$!
becomes "a slow machine" degraded ok "${node_addr[3]} is slow"
: >"$work/enough"
wait "$brake"

# ---- a lost machine, which is then reinstalled ----

node_kill 3
becomes "a lost machine" degraded ok "${node_addr[3]} has been silent"
check "the JSON has what the texts have" \
    wait_until 20 python3 "$top_srcdir/tests/system/status/state_json.py" "$rgkvfs" "$m" lost
rm -r "$work"/node3/*
node_again 3
becomes "a reinstalled machine" degraded ok "${node_addr[3]} runs with a new data directory"
check_same "its address has one sample" "$(grep -c "^rgkv_node_up{node=\"${node_addr[3]}\"}" "$c/metrics")" 1
check "the advice of status works" bash -ec "$(sed -n 's/^    //p' "$c/status")"
is_whole() { has_line health '^survives 101 1$' && has_line health '^survives ctl 1$' && checks sound ""; }
check "the cluster is whole again" wait_until 40 is_whole

# ---- no majority, a mount that hangs, and one that has ended ----

mount_start b || exit 1
hung=$(mount_pid b)
kill -STOP "$hung"
checks down "the process of the mount does not answer" "$work/b" >"$work/hung" &
hung_check=$!
node_kill 2
node_kill 3
checks down "no controller answers" >"$work/check" &
down_check=$!
timeout 15 "$rgkvfs" status --json "$m" >"$work/json" &
json=$!
timeout 15 "$rgkvfs" status "$m" >"$work/status"
check_same "status does not wait for the mount's timeout" $? 2
check "it says down, and what to do" grep -qz "^down: no controller answers.*Start the machine and rgkvd" "$work/status"
check "check says down" wait "$down_check"
wait "$json"
check_same "the JSON says down" "$? $(grep -c '^{"health": "down".*"state": "down"' "$work/json")" "2 1"
check "so do the metrics" has_line metrics '^rgkv_cluster_state 2$'
check "a mount that hangs is down" wait "$hung_check"
kill -KILL "$hung"
check "so is one that has ended" wait_until 10 checks down "the process of the mount has ended" "$work/b"
check "its JSON has a problem, too" \
    grep -q '"serves": false, "problems": \[{"kind": "other_outage"' <<<"$("$rgkvfs" check --json "$work/b")"
done_testing
