#!/bin/bash
# An idle volume's mount sleeps between the renewals of its lease.
. "${top_srcdir:-.}/tests/lib/volume-cases-lib.sh" || exit 1
limit 60
one_group
volume_start v db
echo text >"$work/v/file" && sync "$work/v/file"
pid=$(mount_pid v)
sleeps() { awk '$1 == "voluntary_ctxt_switches:" { print $2 }' "/proc/$pid/status"; }
now_ms() { date +%s%3N; }

# Each second the mount wakes for 2.5 renewals, for their replies, and for fewer than 2 replies of the controller. Load
# only makes wake-ups rarer, so it cannot fail the check.
sleep 1
began_ms=$(now_ms)
before=$(sleeps)
sleep 5
rate=$((($(sleeps) - before) * 1000 / ($(now_ms) - began_ms)))
check "the mount wakes at most 12 times a second" test "$rate" -le 12
check "the volume is still usable" sync "$work/v/file"
done_testing
