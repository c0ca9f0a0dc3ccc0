#!/bin/bash
# Everyday programs need few round trips and fetch few bytes, and what the cache keeps for them is never stale.
. "${top_srcdir:-.}/tests/lib/cases-lib.sh" || exit 1
limit 240
has setfacl "ACLs" || skip "there is no setfacl"
cluster_start 1 1 256
mount_start a allow_other && join_all 101 && mount_start b allow_other || exit 1
check "the cases" cases "$work/a" "$work/b" <"$top_srcdir/tests/system/shared/round_trips.py"
done_testing
