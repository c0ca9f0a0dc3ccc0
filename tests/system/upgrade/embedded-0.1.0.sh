#!/bin/bash
# A private store of release 0.1.0, whose mount and node were killed, opens with all its files (archive-lib.sh).
. "${top_srcdir:-.}/tests/lib/own-net.sh" # The node needs the address that it had.
. "${top_srcdir:-.}/tests/lib/cases-lib.sh" || exit 1
. "$top_srcdir/tests/lib/archive-lib.sh"
limit 300

check_archive embedded 0.1.0
done_testing
