#!/bin/bash
# The speed of locks. It takes under three minutes, needs a quiet machine, and is no part of `make check`.
#
#     locks.sh [ROUNDS [SECONDS]]     default: the median of 7 rounds of 1 s for each figure
#
# Each system has three members on loopback and one disk, and the systems take turns (locks.py). The comparison with
# etcd needs two packages:
#
#     apt-get install etcd-server python3-etcd3
. "${top_srcdir:-.}/tests/bench/figures-lib.sh" || exit 1
command -v etcd >/dev/null && python3 -c 'import etcd3' || skip "etcd-server or python3-etcd3 is not installed"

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
old_cluster_begin
cluster_begin 1 a b
python3 -B "$top_srcdir/tests/bench/locks.py" "$work" "${etcd_ports[@]}"
