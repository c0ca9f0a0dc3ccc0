#!/bin/bash
# A node deletes and starts on a full file system that compresses and copies on write (P29).
# tests/long/file-systems.sh also runs ZFS and f2fs.
. "${top_srcdir:-.}/tests/lib/cluster-lib.sh" || exit 1
. "$top_srcdir/tests/lib/file-systems-lib.sh"
limit 600
fs=btrfs device=$work/image
truncate -s 1G "$device"
disk_format && disk_mount compress || skip "no loop device with $fs"
node_begin
check_deletion_on_full_disk 20
check_start_on_full_disk
check_recovery_with_room
done_testing
