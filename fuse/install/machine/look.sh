# shellcheck shell=sh
# `look`, the first check of a machine. Beside the facts of role.sh, network.sh, node.sh and survey.sh it reports:
#
#     identity, host_name          the identity is equal only if two names lead to one machine
#     system, processor, builds    the distribution, `uname -m`, and whether the machine can build rgkvfs
#     release, in_usr_local        what is installed, and whether outside of packages
#     packages_sum, bundle_sum     a checksum of the installed build
#     upgrading, untested          the markers of upgrade.sh and setup.sh
#     one_stop                     the marker of one_stop.sh
#     stopped_by_removal           remove.sh has stopped units, which --cluster starts again
#     mounted                      the mount point of --cluster has a mount of rgkvfs
#     remount                      a sentence for each mount that cannot be upgraded in place
#     engine                       each container engine
#     plugin_is_decided            the plug-in is enabled, or the user has disabled it
#     service                      each unit that must run at the end

# need_room FACT DIRECTORY MIB REMEDY
need_room() {
    local free
    free=$(df -Pm "$(existing_part "$2")/" | awk 'NR == 2 { print $4 }')
    [ "$free" -ge "$3" ] || report "$1" "the file system of $2 has only $free MiB free, and $3 MiB are needed. $4"
}

check_system() {
    local kernel
    kernel=$(uname -r | cut -d . -f 1,2)
    [ "$(getconf LONG_BIT)" = 64 ] || report refusal "its system has 32 bits. Install one with 64 bits"
    if is_older "$kernel" 5.14; then # On 5.10 a volume leaves setuid on a file that is opened with O_TRUNC.
        report refusal "its kernel is Linux $kernel, and 5.14 or later is needed. Install a newer kernel"
    elif is_older "$kernel" 6.1; then
        report warning "its kernel is Linux $kernel. rgkvfs is tested only on 6.1 and later, so prefer a newer kernel"
    fi
    if [ ! -d /run/systemd/system ]; then
        report refusal "it does not run systemd. Install by hand there: see man/rgkv-setup.7.md"
    elif [ "$(systemctl --version | sed -n '1s/^systemd \([0-9]*\).*/\1/p')" -lt 249 ]; then
        report refusal "its systemd is older than release 249. Upgrade the system"
    fi
    check_fuse
    need_room refusal /usr/local 200 "Free some space"
    need_room refusal $state 200 "Free some space"
}

check_fuse() {
    local weight=warning
    if ! (: </dev/fuse) 2>/dev/null || [ ! -c /dev/fuse ]; then
        weight=refusal # Warnings are not shown beside a refusal.
        report refusal "/dev/fuse cannot be opened. Run modprobe fuse there, or give the container that device"
    fi
    [ "$(systemd-detect-virt --container 2>/dev/null)" != lxc ] ||
        report $weight "Proxmox advises against FUSE in an LXC container, because its backups freeze the container." \
            "Install on the host and bind a directory into the container, or back up in stop mode"
}

report_installation() {
    # shellcheck source=/dev/null
    report system "$(. /etc/os-release && echo "${ID:-} ${VERSION_ID:-${VERSION_CODENAME:-}}")"
    report processor "$(uname -m)"
    ! has_program apt-get || is_older "$(getconf GNU_LIBC_VERSION | cut -d ' ' -f 2)" 2.36 || report builds yes
    report release "$({ release_of rgkvd; release_of rgkvfs; } | sort -V | tail -n 1)"
    [ ! -e /usr/local/sbin/rgkvfs ] && [ ! -e /usr/local/sbin/rgkvd ] || report in_usr_local yes
    [ ! -e /usr/local/lib/rgkvfs/contents ] || report bundle_sum "$(md5sum </usr/local/lib/rgkvfs/contents)"
    [ "$(dpkg-query -W -f '${db:Status-Status} ' rgkvd rgkvfs 2>/dev/null)" != "installed installed " ] ||
        report packages_sum "$(for name in rgkvd rgkvfs; do dpkg-query --control-show $name md5sums; done | md5sum)"
    for marker in upgrading one_stop untested stopped_by_removal; do
        if has_marker $marker; then report $marker yes; fi
    done
    [ ! -e $removed ] || report stopped_by_removal yes
}

# A mount can be upgraded in place only through its socket.
report_mounts() {
    awk '/ - fuse\.rgkvfs / && !seen[$3]++ { user = $0; sub(/.*user_id=/, "", user); print $3, user + 0, $5 }' \
        /proc/self/mountinfo | while read -r device user path; do
        [ -S "/run/rgkvfs/$device" ] || [ -S "/tmp/rgkvfs-$user/$device" ] ||
            report remount "$path cannot be upgraded in place. End its programs, and mount it again"
    done
}

# `rgkvfs plugin enable` writes Podman's file, and systemctl disable leaves that file.
plugin_is_decided() {
    has_marker plugin && return 1
    [ -e /etc/containers/containers.conf.d/rgkvfs.conf ] ||
        systemctl is-enabled rgkvfs-plugin.service 2>/dev/null | grep -qE '^(enabled|masked)'
}

report_engines() {
    for engine in docker podman k3s k0s microk8s kubelet nomad; do ! has_program $engine || report engine $engine; done
    [ ! -d /var/lib/kubelet/plugins_registry ] || report engine kubelet
    if plugin_is_decided; then report plugin_is_decided yes; fi
}

report_identity() {
    report identity "$(cat /proc/sys/kernel/random/boot_id) $(readlink /proc/self/ns/pid)"
    report host_name "$(uname -n)"
}

# look MOUNTPOINT DATA ADDRESSES: the values of the options, which may be empty.
look() {
    local missing
    report_identity
    missing=$(for tool in awk bash find findmnt flock getconf getent gzip ip ss tar timeout unshare xargs; do
        has_program $tool || printf ' %s' $tool
    done)
    [ -z "$missing" ] || { report refusal "these programs are missing. Install them:$missing" && return; }
    lock
    check_system
    report_installation
    [ -d /run/systemd/system ] || return 0
    survey "$2"
    report_mounts
    report_engines
    { expected_services && marked_services; } | sort -u | report_lines service
    if [ -n "$1" ] && is_mounted "$1"; then report mounted yes; fi
    report_role "$1" "$2"
    report_ips "$3"
}
