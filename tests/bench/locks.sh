#!/bin/bash
# The speed of locks. It takes under three minutes, needs a quiet machine, and is no part of `make check`.
#
#     locks.sh [ROUNDS [SECONDS]]     default: the median of 7 rounds of 1 s for each figure
#
# Each system has three members on loopback and one disk, and the systems take turns (locks.py).
#
#     apt-get install etcd-server nghttp2-client curl
. "${top_srcdir:-.}/tests/bench/figures-lib.sh" || exit 1
. "$top_srcdir/tests/bench/peers-lib.sh" || exit 1

etcd_begin || skip "etcd is needed"
old_cluster_begin
cluster_begin 1 a b
python3 -B "$top_srcdir/tests/bench/locks.py" "$work" "$etcd_leader"
