#!/bin/bash
# A cluster is founded in the first format, and switches a moment later. A mount that starts in that moment has all
# features at once, and never asks for an upgrade.
. "${top_srcdir:-.}/tests/lib/cluster-lib.sh" || exit 1
limit 100

# A slow log makes the moment long enough for the mount to meet it.
RGKV_FAULT_DELAY_MS=300 RGKV_FAULT_CALLS=s RGKV_FAULT_TIMES=0 RGKV_FAULT_PATH=.wal \
    LD_PRELOAD=$(realpath "$builddir/tests/tools/faults.so") nodes_start 1
mount_start a || exit 1
m=$work/a

check_same "it lists the volumes" "$(cat "$m/.ctrl/json/volumes" 2>&1)" "[]"
check "it lists the locks" "$rgkvfs" locks "$m"
check "it lists the snapshots" "$rgkvfs" snapshots "$m"
check "it lists the machines" cat "$m/.ctrl/machines"
done_testing
