#!/bin/bash
# A data directory of release 0.14.0 (commit 023eb32f) can be opened. It has all that release-0.8.0.sh checks, and a
# volume with a dead owner. The volume's extent files have holes, one of them is still a segment of the log, and a
# removed file waits for its collection. make-release-data.sh made release-0.14.0.tar.gz.
. "${top_srcdir:-.}/tests/lib/own-net.sh" # The node needs the address that it had.
. "${top_srcdir:-.}/tests/lib/cases-lib.sh" || exit 1
. "$top_srcdir/tests/lib/release-lib.sh"
. "$top_srcdir/tests/lib/extents-lib.sh"
limit 200

for name in punched logged; do extents pattern $name >"$twin/$name"; done
for kib in 128 1152; do fallocate -p -o ${kib}K -l 640K "$twin/punched"; done
check "the archive has an extent file that is also a segment" \
    grep -q '\.wal link to .*\.ext$' <(tar -tvf "$top_srcdir/tests/data/release-0.14.0.tar.gz")

open_release 0.14.0
check "extent files have holes" extents holes "$work"/node1/replicas/101-*
check_extent_volume logged punched
check_later_release
done_testing
