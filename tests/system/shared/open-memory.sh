#!/bin/bash
# The memory of a mount stays bounded however many files are open, and each keeps its version (open_memory.py).
# With RGKVFS_FULL=1 they are 10,000, and replaced versions outlast the store's grace period. KINDS selects cases.
. "${top_srcdir:-.}/tests/lib/volume-cases-lib.sh" || exit 1
limit "$([ -z "${RGKVFS_FULL:-}" ] && echo 400 || echo 3600)"
ulimit -n 16384 || skip "too few file descriptors"
one_group
hold_timers

# try CASE OPTIONS PATH: runs the case on a new mount, which shows that path of the mount `a`.
try() {
    mount_by "$1" "hard,cache_size=2M$2" env
    CASES="$1*" RGKVFS=$rgkvfs MOUNT_PID=$(mount_pid "$1") SANITIZED=$(sanitized && echo 1) \
        check "$1" cases "$work/$1" "$m$3" <"$top_srcdir/tests/system/shared/open_memory.py"
    check "the mount ends" volume_stop "$1"
}

for kind in ${KINDS:-large_files small_files new_files patched_files directories snapshots ${RGKVFS_FULL:+volumes}}; do
    if [ "$kind" = volumes ]; then try volumes ,volume=v /v; else try "$kind" "" ""; fi
done
done_testing
