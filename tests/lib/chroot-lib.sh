# Other releases of Debian or Ubuntu, each in a directory. Bash, as root.
#
#     chroot_bootstrap trixie DIRECTORY         # a minimal system; this needs a network
#     chroot_install DIRECTORY PACKAGE…         # so does this
#     chroot_run DIRECTORY COMMAND…

chroot_bootstrap() {
    mkdir -p "$2/etc/dpkg/dpkg.cfg.d"
    echo force-unsafe-io >"$2/etc/dpkg/dpkg.cfg.d/no-sync" # Its syncs would delay the nodes of other tests.
    nice debootstrap --variant=minbase "$1" "$2" >"$2/debootstrap.log" 2>&1 ||
        { tail -n 5 "$2/debootstrap.log"; return 1; }
    rm -f "$2/debootstrap.log"
    : >"$2/.made"
}

# The root is a mount point, because tests make namespaces there. Processes that the command leaves behind end with it.
chroot_run() {
    cp -L --remove-destination /etc/resolv.conf "$1/etc/resolv.conf" || return 1
    # shellcheck disable=SC2016 # the inner shell expands it
    unshare --mount --pid --fork --kill-child --propagation private bash -c '
        set -e
        system=$1
        shift
        mount --bind "$system" "$system"
        cd "$system"
        mount --rbind /dev dev
        mount --rbind /sys sys
        mount -t proc proc proc
        mount -t tmpfs tmpfs run
        pivot_root . mnt
        umount -l /mnt
        cd /
        exec env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin HOME=/root LANG=C.UTF-8 \
            CI="${CI:-}" ${RGKVFS_FULL:+RGKVFS_FULL=1} "$@"
    ' chroot_run "$@"
}

chroot_install() {
    chroot_run "$1" env DEBIAN_FRONTEND=noninteractive nice sh -ec \
        'apt-get update -q; apt-get install -q -y --no-install-recommends "$@"; apt-get clean' sh "${@:2}" \
        >"$1/apt.log" 2>&1 || { tail -n 5 "$1/apt.log"; return 1; }
    rm -f "$1/apt.log"
}
