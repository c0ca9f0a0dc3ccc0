#!/bin/bash
# A long-lived descriptor shows another mount's changes in place, also to io_uring. A reread shows a replacement, also
# after sendfile or a mapping (follow_calls.py). The run on ext4 checks the cases themselves.
. "${top_srcdir:-.}/tests/lib/cases-lib.sh" || exit 1
limit 120
uring=uring
python3 -c 'import uring_help; uring_help.Ring()' 2>/dev/null || { uring=none && not_tried "io_uring: there is none"; }
ext4_start
one_group
mount_start b && mkdir "$m/data" || exit 1

check "on ext4" cases "$ext4" "$ext4" "$uring" <"$top_srcdir/tests/system/shared/follow_calls.py"
check "on two mounts" cases "$m/data" "$work/b/data" "$uring" <"$top_srcdir/tests/system/shared/follow_calls.py"
done_testing
