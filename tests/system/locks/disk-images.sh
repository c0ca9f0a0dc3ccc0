#!/bin/bash
# QEMU's tools use raw and qcow2 images through two mounts, as the hosts of rgkv-vms(7) do: a second writer, a frozen
# host, a limit, discards, a snapshot, and an image in another mount's volume. tests/long/guests.sh runs real guests.
. "${top_srcdir:-.}/tests/lib/cases-lib.sh" || exit 1
command -v qemu-io >/dev/null || skip "qemu-utils is not installed"
limit 300
cluster_start 1
mount_start a hard && join_all 101 && mount_start b hard && mount_start owner volume=owned,hard || exit 1

check "disk images" cases "$work/a" "$work/b" "$(mount_pid b)" "$work/owner" \
    <"$top_srcdir/tests/system/locks/disk_images.py"
done_testing
