# Three hosts with systemd, sshd, libvirt, a node and a mount, and the emulated guest `web` (guest-init.sh). Bash.
#
#     . "$(dirname "$0")/../lib/libvirt-lib.sh"   # installs libvirt, and fetches a kernel
#     hosts_start BUILD_DIRECTORY                 # each host has /web.img
#     writes_on 2                                 # the guest on host 2 syncs further records
#     in_guest 2 "fstrim /"
#
# $work/console-HOST has all that the guest has printed there, and outlasts a power cut of the host.
. "$(dirname "${BASH_SOURCE[0]}")/kernel-lib.sh"
if [ -z "${RGKVFS_INSIDE:-}" ] && [ "$(id -u)" = 0 ]; then
    for option in --vm --guests; do sh "$(dirname "${BASH_SOURCE[0]}")/../packages.sh" $option || exit 1; done
    RGKVFS_GUEST_KERNEL=$(kernel_fetch 6.1) || { echo "SKIP: $RGKVFS_GUEST_KERNEL"; exit 77; }
    export RGKVFS_GUEST_KERNEL
fi
. "$(dirname "${BASH_SOURCE[0]}")/distros-lib.sh"

# ---- the guest's files ----

busybox_system() {
    mkdir -p "$1"/{bin,dev,proc,root}
    cp /bin/busybox "$1/bin"
    ln -s busybox "$1/bin/sh"
    for applet in insmod mount switch_root stty sync; do ln -s busybox "$1/bin/$applet"; done
    install "$source/tests/lib/guest-init.sh" "$1/init"
}

make_guest_files() {
    mkdir "$work/guest"
    cp "$RGKVFS_GUEST_KERNEL/vmlinuz" "$work/guest"
    busybox_system "$work/initrd"
    kernel_copy_modules "$RGKVFS_GUEST_KERNEL" "$work/initrd/modules" virtio_pci virtio_blk crc32c_generic ext4
    (cd "$work/initrd" && find . | cpio --quiet -o -H newc) >"$work/guest/initrd"
    busybox_system "$work/system"
    head -c 1M /dev/urandom >"$work/system/noise"
    : >"$work/system/records"
    mke2fs -q -t ext4 -b 4096 -d "$work/system" "$work/web.img" 64M >/dev/null
}

# ---- hosts ----

# The pipes of the serial line and the node's small disk lie outside the host.
prepare_outside() {
    cp -r "$work/guest" "$work/guest-$1"
    mkfifo -m 666 "$work/guest-$1"/serial.{in,out}
    cat <>"$work/guest-$1/serial.out" >>"$work/console-$1" &
    mount --mkdir -t tmpfs -o size=600M,mode=755 tmpfs "$work/disk-$1"
    printf '%s\n' "$work/guest-$1 /srv/guest" "$work/disk-$1 /srv/disk" >"$work/binds-$1"
}

# virt-install gets further arguments for a small guest without a boot loader. None of them concerns the disk.
prepare_inside() {
    local root=$work/$1/root
    cp "$work/web.img" "$root"
    cp "$work"/keys/{id_ed25519,known_hosts} "$root/root/.ssh"
    cat >"$root/usr/local/bin/virt-install" <<'END'
#!/bin/sh
exec /usr/bin/virt-install "$@" --quiet --virt-type qemu --memory 160 --vcpus 1 --cpu qemu64 --machine pc \
    --network none --graphics none --controller usb,model=none --channel none --serial pipe,path=/srv/guest/serial \
    --boot 'kernel=/srv/guest/vmlinuz,initrd=/srv/guest/initrd,kernel_args=console=ttyS0 quiet no_timer_check'
END
    chmod +x "$root/usr/local/bin/virt-install"
    echo 'RGKVD_OPTIONS="--memory-bytes 64M"' >"$root/etc/default/rgkvd"
    echo 'host_uuid_source = "machine-id"' >>"$root/etc/libvirt/libvirtd.conf" # The hosts share one mainboard.
    echo 'cgroup_controllers = []' >>"$root/etc/libvirt/qemu.conf"
    echo 'max_core = 0' >>"$root/etc/libvirt/qemu.conf"
    on "$1" systemctl -q enable --now libvirtd
}

form_cluster() {
    local token
    token=$(on 1 rgkvfs init --data /srv/disk/rgkv /mnt/kv | grep -o 'rgkv1-[^ ]*') &&
        on 2 rgkvfs connect --data /srv/disk/rgkv "$token" /mnt/kv >/dev/null &&
        on 3 rgkvfs connect --data /srv/disk/rgkv "$token" /mnt/kv >/dev/null
}

hosts_start() {
    make_guest_files
    all prepare_outside
    distros_start debian12 debian12 debian12
    step "make install" install_build "$1"
    step "libvirt starts" all prepare_inside
    step "the hosts form a cluster" form_cluster
}

# set_frozen HOST 1|0
set_frozen() {
    local cgroup
    for cgroup in "$cgroups/$1".*; do
        echo "$2" >"$cgroup/cgroup.freeze"
    done
}

# ---- the running guest ----

virsh_on() { on "$1" timeout 300 virsh -q "${@:2}"; }
state_is() { [[ $(virsh_on "$1" domstate --reason web) == "$2"* ]]; }
# explain HOST: prints what is known about a guest that has not done what it should, and fails.
explain() {
    tail "$work/console-$1"
    virsh_on "$1" domstate --reason web
    on "$1" tail /mnt/kv/.ctrl/error
    return 1
}
# reaches_state HOST STATE: polls slowly, because each start of virsh is costly.
reaches_state() { wait_until 180 slowly state_is "$@" || explain "$1"; }
slowly() { "$@" || { sleep 1; return 1; }; }

count_synced() { grep -ac '^synced' "$work/console-$1" || true; }
has_synced() { [ "$(count_synced "$1")" -ge "$2" ]; }
writes_on() { wait_until 240 has_synced "$1" $(($(count_synced "$1") + 5)) || explain "$1"; }

n_commands=0
send_to_guest() { printf '\n%s\n' "$((++n_commands)) $2" 1<>"$work/guest-$1/serial.in"; }
in_guest() {
    send_to_guest "$@"
    wait_until 240 grep -aq "^command $n_commands: status [0-9]" "$work/console-$1" &&
        grep -aq "^command $n_commands: status 0" "$work/console-$1" || explain "$1"
}
