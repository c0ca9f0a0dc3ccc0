#!/bin/bash
# O_DIRECT requests that bypass the write buffer run concurrently, with the same guarantees as buffered requests.
. "${top_srcdir:-.}/tests/lib/cases-lib.sh" || exit 1
limit 180
[[ $(uname -m) =~ ^(x86_64|aarch64|riscv64)$ ]] || skip "direct.py lacks the numbers of this machine's system calls"
hold_timers
cluster_start 1
mount_start a hard && join_all 101 && mount_start b hard || exit 1

check "direct I/O" cases "$work/a" "$work/b" "${node_pid[1]}" "$(mount_pid a)" \
    <"$top_srcdir/tests/system/shared/direct.py"
done_testing
