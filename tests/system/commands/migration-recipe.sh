#!/bin/bash
# The migration recipe of rgkv-vms(7) passes --unsafe to libvirt only if no disk of the guest is local. A function plays
# virsh, with the output of libvirt 9.0; tests/long/guests.sh migrates a real guest.
. "${top_srcdir:-.}/tests/lib/lib.sh" || exit 1
recipe=$(example vms/libvirt-2) || exit 1

# migrates DISK…: true if the recipe migrates a guest with these disks.
migrates() {
    local disks=("$@")
    # shellcheck disable=SC2317 # The recipe calls it.
    virsh() {
        [ "$1" != migrate ] || { echo migrated && return; }
        [ ${#disks[@]} != 0 ] && printf ' %s\n' "${disks[@]}" ""
    }
    [ "$(eval "$recipe" 2>"$work/said")" = migrated ]
}
shared="file      disk    vda   /mnt/kv/web/disk"
check "shared disks migrate" migrates "$shared" "file      cdrom   hda   -" "network   disk    vdc   pool/image"
check_fails "a local image stops the migration" migrates "$shared" "file      disk    vdb   /var/lib/libvirt/data"
check "the recipe names that image" grep -q /var/lib/libvirt/data "$work/said"
check_fails "so does a local device" migrates "block     disk    vdb   /dev/vg/data" "$shared"
check_fails "and a listing that fails" migrates
done_testing
