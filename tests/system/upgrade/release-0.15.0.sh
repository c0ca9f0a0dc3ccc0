#!/bin/bash
# A data directory of release 0.15.0 (commit 70fc5b91) can be opened. It has all that release-0.8.0.sh checks, and a
# volume with a dead owner. Its member was rebuilt from another node, so the extents are in own segments (P130), where
# one block was damaged and repaired (P131). make-release-data.sh made release-0.15.0.tar.gz.
. "${top_srcdir:-.}/tests/lib/own-net.sh" # The node needs the address that it had.
. "${top_srcdir:-.}/tests/lib/cases-lib.sh" || exit 1
. "$top_srcdir/tests/lib/release-lib.sh"
. "$top_srcdir/tests/lib/extents-lib.sh"
limit 200

for name in copied repaired; do extents pattern $name >"$twin/$name"; done

open_release 0.15.0
check "the member has an own segment" test -n "$(extent_files 1 -name '8*')"
check_extent_volume copied repaired
check_later_release
done_testing
