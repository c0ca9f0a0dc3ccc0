#!/bin/bash
# LMDB loses no commit when an environment passes to another mount, even if the first mount has died.
. "${top_srcdir:-.}/tests/lib/cases-lib.sh" || exit 1
python3 -c 'import lmdb' 2>/dev/null || skip "python3-lmdb is not installed"
export PYTHONDONTWRITEBYTECODE=1
limit 120
options=timeout=60
kernel_is_at_least 6.6 || options+=,cache=1 # LMDB needs shared mappings.

cluster_start 1
mount_start a "$options" && mount_start b "$options" && join_all 101 || exit 1
check "the cases" cases "$work/a" "$work/b" "$(mount_pid b)" <"$top_srcdir/tests/system/locks/lmdb_cases.py"
done_testing
