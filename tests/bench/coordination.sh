#!/bin/bash
# Watches, inotify and transactions beside etcd. It takes under two minutes, needs a quiet machine, and is no part of
# `make check`. Each line has a figure and its target (coordination.py).
#
#     coordination.sh [ROUNDS [SECONDS]]     default: the median of 5 rounds of 1 s for each figure; whole seconds
#
# Both systems have three members on one disk, and take turns. etcd's clients talk to its leader. Ours are programs on
# a mount, so their transactions share one connection, and so do etcd's. ONLY='watch watchers' selects some of the
# parts in the last lines.
#
#     apt-get install etcd-server nghttp2-client curl
. "${top_srcdir:-.}/tests/lib/cluster-lib.sh" || exit 1
. "$top_srcdir/tests/bench/peers-lib.sh" || exit 1
over_tcp
export BENCH_ROUNDS=${1:-5} BENCH_SECONDS=${2:-1}
limit $((200 + BENCH_ROUNDS * BENCH_SECONDS * 30))
txn_clients=16
status=0

measure() { python3 -B "$top_srcdir/tests/bench/coordination.py" "$work" "$etcd_leader" "$@" || status=1; }

watch() { measure watch_delay; }
inotify() { measure inotify_delay; }
watchers() { measure watchers 1000; }

transactions() {
    local round
    measure prepare_transactions
    for ((round = 0; round < BENCH_ROUNDS; round++)); do
        etcd_rate Txn "$work/etcd.txn" 1 $txn_clients "$BENCH_SECONDS" >>"$work/rates.etcd" || die "etcd fails"
        measure transaction_rate $txn_clients >>"$work/rates.rgkvfs"
    done
    measure report_transactions $txn_clients
}

etcd_begin || skip "etcd is needed"
nodes_start 3
mount_start a allow_other && mount_start b allow_other && join_all 101 || exit 1
echo "$(date +%F), $(nproc) cores, etcd $(etcd --version | sed -n 's/etcd Version: //p')," \
    "median of $BENCH_ROUNDS rounds of $BENCH_SECONDS s"
for part in ${ONLY:-watch inotify transactions watchers}; do "$part"; done
exit $status
