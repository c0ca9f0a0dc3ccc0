#!/bin/bash
# A cluster of release 0.14.0 that was killed during a move and a rename opens with all its files (archive-lib.sh).
. "${top_srcdir:-.}/tests/lib/own-net.sh" # The nodes need the addresses that they had.
. "${top_srcdir:-.}/tests/lib/cases-lib.sh" || exit 1
. "$top_srcdir/tests/lib/archive-lib.sh"
limit 300

check_archive cluster 0.14.0
done_testing
