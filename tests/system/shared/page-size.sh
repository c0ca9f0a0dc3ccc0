#!/bin/bash
# Limits that the kernel derives from its page size: appends stay in one piece up to the manual's bounds, also with
# cache=S, and the limit of an ACL is the same everywhere. tests/arm64.sh runs this with pages of 16 KiB, too.
. "${top_srcdir:-.}/tests/lib/volume-cases-lib.sh" || exit 1
limit 60
module=$top_srcdir/tests/system/shared/page_size.py

one_group
for cache in 0 1; do
    mount_start "m$cache" "acl,cache=$cache" || exit 1
    check "with cache=$cache" cases "$work/m$cache" "$m" <"$module"
done
volume_start volume db
CASES='any_*' check "in a volume" cases "$work/volume" "$m/db" <"$module"
done_testing
