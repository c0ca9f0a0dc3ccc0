# Debian's kernels for emulated machines. The packages are unpacked into a cache, and never installed. The cache is
# RGKVFS_KERNELS, or vm/ in the build directory; several scripts may fill it at once. Needs `tests/packages.sh --vm`.
#
# A kernel's directory contains vmlinuz and lib/modules/VERSION, so `modprobe -d DIRECTORY` works in a guest.
PATH=$PATH:/usr/sbin:/sbin
KERNEL_LAYOUT=layout-2 # Raise the number when the contents of a kernel's directory change.

# kernel_package SERIES: prints the name of the newest ordinary kernel that apt knows, or nothing.
kernel_package() {
    apt-cache search --names-only "^linux-image-${1//./\\.}\\.[0-9]+[-+](deb)?[0-9]+-amd64\$" |
        cut -d ' ' -f 1 | sort -V | tail -n 1
}

# kernel_version DIRECTORY: prints what `uname -r` prints in the guest.
kernel_version() { echo "${1##*/linux-image-}"; }

# kernel_cached DIRECTORY COMMAND…: makes DIRECTORY unless it exists. COMMAND runs in a scratch directory and fills
# ./out, which becomes DIRECTORY only if COMMAND succeeds.
kernel_cached() (
    [ ! -d "$1" ] || exit 0
    mkdir -p "${1%/*}" && exec 9>"$1.lock" && flock 9 || exit 1
    [ ! -d "$1" ] || exit 0
    rm -rf "$1.new" && mkdir -p "$1.new/out" && (cd "$1.new" && "${@:2}" >&2) && sync -f "$1.new" &&
        mv "$1.new/out" "$1" && rm -rf "$1.new"
)

# kernel_download [APT_OPTION…] PACKAGE…: downloads into the current directory.
kernel_download() { apt-get download -qq -o APT::Sandbox::User="$(id -un)" "$@"; }

# kernel_unpack PACKAGE [DOWNLOAD…]: a COMMAND for kernel_cached. The command DOWNLOAD replaces kernel_download.
kernel_unpack() {
    local version=${1#linux-image-}
    "${2:-kernel_download}" "${@:3}" "$1" || return 1
    dpkg-deb --fsys-tarfile ./*.deb | tar -x --wildcards './boot/vmlinuz*' '*/modules.*' '*/kernel/fs/*' \
        '*/kernel/net/*' '*/kernel/lib/*' '*/kernel/crypto/*' '*/kernel/arch/*/crypto/*' '*/kernel/drivers/*virtio*' \
        '*/kernel/drivers/block/loop.*' '*/kernel/drivers/net/veth.*' '*/kernel/drivers/net/net_failover.*' \
        '*/kernel/drivers/scsi/scsi_*' '*/kernel/drivers/scsi/sd_mod.*' '*/kernel/block/*' || return 1
    [ -d lib ] || mv usr/lib lib
    mv lib out/ && mv "boot/vmlinuz-$version" out/vmlinuz && depmod -b out "$version"
}

# kernel_fetch SERIES: prints the directory of the newest kernel of a series such as 6.1. On failure it prints the
# reason instead.
kernel_fetch() {
    local cache package
    cache=$(realpath -m "${RGKVFS_KERNELS:-${top_builddir:-.}/vm}/$KERNEL_LAYOUT")
    package=$(kernel_package "$1")
    if [ ! -d "$cache/${package:-none}" ] && [ "$(id -u)" = 0 ]; then # apt's lists may be missing or old.
        apt-get update -qq >&2 || true
        package=$(kernel_package "$1")
    fi
    [ -n "$package" ] || { echo "apt knows no such kernel"; return 1; }
    kernel_cached "$cache/$package" kernel_unpack "$package" ||
        { echo "$package cannot be fetched and unpacked"; return 1; }
    echo "$cache/$package"
}

# kernel_copy_modules DIRECTORY TARGET MODULE…: copies the modules and their dependencies into the directory TARGET,
# uncompressed, for the insmod of an initrd. The names of the copies sort in the order of loading.
kernel_copy_modules() {
    local depends file count=100
    depends=$(modprobe -C /dev/null -d "$1" -S "$(kernel_version "$1")" --show-depends -a "${@:3}") || return 1
    mkdir -p "$2"
    while read -r file; do
        count=$((count + 1))
        xz -dcf "$file" >"$2/$count-$(basename "$file" .xz)" || return 1
    done < <(awk '$1 == "insmod" && !seen[$2]++ { print $2 }' <<<"$depends")
}
