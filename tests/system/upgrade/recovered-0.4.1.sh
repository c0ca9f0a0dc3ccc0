#!/bin/bash
# A cluster that release 0.4.1 recovered, and that was then killed, opens with all its files (archive-lib.sh).
. "${top_srcdir:-.}/tests/lib/own-net.sh" # The nodes need the addresses that they had.
. "${top_srcdir:-.}/tests/lib/cases-lib.sh" || exit 1
. "$top_srcdir/tests/lib/archive-lib.sh"
limit 300

check_archive recovered 0.4.1
done_testing
