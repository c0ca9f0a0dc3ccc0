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
check "the files are whole" diff -r "$twin" "$m/db"
check "the directory gets the new format" wait_until 20 has_new_format
check "a verification finds each extent" copies_agree

mount_start v volume=db,wait=60 || exit 1
check "a new owner reads the files" diff -r "$twin" "$v"
check "old extents are punched" punch logged
for directory in "$twin" "$v"; do patch_at "$directory/punched" $(((128 << 10) - 3)) "over the hole's edge"; done
check "a large file is written" store random 2M
check "the volume is released" "$rgkvfs" umount "$v"
node_kill 1
node_start 1
check "old and new data outlast a kill" diff -r "$twin" "$m/db"
check "a verification still finds each extent" wait_until 30 copies_agree
check "the volume can be deleted" rm -r "$m/db"

check_later_release
done_testing
