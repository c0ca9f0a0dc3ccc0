# One node on a real file system (P29, P113). Bash, after cluster-lib.sh.
#
# The caller sets $fs to the type, and $device to a block device or an image. The file system is mounted at
# $disk. Other programs write to $others, which on ZFS is another dataset of the pool.
. "$top_srcdir/tests/lib/extents-lib.sh"
PATH=$PATH:/usr/sbin
disk=$work/disk others=$work/disk fillers=0
node_options=(--memory-bytes 64M "${extent_options[@]}")

disk_format() {
    case $fs in
    zfs) zpool create -f -o ashift=12 -o cachefile=none -O compression=lz4 -m legacy pool "$device" &&
        zfs create pool/node ;;
    ext?) "mkfs.$fs" -qF -m 0 -b 4096 -E lazy_itable_init=0 "$device" ;;
    *) "mkfs.$fs" -q -f "$device" >/dev/null ;;
    esac
}

# disk_mount [OPTIONS]
disk_mount() {
    if [ "$fs" = zfs ]; then
        others=$work/others
        zpool list pool >/dev/null 2>&1 || zpool import -f -o cachefile=none -d "$device" pool || return 1
        mount -i --mkdir -t zfs pool "$others" && mount -i --mkdir -t zfs pool/node "$disk"
    else
        mount --mkdir -t "$fs" -o "${1:-defaults}" "$device" "$disk"
    fi && mkdir -p "$disk/data" && ln -s disk/data "$work/node1"
}
before_cleanup() { umount -l "$disk" "$others" 2>/dev/null; }

# ZFS counts written and freed blocks only at the end of a transaction group.
disk_settle() { if [ "$fs" = zfs ]; then zpool sync pool; else sync -f "$disk"; fi; }
free_mib() { df -m --output=avail "$1" | tail -n 1; }

# Another program takes the last byte. It reserves most of the space, which is cheap, and writes the rest. The data is
# random, because the file system may compress.
disk_fill() {
    local most
    [ -e "$work/noise" ] || head -c 2M /dev/urandom >"$work/noise"
    disk_settle
    most=$(($(free_mib "$others") - 8))M
    if [ "$fs" = zfs ]; then
        zfs create -p -o "reservation=$most" "pool/filler/$((++fillers))"
    else
        fallocate -l "$most" "$others/filler$((++fillers))"
    fi
    for _ in 1 2 3; do
        while cat "$work/noise"; do :; done >>"$others/filler"
        disk_settle
    done
} 2>/dev/null

disk_unfill() { rm "$others"/filler* && { [ "$fs" != zfs ] || zfs destroy -r pool/filler; }; }

node_begin() {
    nodes_start 1 1 2
    mount_start a timeout=200 && join_all 101 && mount_start v volume=v,timeout=200 || exit 1
}

# is_held FILE MIB: the file has at least that size, and blocks for all of its bytes.
is_held() {
    local bytes blocks
    read -r bytes blocks < <(stat -Lc '%s %b' "$1") && ((bytes >= $2 << 20 && blocks * 512 >= bytes))
}
ballast_is_held() {
    is_held "$(find "/proc/${node_pid[1]}/fd" -lname '*/ballast*')" $(($(df -m --output=size "$disk" | tail -n 1) / 17))
}
check_reserves() {
    check "$fs: the headroom takes space" wait_until 60 is_held "$disk/data/headroom" 4
    check "$fs: the ballast takes space" wait_until 90 ballast_is_held
}

table_mib() { du -smc "$disk"/data/replicas/101-*/table.* | tail -n 1 | cut -f 1; }
table_is_below() { [ "$(table_mib)" -lt "$1" ]; }
table_reaches() { [ "$(table_mib)" -ge "$1" ]; }

# check_deletion_on_full_disk MIB: another program fills the disk under the running node, which has a file of that size.
check_deletion_on_full_disk() {
    must store kept 200K
    must store large "$1M"
    check_reserves
    check "$fs: the table has the file" wait_until 60 table_reaches $(($1 / 2))
    node_stop 1
    disk_fill
    node_continue 1
    rm "$twin/large" "$v/large"
    check "$fs: a deletion is stored on the full disk" timeout 200 sync "$v"
    check "$fs: its space returns" wait_until 200 table_is_below $(($1 / 2))
}

# Another program fills the disk while the node is down, and so takes the ballast's space.
check_start_on_full_disk() {
    node_kill 1
    disk_fill
    node_again 1
    check "$fs: the controller starts on the full disk" wait_until 100 said 1 "group 0: member 1 leads"
    check "$fs: status shows the free space" wait_until 60 status_says "the disk is (nearly )?full .* free"
    case $fs in
    zfs | btrfs) check "$fs: status warns about the reserve" wait_until 30 status_says "cannot hold its reserve" ;;
    *) check_fails "$fs: status does not doubt the reserve" status_says "cannot hold its reserve" ;;
    esac
}

check_recovery_with_room() {
    must disk_unfill
    check "$fs: with room the cluster is sound" wait_until 100 is_sound
    check "$fs: files grow again" wait_until 100 store new 200K
    check "$fs: the headroom is back" wait_until 60 is_held "$disk/data/headroom" 4
    check "$fs: and the volume is whole" volume_is_whole
}
