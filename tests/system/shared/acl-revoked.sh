#!/bin/bash
# An entry that another mount has removed from an ACL no longer grants access, whichever call renews the attributes in
# the kernel.
. "${top_srcdir:-.}/tests/lib/cases-lib.sh" || exit 1
limit 120
cluster_start 1 1 64
mount_start other acl,allow_other,cache=none || exit 1
join_all 101 || exit 1

for cache in 0 kernel 3600; do
    mount_start reader acl,allow_other,cache=$cache || exit 1
    check "cache=$cache" cases "$work/other" "$work/reader" $cache <"$top_srcdir/tests/system/shared/acl_revoked.py"
    mount_stop reader
done
done_testing
