#!/bin/bash
# A data directory of release 0.16.0 (commit 7567421d) can be opened. It has all that release-0.8.0.sh checks, and a
# volume with extents and a dead owner. Its group was recovered after the loss of a quorum, and its file handles are
# those of this cluster alone (V18). make-release-data.sh made release-0.16.0.tar.gz.
. "${top_srcdir:-.}/tests/lib/own-net.sh" # The node needs the address that it had.
. "${top_srcdir:-.}/tests/lib/cases-lib.sh" || exit 1
. "$top_srcdir/tests/lib/release-lib.sh"
. "$top_srcdir/tests/lib/extents-lib.sh"
. "$top_srcdir/tests/lib/handles-lib.sh"
limit 200

for name in first second; do extents pattern $name >"$twin/$name"; done

open_release 0.16.0
check "the status still reports the recovery" wait_until 30 status_says "lost in a recovery by group 101"
mount_start export nfs || exit 1
check_same "a file keeps its handle" "$(handles show "$work/export" greeting)" "$(xattr "$m/greeting" user.handle)"
mount_stop export
check_extent_volume first second
check_later_release
done_testing
