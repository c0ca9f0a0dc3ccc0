#!/bin/bash
# Every order of a few system calls by two or three processes on two mounts gives a result that rgkvfs(8) allows
# (orders.py).
#
#     tests/system/shared/orders.sh                        the short form; with RGKVFS_FULL=1 the long one
#     tests/system/shared/orders.sh long PART/PARTS        a part of the long form, such as 3/20
#     tests/system/shared/orders.sh small|large CALL...    one order, as a failure prints it
. "${top_srcdir:-.}/tests/lib/lib.sh" || exit 1
if [ $# = 0 ]; then
    if [ -n "${RGKVFS_FULL:-}" ]; then set -- long; else set -- short; fi
fi
if [ "$1" = long ]; then limit 14400; else limit 600; fi
hold_timers
cluster_start 1
export RGKV_PAUSES=$work/pauses
mount_start a hard || exit 1
mount_start b hard || exit 1
mount_start c hard,cache=none || exit 1
join_all 101 || exit 1
check "all results follow the manual" python3 "$top_srcdir/tests/system/shared/orders.py" "$work"/{a,b,c} "$@"
done_testing
