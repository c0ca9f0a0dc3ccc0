#!/bin/bash
# A mount that starts before its cluster has a founding format gets the same file handles as later mounts (V18). A new
# cluster lacks that format only for a moment, so the test uses an empty cluster of release 0.1.0, which lacks it until
# its upgrade.
#
# `make check-upgrades` builds the old release and runs this. RGKVFS_OLD names another directory with that build.
. "${top_srcdir:-.}/tests/lib/lib.sh" || exit 1
old=$(realpath -m "${RGKVFS_OLD:-$builddir/releases/0.1.0}")
[ -x "$old/rgkvd" ] || skip "release 0.1.0 is not built in $old"
limit 100
old_format=1
. "$top_srcdir/tests/lib/upgrade-nodes-lib.sh" || exit 1
. "$top_srcdir/tests/lib/handles-lib.sh" || exit 1

rgkvd=${node_program[old]} cluster_start 1
mount_start a || exit 1
must stat "$work/a" "$work/a/.ctrl/version" >/dev/null
node_kill 1 TERM
node_start 1
check "the node gets the new format" wait_until 20 has_new_format 1
join_all 101 || exit 1
make_tree "$work/a/tree"
must handles take "$work/a/tree" "$work/saved"
mount_start b || exit 1
check "a later mount has the same handles" has_handles "$work/b/tree" "$work/saved"
done_testing
