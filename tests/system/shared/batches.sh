#!/bin/bash
# Programs that read many small files get them in batches: round trips, freshness, and the limits of the prefetch.
# RGKVFS_FULL=1 also reads directories of 20,000 and 200,000 files.
. "${top_srcdir:-.}/tests/lib/cases-lib.sh" || exit 1
limit 300
[ -z "${RGKVFS_FULL:-}" ] || limit 1800
nodes_as_another_user
cluster_start 1
mount_start a && join_all 101 && mount_start b allow_other || exit 1

# run_cases WRITER READER PATTERN
run_cases() {
    CASES=$3 check "cases on $2" cases "$work/$1" "$work/$2" <"$top_srcdir/tests/system/shared/batches.py"
}
run_cases a b 'default_*'

mount_start small cache_size=1M || exit 1
run_cases a small 'small_cache_*'

mount_start kernel cache=kernel || exit 1
run_cases a kernel '*_in_the_middle_*'

mkdir "$work/a/app" && invite tenant app && mount_start tenant "key=$work/keys/tenant,allow_other" || exit 1
mount_start app prefix=app || exit 1
run_cases app tenant '*_tree_*'
done_testing
