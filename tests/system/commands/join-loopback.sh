#!/bin/bash
# A cluster whose controller has a network address refuses loopback and wildcard addresses for new groups and members,
# and logs nothing. It accepts network addresses and other names, also of nodes that do not run yet.
. "${top_srcdir:-.}/tests/lib/own-net.sh"
. "${top_srcdir:-.}/tests/lib/lib.sh" || exit 1
limit 120
ip link set lo up && ip addr add 10.77.0.1/24 dev lo || skip "no loopback"
node_addr[1]=10.77.0.1:7400 controllers=10.77.0.1:7400 shards=4 n_nodes=1
node_start 1
mount_start a && join_all 101 || exit 1
ctrl=$work/a/.ctrl
member=$(cut -d ' ' -f 1 "$ctrl/groups/101/members")
config=$(cat "$ctrl/config")

writes() { echo "${@:2}" >"$ctrl/$1"; } # FILE WORD…
# check_refused ADDRESS FILE WORD…: the write fails, and its reason names the address.
check_refused() {
    check_errno EINVAL "$2 refuses ${*:3}" writes "${@:2}"
    check "$2 says why for ${*:3}" grep -F "$1 is a loopback or wildcard address" <(tail -n 1 "$ctrl/error")
}

for host in 127.0.0.1 127.0.1.1 0.0.0.0 '[::1]' '[::]' '[::ffff:127.0.0.1]' localhost ip6-localhost; do
    check_refused "$host:7507" join 103 "$host:7507"
done
check_refused 127.0.0.1:7400 join 103 10.77.0.1 127.0.0.1
check_refused 127.0.0.1:7507 groups/101/members add 127.0.0.1:7507
check_refused localhost:7507 groups/101/members replace "$member" localhost:7507
check_refused '[::1]:7507' groups/ctl/members add '[::1]:7507'
check "the command gives the reason, too" grep -F "is a loopback" <("$rgkvfs" join 103 127.0.0.1:7507 "$work/a" 2>&1)
check_same "the config is unchanged" "$(cat "$ctrl/config")" "$config"

check "a network address is accepted" writes join 103 10.77.0.127:7507
check "also for a member" writes groups/101/members add 10.77.0.1:7508
done_testing
