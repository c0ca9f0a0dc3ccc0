#!/bin/bash
# A table recovers from one ENOSPC or EDQUOT: the node then takes a large file, and has every file after a kill -9.
. "${top_srcdir:-.}/tests/lib/fault-lib.sh" || exit 1
limit 120
node_options=(--snapshot-bytes 3000000) # the small files go through the write buffers
nodes_start 1 1
mount_start a "timeout=10" || exit 1
m=$work/a
join_group 101 1 || exit 1
mixed_data 250K >"$work/small"
mixed_data 30M >"$work/large"
n=0

add() { cp "$work/small" "$m/f$((n + 1))" 2>/dev/null && n=$((n + 1)); }
complaints() { grep -c "table cannot be flushed\|table's disk is full" "$work/node1.log"; }
table_complains() { add; [ "$(complaints)" -gt "$1" ]; }
put_large() { cp "$work/large" "$m/$1" 2>/dev/null; }
all_are_there() { for ((k = 1; k <= n; k++)); do cmp "$work/small" "$m/f$k" || return 1; done; }

for errno in 28 122; do # ENOSPC, EDQUOT
    node_kill 1 TERM
    RGKV_FAULT_ERROR=$errno RGKV_FAULT_TIMES=0 RGKV_FAULT_CALLS=w RGKV_FAULT_PATH=.sst \
        RGKV_FAULT_WHILE=$work/full LD_PRELOAD=$faults node_again 1
    check "the node serves" wait_until 20 add
    touch "$work/full"
    check "errno $errno reaches the table" wait_until 30 table_complains "$(complaints)"
    check "reads go on" all_are_there
    rm "$work/full"
    check "a large file is taken afterwards" wait_until 20 put_large "large$errno"
    check "and a small one" wait_until 20 add
    check_extents 1 10
    check "by the same process" kill -0 "${node_pid[1]}"
    node_kill 1
    node_again 1
    check "the large file outlives a kill" cmp "$work/large" "$m/large$errno"
    check "and so do the $n small ones" all_are_there
done
done_testing
