# Two machines of distros-lib.sh, kv1 and kv2, and the emulated arm64 machine `pi` at 10.0.0.3. The Pi runs Debian with
# systemd and sshd, and has neither a compiler nor rgkvfs. Its clock is the real one. Bash, as root.
#
#     . "$(dirname "$0")/../lib/pi-lib.sh"      # builds both bundles, and fetches the Pi's kernel and system
#     pi_start 1024                             # all three machines; the Pi gets this many MiB of memory
#     step "it installs" installs_on_all        # a cluster at /mnt/kv, by the installer on kv1
#     on_pi uname -m
#     pi_power_off; pi_power_on                 # a power cut, and a boot
#
# PAGES=4k selects the kernel with pages of 4 KiB. The default is 16k.
export top_builddir=${top_builddir:-.build/dev}
. "$(dirname "${BASH_SOURCE[0]}")/arm64-lib.sh"
# The machines' namespaces have no network, so the downloads come before machines-lib.sh.
if [ -z "${RGKVFS_INSIDE:-}" ] && [ "$(id -u)" = 0 ]; then
    reason=$(arm64_is_available) || { echo "SKIP: $reason" && exit 77; }
    arm64_build "$(realpath "$top_builddir")" || exit 1
    RGKVFS_PI_SYSTEM=$(arm64_system "$(realpath "$top_builddir")") || { echo "SKIP: $RGKVFS_PI_SYSTEM" && exit 77; }
    RGKVFS_PI_KERNEL=$(arm64_kernel "${PAGES:-16k}") || { echo "SKIP: $RGKVFS_PI_KERNEL" && exit 77; }
    export RGKVFS_PI_SYSTEM RGKVFS_PI_KERNEL
fi
. "$(dirname "${BASH_SOURCE[0]}")/install-lib.sh"
[ -e /dev/net/tun ] || skip "there is no /dev/net/tun"

# ---- the Pi ----

# All calls share one connection, because a login takes the emulated processor a second.
on_pi() {
    ssh -F /dev/null -i "$work/keys/id_ed25519" -o UserKnownHostsFile="$work/keys/known_hosts" -o BatchMode=yes \
        -o ConnectTimeout=30 -o ControlMaster=auto -o ControlPath="$work/pi/ssh" -o ControlPersist=yes root@10.0.0.3 \
        "${*@Q}"
}

# The initrd copies these files into the Pi's system.
pi_settings() {
    local files=$work/pi/initrd/files
    install -D -m 600 "$work/keys/kv3" "$files/etc/ssh/ssh_host_ed25519_key" &&
        install -D "$work/keys/id_ed25519.pub" "$files/etc/ssh/authorized_keys" &&
        install -D -m 644 "$work/hosts" "$files/etc/hosts" &&
        mkdir -p "$files"/etc/{ssh/sshd_config.d,systemd/system} || return 1
    echo pi >"$files/etc/hostname"
    echo 'AuthorizedKeysFile /etc/ssh/authorized_keys' >"$files/etc/ssh/sshd_config.d/test.conf"
    printf '%s\n' '#!/bin/sh' 'ip addr add 10.0.0.3/24 dev eth0 && ip link set eth0 up' >"$files/etc/rc.local"
    chmod +x "$files/etc/rc.local"
    ln -s /dev/null "$files/etc/systemd/system/serial-getty@.service" # Without udev it would wait for its device.
}

pi_power_on() {
    "${arm64_qemu[@]}" -cpu "$(arm64_cpu "$RGKVFS_PI_KERNEL")" -smp 2 -m "$pi_mib" -serial "file:$work/pi/console" \
        -kernel "$RGKVFS_PI_KERNEL/vmlinuz" -initrd "$work/pi/initrd.cpio" \
        -append 'quiet panic=-1 mitigations=off norandmaps' -drive "file=$disks/pi.qcow2,if=virtio,cache=unsafe" \
        -netdev tap,id=link,ifname=tap3,script=no,downscript=no -device virtio-net-pci,netdev=link,romfile= </dev/null &
    pi_pid=$!
    disown
    wait_until 300 on_pi systemctl is-active multi-user.target || { cat "$work/pi/console" && return 1; }
}

# qemu ends at once on SIGTERM, without telling the guest. The disk keeps all that the guest has sent to it.
pi_power_off() {
    ssh -F /dev/null -o ControlPath="$work/pi/ssh" -O exit 10.0.0.3 2>/dev/null
    kill "$pi_pid" && wait_until 30 test ! -e "/proc/$pi_pid"
}

# ---- all three machines ----

pi_end() {
    local status=$?
    set +e
    [ $status = 0 ] || on_pi journalctl --no-pager -n 40 -u 'rgkv*'
    rm -rf "$disks"
    (exit $status) # machines_end reads the status.
    machines_end
}

# pi_start MIB. The data may be too large for the tmpfs of the machines, so it goes to $disks. That directory is
# removed at the end.
pi_start() {
    local i
    pi_mib=$1
    disks=$(mktemp -d "${TMPDIR:-/tmp}/rgkvfs-disks.XXXXXX")
    trap pi_end EXIT
    mkdir "$disks"/{1,2}
    echo "$disks/2 /srv" >"$work/binds-2"
    distros_start debian12 debian12
    name_machine 3
    sed -i 's/kv3/pi/' "$work/hosts" "$work/keys/known_hosts"
    for i in 1 2; do cp "$work/hosts" "$work/$i/root/etc/hosts"; done
    cp "$work/keys/known_hosts" "$root/root/.ssh"
    step "kv1 has the build directory" share_build 1 "$build"
    halt 1 # share_build has reset the list of binds, so add /srv and boot again.
    echo "$disks/1 /srv" >>"$work/binds-1"
    step "and its disk" power_on_with_sshd 1

    ip addr add 10.0.0.254/24 dev br0
    ip tuntap add tap3 mode tap
    ip link set tap3 master br0 up
    pi_settings
    arm64_initrd "$work/pi/initrd" "$RGKVFS_PI_KERNEL" "$RGKVFS_PI_SYSTEM/busybox"
    qemu-img create -q -f qcow2 -F raw -b "$RGKVFS_PI_SYSTEM/root.img" "$disks/pi.qcow2"
    step "the Pi boots" pi_power_on
    echo "the Pi has $(on_pi uname -srm), and pages of $(on_pi getconf PAGESIZE) bytes"
}

# runs_installer ARGUMENT…: on kv1, in the real sources and with the real Makefile.
runs_installer() {
    local clone=$source before_install=(env "RGKVFS_BUILD=$build")
    installs "$@"
}
installs_on_all() { runs_installer --cluster /mnt/kv --data /srv/rgkv kv2 pi && gets_three_voters; }

# ---- the cluster's only group ----

group=/mnt/kv/.ctrl/groups/101
# member_id MACHINE [GROUP_DIRECTORY]
member_id() { on 1 awk -v a="addr=10.0.0.$1:7400" '$2 == a { print $1 }' "${2:-$group}/members"; }
# leads MACHINE [GROUP_DIRECTORY]
leads() { on 1 grep -q " 10\.0\.0\.$1:7400\$" "${2:-$group}/leader"; }
# A member that is still catching up refuses the leadership, so the request is repeated.
request_leadership() { member_id "$@" | on 1 tee "${2:-$group}/leader" && leads "$@"; }
# takes_leadership MACHINE [GROUP_DIRECTORY]
takes_leadership() { wait_until 120 request_leadership "$@" || { on 1 rgkvfs status && return 1; }; }
