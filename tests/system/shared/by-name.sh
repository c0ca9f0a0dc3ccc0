#!/bin/bash
# A call by name never fails with ESTALE while others replace or remove its file, and never reaches a file whose
# permissions the kernel has not checked (fuse/shared/open/replaced.h).
. "${top_srcdir:-.}/tests/lib/cases-lib.sh" || exit 1
limit 300
one_group
mount_start b allow_other && mount_start cached allow_other,cache=60 && mount_start kernel cache=kernel || exit 1
run() { CASES=$2 check "$1" cases "$3" "$4" <"$top_srcdir/tests/system/shared/by_name.py"; }

run "the others use another mount" '*' "$work/b" "$m"
run "the others use the same mount" 'calls_on_a_replaced_file*' "$m" "$m"
run "the kernel caches names" '*_file_*' "$work/cached" "$m"
[ -z "${RGKVFS_FULL:-}" ] || run "the kernel caches names under leases" 'calls_*' "$work/kernel" "$m"
done_testing
