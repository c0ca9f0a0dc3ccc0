#!/bin/bash
# The write-back of a mapping undoes no change of another mount and changes no size, and only one mount at a time
# changes a file through a mapping without locks.
. "${top_srcdir:-.}/tests/lib/cases-lib.sh" || exit 1
export PYTHONDONTWRITEBYTECODE=1
limit 200
cluster_start 1
mount_start a && mount_start b && mount_start cached cache=600 && join_all 101 || exit 1

run() { CASES=$1 cases "$work/a" "$work/$2" "$rgkvfs" <"$top_srcdir/tests/system/locks/mapping_cases.py"; }
check "write-back on a mount that caches" run 'write_back_*' cached
if kernel_is_at_least 6.6; then
    check "all cases" run '*' b
else
    echo "not tried: shared mappings without cache=SECONDS"
fi
done_testing
