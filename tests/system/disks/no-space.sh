#!/bin/bash
# Under a write load, every system call that allocates space fails on all three nodes, with ENOSPC and then with EDQUOT.
# No node exits, and the cluster recovers by itself each time.
. "${top_srcdir:-.}/tests/lib/fault-lib.sh" || exit 1
rounds=1
[ -z "$full" ] || rounds=8
limit $((60 + 60 * rounds))
node_options=(--snapshot-bytes 1000000)
nodes_start 3
mount_start a "timeout=10" || exit 1
m=$work/a
join_all 101 || exit 1
head -c 900000 /dev/urandom >"$work/blob"

can_write() { timeout 10 bash -c "echo more >'$m/more'"; }
write_much() {
    for ((i = 0; ; i = (i + 1) % 12)); do cp "$work/blob" "$m/blob$i"; echo line >>"$m/log"; done 2>/dev/null
}
all_run() { local i; for i in 1 2 3; do kill -0 "${node_pid[$i]}" || return 1; done; }

for errno in 28 122; do # ENOSPC, EDQUOT
    for i in 1 2 3; do
        node_kill $i TERM
        RGKV_FAULT_ERROR=$errno RGKV_FAULT_TIMES=0 RGKV_FAULT_CALLS=wct RGKV_FAULT_PATH=$work/node$i/replicas \
            RGKV_FAULT_WHILE=$work/full LD_PRELOAD=$faults node_again $i
    done
    check "they are there" wait_until 20 can_write
    write_much &
    writer=$!
    check_extents 1 1
    for ((round = 1; round <= rounds; round++)); do
        touch "$work/full"
        sleep 4
        rm "$work/full"
        check "errno $errno, round $round: they go on" wait_until 20 can_write
        check "and all of them run" all_run
    done
    kill "$writer"
    wait "$writer" 2>/dev/null
done
done_testing
