# shellcheck shell=sh
# Determines a machine's role. The fact `role` is one of:
#
#     new                  it has no key, data or settings
#     founding, joining    install.sh was interrupted in rgkvfs init or connect
#     returning            it has the data of a node, but no settings: it was purged, or has a new system disk
#     emptied              it was purged, and the data of its node was deleted, but it still has the secret
#     keyholder            it has only a key, like a client after a purge
#     member               its node runs in a cluster, perhaps as a spare
#     isolated             its node runs, but has no contact with a majority. The fact `trouble` says more
#     removed              its node was removed from its cluster
#     stopped              its node is set up, but does not run
#     client               it only mounts
#
# The other facts:
#
#     old_data, last_used    of a returning machine: the data's directory, and its last change in seconds since 1970
#     usable_data            the directory of --data, if the machine's node can use it
#     unused_data            otherwise, why --data has no effect

# has_node_data DIRECTORY
has_node_data() { [ -e "$1/manifest" ] || [ -e "$1/key" ] || [ -e "$1/replicas" ]; }

# Prints the directory of the service's data, or fails if there is no data.
own_data() {
    local directory
    for directory in /var/lib/private/rgkv /var/lib/rgkv; do
        has_node_data $directory && echo $directory && return
    done
    return 1
}

has_node_settings() {
    grep -qsE '^[^#]*--(controllers|listen|advertise)' /etc/default/rgkvd ||
        { own_data >/dev/null && [ -d /etc/systemd/system/rgkvd.service.d ] && systemctl -q is-enabled rgkvd.service; }
}
has_mount_settings() { grep -qsE "^[^#]*RGKVFS_CONTROLLERS=[\"']?[^\"' ]" /etc/default/rgkvfs; }
has_own_mounts() { { findmnt -rn -t fuse.rgkvfs; findmnt -rn --fstab -t rgkvfs,fuse.rgkvfs; } | grep -q .; }

# find_role DATA: sets $role. init and connect look for the same files, and overwrite nothing if this function misses a
# file.
find_role() {
    local marker
    if [ -n "$(node_sockets)" ]; then
        report_running_node
    elif has_node_settings; then
        report_stopped_node
    elif own_data >/dev/null && ! has_mount_settings; then
        role=returning
    elif own_data >/dev/null; then # Only the node's package was purged, or the node runs by other means.
        if has_program rgkvd; then role=stopped; else role=returning; fi
    elif has_mount_settings; then
        role=client
    elif [ -n "$1" ] && [ -e "$1/manifest" ]; then
        role=returning
    elif [ ! -e /etc/rgkvfs/key ]; then
        role=new
    elif has_program rgkvfs && has_own_mounts; then
        role=client
    elif [ -d /var/lib/private/rgkv ] && grep -q ' cluster=' /etc/rgkvfs/key; then
        role=emptied
    else
        role=keyholder
    fi
    for marker in founding joining; do
        if has_marker $marker; then role=$marker; fi
    done
    if has_marker resuming; then role=$(tail -n 1 $state/resuming); fi
}

# ---- machines that are to be set up ----

# is_empty DIRECTORY [IGNORED_NAMES]
is_empty() {
    [ ! -e "$1" ] ||
        { [ -d "$1" ] && [ -z "$(find "$1/" -mindepth 1 -maxdepth 1 ! -name lost+found ! -name "${2:-lost+found}")" ]; }
}
is_mounted() { findmnt -rn -t fuse.rgkvfs --mountpoint "$1" >/dev/null; }

gets_empty_node() { [ $role = new ] || [ $role = emptied ]; }

check_port_is_free() {
    unlisten
    [ -n "$(node_sockets)" ] || [ -z "$(ss -Hltn "sport = :$port")" ] ||
        report obstacle "a program listens on port $port already. End it: ss -ltnp sport = :$port names it"
}

# check_mount_point MOUNTPOINT
check_mount_point() {
    local unit
    is_mounted "$1" || is_empty "$1" ||
        report obstacle "the mount point $1 is not an empty directory. Choose another one, or move its files away"
    ! findmnt -r --fstab -t rgkvfs,fuse.rgkvfs --mountpoint "$1" >/dev/null ||
        report obstacle "/etc/fstab has a line for $1, so a boot would mount it twice. Remove that line"
    for unit in rgkvd.service "$(mount_unit "$1")"; do
        [ "$(systemctl is-enabled "$unit" 2>/dev/null)" != masked ] ||
            report obstacle "the unit $unit is masked. Leave the host out, or run: systemctl unmask '$unit'"
    done
}

# check_disk_at_boot DATA. ZFS and the manager of a container mount file systems without /etc/fstab or a unit.
check_disk_at_boot() {
    local disk
    disk=$(df --output=target "$(existing_part "$1")" | tail -n 1)
    [ "$disk" = / ] || findmnt -r --fstab --mountpoint "$disk" >/dev/null || [ "$(stat -fc %T "$disk")" = zfs ] ||
        [ -n "$(systemctl show -P FragmentPath "$disk")" ] ||
        report warning "--data: $disk is not in /etc/fstab. After a boot the node waits until that disk is mounted"
}

# check_data MOUNTPOINT DATA
check_data() {
    report usable_data "$2"
    check_disk_at_boot "$2"
    gets_empty_node || return 0
    [ -d "$(dirname "$2")" ] || report obstacle "--data: there is no directory $(dirname "$2"). Mount its disk"
    is_empty "$2" 'former-*' ||
        report obstacle "--data: $2 is not an empty directory, and has no data of a node. Name a new one"
    case $2/ in "${1%/}"/*) report obstacle "--data: $2 is in the mount point. Name a directory of a disk" ;; esac
}

# report_use_of_data MOUNTPOINT DATA
report_use_of_data() {
    local own
    if own=$(own_data); then
        [ "$own" -ef "$2" ] ||
            report unused_data "its node has its data elsewhere already. To move the data: rgkvd-move-data $2"
        return 0
    fi
    case $role in
    new | emptied | founding | joining | returning) check_data "$1" "$2" ;;
    *) report unused_data "it gets no new node" ;;
    esac
}

# check_forgotten_data DIRECTORY
check_forgotten_data() {
    [ ! -e "$1/manifest" ] || report obstacle "it was a member, and $1 has the data of a node. To reuse that copy," \
        "add --data $1. To copy all files again instead, rename that directory"
}

# report_old_data DATA
report_old_data() {
    local directory
    directory=$(own_data) || directory=$1
    report old_data "$directory"
    report last_used "$(find "$directory"/replicas/*/wal -type f -printf '%Ts\n' 2>/dev/null | sort -n | tail -n 1)"
}

# report_role MOUNTPOINT DATA
report_role() {
    find_role "$2"
    report role $role
    [ -z "$2" ] || report_use_of_data "$1" "$2"
    [ $role != returning ] || report_old_data "$2"
    case $role in new | emptied | returning) check_port_is_free ;; keyholder) ;; *) return 0 ;; esac
    [ -n "$1" ] || return 0
    check_mount_point "$1"
    ! gets_empty_node ||
        need_room obstacle "${2:-/var/lib/rgkv}" 1024 "Free some space, or name another disk with --data"
}
