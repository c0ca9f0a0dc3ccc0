#!/bin/bash
# A data directory of release 0.8.0 (commit eb91c285) can be opened. It has all that the data of release 0.4.1 has, and
# snapshots, inode numbers, lifetimes and locks. make-release-data.sh made release-0.8.0.tar.gz.
. "${top_srcdir:-.}/tests/lib/own-net.sh" # The node needs the address that it had.
. "${top_srcdir:-.}/tests/lib/cases-lib.sh" || exit 1
. "$top_srcdir/tests/lib/release-lib.sh"
limit 150

open_release 0.8.0
check_later_release
done_testing
