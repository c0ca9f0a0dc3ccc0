#!/bin/bash
# SQLite from two mounts loses no acknowledged commit: with a rollback journal and in WAL mode, in a directory and in
# the root, and when the first mount is killed, frozen or cut off in the middle of a commit (sqlite_faults.py).
#
# The short form places each fault at three system calls; RGKVFS_FULL=1 places it at every one. ONLY='wal root cut*'
# selects cases. With LOCKS=local the mounts get that option, and the test fails.
. "${top_srcdir:-.}/tests/lib/own-net.sh"
. "${top_srcdir:-.}/tests/lib/lib.sh" || exit 1
if [ -n "${RGKVFS_FULL:-}" ]; then limit 1800; else limit 300; fi
ip link set lo up
options=timeout=120${LOCKS:+,locks=$LOCKS}
kernel_is_at_least 6.6 || options+=,cache=1 # WAL mode needs shared mappings.

cluster_start 1
mount_start second "$options" || exit 1
join_all 101 || exit 1
check "no commit is lost" \
    python3 -B "$top_srcdir/tests/system/locks/sqlite_faults.py" "$rgkvfs" "$controllers" "$options" "$work"
done_testing
