#!/bin/bash
# A node on real ZFS, btrfs, f2fs, XFS and ext4 (P29, P113). It prints the figures of rgkv-planning(7).
#
#   tests/long/file-systems.sh [TYPE [PART…]]
#
#   costs       bytes that the disk writes for synced writes of 8 KiB, and for a large file through a short log
#   extents     extents are made only where they are wanted, and the space of deleted data returns
#   full        another program fills the disk, under the running node and during a restart
#   snapshots   ZFS and btrfs: a snapshot keeps the node's reserve. ZFS: a refreservation protects the node
#   power       CUTS power cuts (default 3) under a writer. The kernel's caches are lost; the disk has no cache
#
# Power cuts, ZFS and f2fs run in a guest of tests/vm.sh, and the other parts on a loop device. Each part takes a few
# minutes. The first run compiles ZFS.
set -u
top_srcdir=$(realpath "${top_srcdir:-.}")
[ -n "${top_builddir:-}" ] || [ -x rgkvd ] || export top_builddir=$top_srcdir/.build/dev
. "$top_srcdir/tests/lib/kernel-lib.sh" && . "$top_srcdir/tests/lib/zfs-lib.sh" || exit 1
skip() { echo "SKIP: $*"; exit 77; }
[ "$(id -u)" = 0 ] || skip "loop devices need root"
sh "$top_srcdir/tests/packages.sh" --file-systems || skip "the packages cannot be installed"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
script=tests/lib/file-systems-part.sh

in_guest() {
    VERBOSE=1 bash "$top_srcdir/tests/vm.sh" --kernel 6.1 --real-time --disk "$work/image" --env "fs=$fs" \
        --env "part=$part" --env device=/dev/vda "$@" $script
}

# Each boot checks what the boot before has acknowledged. All but the last end with a cut.
cut_power() {
    local synced=0
    for _ in $(seq "${CUTS:-3}"); do
        in_guest --env "synced=$synced" --env cut=1 | tee "$work/console"
        grep -aq '^the power fails' "$work/console" || return 1
        synced=$(sed -n 's/^synced \([0-9]*\)\.$/\1/p' "$work/console" | tail -n 1)
    done
    in_guest --env "synced=$synced"
}

run_part() {
    local size=512M kernel
    [ "$fs" != btrfs ] || size=1G
    [ "$part" != costs ] && [ "$part" != power ] || size=12G # Such a disk gets no ballast.
    rm -f "$work/image" && truncate -s $size "$work/image" || return 1
    [ "$fs" != zfs ] || { kernel=$(kernel_fetch 6.1) && zfs_fetch "$kernel"; } || return 1
    case $fs/$part in
    */power) cut_power ;;
    zfs/* | f2fs/*) in_guest ;;
    *) fs=$fs part=$part device=$work/image unshare --mount bash "$top_srcdir/$script" ;;
    esac
}

status=0 parts=${*:2}
for fs in ${1:-zfs btrfs f2fs xfs ext4}; do
    for part in ${parts:-costs extents full snapshots power}; do
        [ "$part" != snapshots ] || [ "$fs" = zfs ] || [ "$fs" = btrfs ] || continue
        if run_part; then echo "PASS: $fs $part"; else echo "FAIL: $fs $part" && status=1; fi
    done
done
exit $status
