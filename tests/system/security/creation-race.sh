#!/bin/bash
# A new file that another mount has beaten to its name joins that mount's file only if its creator could have opened it.
. "${top_srcdir:-.}/tests/lib/cases-lib.sh" || exit 1
limit 180
has setfacl "access control lists" || done_testing
hold_timers
cluster_start 1 1 64
mount_start winner allow_other || exit 1
join_all 101 || exit 1

for options in cache=0 cache=3600 commit=close ${RGKVFS_FULL:+cache=kernel}; do
    mount_start creator allow_other,$options || exit 1
    check "$options" cases "$work/creator" "$work/winner" "$rgkvfs" \
        <"$top_srcdir/tests/system/security/creation_race.py"
    mount_stop creator
done
done_testing
