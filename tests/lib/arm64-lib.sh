# An emulated arm64 machine: Debian 13's kernels, and a root file system of this machine's Debian release. Bash, as
# root, on x86-64. These functions need a network. Kernels and the root file system go to kernel-lib.sh's cache.
#
#     arm64_build BUILD TARGET…         builds the bundle, and then each TARGET in BUILD/cross/build
#     kernel=$(arm64_kernel 16k)        4k or 16k: the size of its pages
#     system=$(arm64_system BUILD)      a directory with root.img, an ext4 with the label `system`, and busybox
#     "${arm64_qemu[@]}" -cpu "$(arm64_cpu "$kernel")" …
arm64_source=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)
. "$arm64_source/tests/lib/kernel-lib.sh"
. "$arm64_source/.package/foreign-apt.sh"
arm64_cache=$(realpath -m "${RGKVFS_KERNELS:-${top_builddir:-.}/vm}/$KERNEL_LAYOUT")
arm64_qemu=(qemu-system-aarch64 -accel tcg -machine virt -nodefaults -display none -no-reboot)

# Prints the address of the Debian mirror that this machine uses.
arm64_mirror() {
    # shellcheck disable=SC2016 # apt expands it.
    apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | sed -n 1p | grep .
}

# Succeeds if this machine can build for arm64 and emulate it. Otherwise it prints the reason.
arm64_is_available() {
    [ "$(uname -m)" = x86_64 ] || { echo "this machine is no x86-64" && return 1; }
    grep -qx ID=debian /etc/os-release || { echo "the packages for arm64 come from Debian's mirror" && return 1; }
    sh "$arm64_source/tests/packages.sh" --arm64 || { echo "the cross compiler or qemu is missing" && return 1; }
}

# The variables of a surrounding `make check` are not meant for these builds. The lock lets several tests share them.
arm64_build() (
    unset MAKEFLAGS MFLAGS TESTS
    exec 9>"$1/cross.lock" && flock 9 && make -s -C "$1" -j"$(nproc)" cross/made >/dev/null || exit 1
    [ $# = 1 ] || make -s -C "$1/cross/build" -j"$(nproc)" "${@:2}" >/dev/null
)

# ---- kernels ----

# trixie_apt PROGRAM ARGUMENT…: apt with Debian 13's packages for arm64.
trixie_apt() {
    foreign_apt "$arm64_cache/trixie" arm64 "$1" -qq -o Dir::Etc::SourceList="$arm64_cache/trixie.list" \
        -o Dir::Etc::SourceParts=/dev/null "${@:2}"
}

# arm64_kernel 4k|16k: prints the kernel's directory, as kernel_fetch does. On failure it prints the reason instead.
arm64_kernel() (
    flavour=arm64
    [ "$1" = 4k ] || flavour=arm64-$1
    mkdir -p "$arm64_cache" && exec 8>"$arm64_cache/trixie.lock" && flock 8 || exit 1
    echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $(arm64_mirror) trixie main" \
        >"$arm64_cache/trixie.list"
    trixie_apt apt-get update >&2
    package=$(trixie_apt apt-cache show "linux-image-$flavour" | sed -n 's/^Depends: \(linux-image-[^ ]*\).*/\1/p')
    [ -n "$package" ] || { echo "Debian 13 has no linux-image-$flavour" && exit 1; }
    kernel_cached "$arm64_cache/$package" kernel_unpack "$package" trixie_apt apt-get download ||
        { echo "$package cannot be fetched and unpacked" && exit 1; }
    echo "$arm64_cache/$package"
)

# arm64_cpu KERNEL: prints the processor of a Raspberry Pi 5 for pages of 16 KiB, and otherwise that of a Pi 4.
arm64_cpu() { if [[ $1 == *-16k ]]; then echo cortex-a76; else echo cortex-a72; fi; }

# ---- the root file system ----

# arm64_initrd DIRECTORY KERNEL BUSYBOX: writes DIRECTORY.cpio. Its init mounts the root file system, copies
# DIRECTORY/files into it, and starts /sbin/init there.
arm64_initrd() {
    mkdir -p "$1/files" && install -D "$3" "$1/bin/busybox" &&
        kernel_copy_modules "$2" "$1/modules" virtio_pci virtio_blk virtio_net crc32c_generic ext4 fuse tcp_diag &&
        cat >"$1/init" <<'INIT' && chmod +x "$1/init" && (cd "$1" && find . | cpio -o -H newc --quiet) >"$1.cpio"
#!/bin/busybox sh
/bin/busybox --install -s /bin
for module in /modules/*; do insmod "$module"; done
mkdir /new && mount -t devtmpfs none /dev && mount -t ext4 /dev/vda /new && cp -af /files/. /new &&
    mount --move /dev /new/dev && exec switch_root /new /sbin/init
INIT
}

# arm64_bootstrap KERNEL RELEASE PACKAGES: a COMMAND for kernel_cached. debootstrap downloads the packages here, and
# installs them in a guest, because their scripts run arm64 programs.
arm64_bootstrap() {
    debootstrap --foreign --arch=arm64 --variant=minbase --include="$3" "$2" root "$(arm64_mirror)" >log 2>&1 ||
        { tail -n 5 log && return 1; }
    dpkg-deb -x root/var/cache/apt/archives/busybox-static_*.deb busybox &&
        cp "$(find busybox -path '*/bin/busybox')" out/busybox || return 1
    mkdir -p root/etc/dpkg/dpkg.cfg.d && echo force-unsafe-io >root/etc/dpkg/dpkg.cfg.d/no-sync
    cat >root/sbin/init <<'INIT' && chmod +x root/sbin/init
#!/bin/sh
export PATH=/usr/sbin:/usr/bin
if /debootstrap/debootstrap --second-stage; then
    rm /var/cache/apt/archives/*.deb
    busybox mount -t proc none /proc
    echo u >/proc/sysrq-trigger
    until grep -q ' / ext4 ro' /proc/mounts; do sleep 1; done
    echo "the system is complete"
else
    tail -n 20 /debootstrap/debootstrap.log
fi
sleep 1 # Let the serial console drain. When init exits, the kernel panics and qemu stops.
INIT
    mkfs.ext4 -q -b 4096 -L system -d root out/root.img 16G >/dev/null && arm64_initrd initrd "$1" out/busybox &&
        "${arm64_qemu[@]}" -cpu "$(arm64_cpu "$1")" -m 2048 -serial file:log -kernel "$1/vmlinuz" -initrd initrd.cpio \
            -append 'quiet panic=-1 mitigations=off norandmaps' \
            -drive file=out/root.img,format=raw,if=virtio,cache=unsafe </dev/null || return 1
    grep -aq '^the system is complete' log || { tail -n 60 log && return 1; }
}

# arm64_system BUILD: prints the directory of a root file system with the libraries of that cross build. The directory's
# name has a checksum of the package names, so other libraries give a new system. Making it takes some minutes.
arm64_system() {
    local kernel release packages directory
    kernel=$(arm64_kernel 4k) || { echo "$kernel" && return 1; }
    release=$(sed -n 's/^VERSION_CODENAME=//p' /etc/os-release)
    packages=systemd,systemd-sysv,dbus,openssh-server,iproute2,procps,kmod,fuse3,busybox-static,python3,attr,acl
    packages+=,sqlite3,python3-lmdb,strace,nftables
    packages+=,$(grep -o '^lib[^_]*' "$1/cross/sysroot/packages" | grep -v -- -dev | LC_ALL=C sort | paste -sd,)
    directory=$arm64_cache/arm64-$release-$(md5sum <<<"$packages" | cut -c 1-8)
    kernel_cached "$directory" arm64_bootstrap "$kernel" "$release" "$packages" ||
        { echo "debootstrap has failed" && return 1; }
    echo "$directory"
}
