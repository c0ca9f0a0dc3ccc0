#!/bin/bash
# Transactions over three groups of real daemons, while nodes and a mount are killed and a shard moves. Each happens
# once or not at all, and no reader or snapshot sees half of one.
. "${top_srcdir:-.}/tests/lib/cluster-lib.sh" || exit 1
limit 240
nodes_start 3 3 64
for name in a b victim; do mount_start $name timeout=60 || exit 1; done
m=$work/a
for gid in 100 101 102; do echo "$gid ${controllers//,/ }" >"$m/.ctrl/join"; done
settled a || exit 1

transfers() { python3 -B "$top_srcdir/tests/system/coordination/transfers.py" "$@"; }
place() { echo "$(shard_of "$m/bank$1") $2" >"$m/.ctrl/move"; }
done_by() { grep -c ' done$' "$work/$1.log"; }
has_done() { [ "$(done_by "$1")" -ge "$2" ]; }
goes_on() { check "transfers go on $1" wait_until 90 has_done b $(($(done_by b) + 5)); }
# Each node has reported, and none has a part.
all_ended() { [ "$(grep -c '^rgkv_node_txn_open_parts.* 0$' "$m/.ctrl/metrics")" = 3 ]; }
snapshot_is_whole() {
    check "snapshot $1 is taken" mkdir "$m/.snapshots/$1"
    check "snapshot $1 has whole transfers" transfers check "$work/b/.snapshots/$1"
}

for i in 0 1 2; do
    mkdir "$m/bank$i" && : >"$m/bank$i/account"
    place $i 10$i
done
settled a || exit 1
check_same "the accounts are in three shards" "$(for i in 0 1 2; do shard_of "$m/bank$i"; done | sort -u | wc -l)" 3

pids=()
for name in a b victim; do
    : >"$work/$name.log"
    transfers write "$work/$name" $name "$work/$name.log" "$work/stop" &
    pids+=($!)
done
transfers read "$work/b" "$work/stop" &
pids+=($!)
goes_on "at first"
snapshot_is_whole calm

for gid in 100 101 102; do
    node=$(leader_of $gid)
    node_kill "$node"
    goes_on "without the leader of group $gid"
    node_again "$node"
    check "its node is back" wait_until 60 all_up 3
done
snapshot_is_whole later

check "the third mount takes part" wait_until 90 has_done victim 1
kill -KILL "$(mount_pid victim)"
goes_on "without a mount"
place 0 101 && place 1 102
settled a
goes_on "after a move"

for i in 1 2 3; do node_kill $i; done
for i in 1 2 3; do node_again $i; done
goes_on "after all nodes were killed"

: >"$work/stop"
for pid in "${pids[@]}"; do check "a writer or the reader ends without an error" wait "$pid"; done
check "all transactions end" wait_until 60 all_ended
check "each has happened as it was reported" transfers check "$m" "$work"/{a,b,victim}.log
echo "transfers: $(cat "$work"/{a,b,victim}.log | cut -d ' ' -f 2 | sort | uniq -c | xargs)"
done_testing
