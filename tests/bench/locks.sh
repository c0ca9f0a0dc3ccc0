#!/bin/bash
# The speed of locks. It takes under three minutes, needs a quiet machine, and is no part of `make check`.
#
#     locks.sh [ROUNDS [SECONDS]]     default: the median of 7 rounds of 1 s for each figure
#
# Each system has three members on loopback and one disk, and the systems take turns (locks.py). RGKVFS_OLD names a
# build of release 0.4.1; `make releases/0.4.1/rgkvfs` makes it. The comparison with etcd needs two packages:
#
#     apt-get install etcd-server python3-etcd3
. "${top_srcdir:-.}/tests/cluster/lib.sh" || exit 1
old=$(realpath -m "${RGKVFS_OLD:-$builddir/releases/0.4.1}")
[ -x "$old/rgkvd" ] || skip "release 0.4.1 is not built in $old"
command -v etcd >/dev/null && python3 -c 'import etcd3' || skip "etcd-server or python3-etcd3 is not installed"
rounds=${1:-7}
seconds=${2:-1}
limit $((300 + rounds * (${seconds%.*} + 1) * 30))

# begin FIRST_NODE MOUNT…: starts a cluster of three nodes, and its mounts.
begin() {
    local nodes=("$1" $(($1 + 1)) $(($1 + 2))) ports i name
    read -ra ports < <(free_ports 3)
    for i in 0 1 2; do node_addr[${nodes[i]}]=127.0.0.1:${ports[i]}; done
    controllers=127.0.0.1:${ports[0]},127.0.0.1:${ports[1]},127.0.0.1:${ports[2]}
    shards=16
    for i in "${nodes[@]}"; do node_again "$i"; done
    for name in "${@:2}"; do mount_start "$name" || exit 1; done
    echo "101 ${controllers//,/ }" >"$work/$2/.ctrl/join" && settled "$2" || die "the group does not join"
}

etcd_start() {
    local ports i members=
    read -ra ports < <(free_ports 6)
    for i in 0 1 2; do members=$members${members:+,}e$i=http://127.0.0.1:${ports[i + 3]}; done
    for i in 0 1 2; do
        etcd --name "e$i" --data-dir "$work/etcd$i" --initial-cluster "$members" --logger zap --log-level error \
            --listen-client-urls "http://127.0.0.1:${ports[i]}" --advertise-client-urls "http://127.0.0.1:${ports[i]}" \
            --listen-peer-urls "http://127.0.0.1:${ports[i + 3]}" \
            --initial-advertise-peer-urls "http://127.0.0.1:${ports[i + 3]}" >>"$work/etcd.log" 2>&1 </dev/null &
        mount_pids+=($!) # The end of the script kills them.
        disown $!
    done
    etcd_ports=("${ports[@]:0:3}")
}

etcd_start
begin 1 a b
rgkvd=$old/rgkvd rgkvfs=$old/rgkvfs
begin 4 old
python3 -B "$top_srcdir/tests/bench/locks.py" "$work" "$rounds" "$seconds" "${etcd_ports[@]}"
