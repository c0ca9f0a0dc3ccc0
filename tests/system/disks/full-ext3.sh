#!/bin/bash
# A node holds its ballast and its headroom on a file system without fallocate (P29).
# tests/long/file-systems.sh also runs ZFS and f2fs.
. "${top_srcdir:-.}/tests/lib/cluster-lib.sh" || exit 1
. "$top_srcdir/tests/lib/file-systems-lib.sh"
limit 600
fs=ext3 device=$work/image
truncate -s 320M "$device"
disk_format && disk_mount defaults || skip "no loop device with $fs"
node_begin
check_deletion_on_full_disk 20
check_start_on_full_disk
check_recovery_with_room
done_testing
