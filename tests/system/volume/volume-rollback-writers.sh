#!/bin/bash
# No descriptor that was open during a rollback changes the restored files (V20).
. "${top_srcdir:-.}/tests/lib/cluster-lib.sh" || exit 1
limit 120
cluster_start 1
mount_start a && mount_start b && join_all 101 || exit 1
check "each kind of write fails until the file is opened again" \
    python3 "$top_srcdir/tests/system/volume/open_writers.py" "$work/a" "$work/b" "$rgkvfs" volume
check "the error log names the cause" grep -q "opened before a rollback" "$work/b/.ctrl/error"
done_testing
