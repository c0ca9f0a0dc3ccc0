# shellcheck shell=sh
# Runs on each machine of install.sh, as root: the checks, which change nothing. They print lines "fact NAME VALUE". A
# `refusal` stops the whole command, and an `obstacle` keeps the machine from joining a cluster.

begin() {
    set -u
    export LC_ALL=C PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin:/snap/bin
    unset SUDO_UID SUDO_USER
    umask 022
    cd /
    state=/var/lib/rgkvfs-install # It has the copied files, and a marker file for each unfinished step.
    port=7400
}

report() { printf '\nfact %s\n' "$*"; } # The login shell may have printed half a line.
has_program() { command -v "$1" >/dev/null; }
is_older() { [ "$1" != "$2" ] && [ "$(printf '%s\n' "$1" "$2" | sort -V | head -n 1)" = "$1" ]; }
host_of() { printf '%s\n' "$1" | sed 's/^\[\(.*\)\]:[0-9]*$/\1/; s/^\([^:]*\):[0-9]*$/\1/'; }
resolve() { getent ahosts -- "$(host_of "$1")" | awk '!seen[$1]++ { print $1 }'; }

# A step of an interrupted install.sh may still run.
lock() {
    exec 9>/run/rgkvfs-install.lock
    flock -n 9 || { echo "Waiting for an earlier install.sh on $(uname -n)." >&2 && flock 9; }
}

# ---- the system ----

# need_room FACT DIRECTORY MIB REMEDY
need_room() {
    directory=$2
    until [ -e "$directory" ]; do directory=$(dirname "$directory"); done
    free=$(df -Pm "$directory/" | awk 'NR == 2 { print $4 }')
    [ "$free" -ge "$3" ] || report "$1" "the file system of $2 has only $free MiB free, and $3 MiB are needed. $4"
}

check_system() {
    kernel=$(uname -r | cut -d . -f 1,2)
    [ "$(getconf LONG_BIT)" = 64 ] || report refusal "its system has 32 bits. Install one with 64 bits"
    if is_older "$kernel" 5.14; then # On 5.10 a volume leaves setuid on a file that is opened with O_TRUNC.
        report refusal "its kernel is Linux $kernel, and 5.14 or later is needed. Install a newer kernel"
    elif is_older "$kernel" 6.1; then
        report warning "its kernel is Linux $kernel. rgkvfs is tested only on 6.1 and later, so prefer a newer kernel"
    fi
    if [ ! -d /run/systemd/system ]; then
        report refusal "it does not run systemd. Install by hand there: see \"Installing\" in man/rgkv-setup.7.md"
    elif [ "$(systemctl --version | sed -n '1s/^systemd \([0-9]*\).*/\1/p')" -lt 249 ]; then
        report refusal "its systemd is older than release 249. Upgrade the system"
    fi
    (: </dev/fuse) 2>/dev/null && [ -c /dev/fuse ] ||
        report refusal "/dev/fuse cannot be opened. Type modprobe fuse there, or give the container that device"
    need_room refusal /usr/local 200 "Free some space"
    need_room refusal $state 200 "Free some space"
}

# ---- what is installed ----

release_of() { "$1" --version 2>/dev/null | sed 's/.* //'; }

report_installation() {
    # shellcheck source=/dev/null
    report system "$(. /etc/os-release && echo "${ID:-} ${VERSION_ID:-${VERSION_CODENAME:-}}")"
    report processor "$(uname -m)"
    ! has_program apt-get || is_older "$(getconf GNU_LIBC_VERSION | cut -d ' ' -f 2)" 2.36 || report builds yes
    report release "$({ release_of rgkvd; release_of rgkvfs; } | sort -V | tail -n 1)"
    [ ! -e /usr/local/sbin/rgkvfs ] && [ ! -e /usr/local/sbin/rgkvd ] || report in_usr_local yes
    [ ! -e /usr/local/lib/rgkvfs/contents ] || report bundle "$(md5sum </usr/local/lib/rgkvfs/contents)"
    [ "$(dpkg-query -W -f '${db:Status-Status} ' rgkvd rgkvfs 2>/dev/null)" != "installed installed " ] ||
        report packages "$(for package in rgkvd rgkvfs; do dpkg-query --control-show $package md5sums; done | md5sum)"
    [ ! -e $state/upgrading ] || report upgrading yes
}

# Mounts have had a socket for upgrades since 0.8.0. Releases before 0.12.0 let root mount without a key file, which a
# newer node refuses.
report_mounts() {
    keyless=
    if is_older "$(release_of rgkvd)" 0.12.0 && [ -n "$(node_sockets)" ] && [ ! -e /etc/rgkvfs/key ] &&
        ! is_insecure; then
        keyless=yes
    fi
    awk '/ - fuse\.rgkvfs / && !seen[$3]++ { user = $0; sub(/.*user_id=/, "", user); print $3, user + 0, $5 }' \
        /proc/self/mountinfo | while read -r device user path; do
        if [ -S "/run/rgkvfs/$device" ] || [ -S "/tmp/rgkvfs-$user/$device" ]; then
            [ "$keyless$user" != yes0 ] || report goes_first "$path, because it may have no key file"
        elif [ "$keyless$user" = yes0 ]; then
            report refusal "the old mount $path cannot be upgraded in place, and the new node refuses it" \
                "without a key file. Unmount it first, or copy the cluster's key to /etc/rgkvfs/key and remount it"
        else
            report remount "$path cannot be upgraded in place. End its programs, and mount it again"
        fi
    done
}

report_engines() {
    for engine in docker podman k3s k0s microk8s kubelet nomad; do ! has_program $engine || report engine $engine; done
    [ ! -d /var/lib/kubelet/plugins_registry ] || report engine kubelet
    ! systemctl -q is-enabled rgkvfs-plugin.service 2>/dev/null || report plugin yes
}

# ---- the role ----

# init and connect look for the same, and overwrite nothing if this misses something.
is_blank() {
    for path in /etc/rgkvfs/key /var/lib/rgkv/* /var/lib/private/rgkv/*; do
        case $path in */manifest | */key | */replicas) [ ! -e "$path" ] || return 1 ;; esac
    done
    ! grep -qsE "^[^#]*(--controllers|--listen|--advertise|RGKVFS_CONTROLLERS=[\"']?[^\"' ])" \
        /etc/default/rgkvd /etc/default/rgkvfs
}

is_empty() { [ ! -e "$1" ] || { [ -d "$1" ] && [ -z "$(find "$1/" -mindepth 1 -maxdepth 1 ! -name lost+found)" ]; }; }
is_mounted() { findmnt -rn -t fuse.rgkvfs --mountpoint "$1" >/dev/null; }

# check_newcomer MOUNTPOINT DATA
check_newcomer() {
    unlisten
    [ -z "$(ss -Hltn "sport = :$port")" ] ||
        report obstacle "a program listens on port $port already. End it: ss -ltnp sport = :$port names it"
    [ -n "$1" ] || return 0
    need_room obstacle "${2:-/var/lib/rgkv}" 1024 "Free some space, or name another disk with --data"
    is_mounted "$1" || is_empty "$1" ||
        report obstacle "the mount point $1 is not an empty directory. Choose another one, or move its files away"
    [ -n "$2" ] && [ ! -e $state/founding ] && [ ! -e $state/joining ] || return 0
    [ -d "$(dirname "$2")" ] || report obstacle "--data: there is no directory $(dirname "$2"). Mount its disk"
    is_empty "$2" || report obstacle "--data: $2 is not an empty directory. Name a new one"
    case $2/ in "${1%/}"/*) report obstacle "--data: $2 is in the mount point. Name a directory of a disk" ;; esac
}

# look MOUNTPOINT DATA: both may be empty.
look() {
    report identity "$(cat /proc/sys/kernel/random/boot_id) $(readlink /proc/self/ns/pid)"
    missing=$(for tool in awk bash find findmnt flock getconf getent gzip ip ss tar timeout unshare xargs; do
        has_program $tool || printf ' %s' $tool
    done)
    [ -z "$missing" ] || { report refusal "these programs are missing. Install them:$missing" && return; }
    lock
    check_system
    report_installation
    [ -d /run/systemd/system ] || return 0
    report_mounts
    report_engines
    report_node
    [ -z "$1" ] || ! is_mounted "$1" || report mounted yes
    report default_address "$(default_address)"
    report first_address "$(own_addresses | head -n 1)"
    for step in founding joining; do [ ! -e $state/$step ] || { report $step yes && report newcomer yes; }; done
    is_blank || return 0
    report blank yes
    report newcomer yes
    check_newcomer "$@"
}

# ---- the port ----

source_toward() { ip route get "$1" 2>/dev/null | sed -n 's/.* src \([^ ]*\).*/\1/p'; } # It sends nothing.
default_address() { source_toward 192.0.2.1; }
own_addresses() { ip -o address show scope global | sort -s -k 3,3 | sed 's/.* inet6* \([^/ ]*\).*/\1/'; }

# route ADDRESS: reports the address of this machine that leads there.
route() {
    own=$(source_toward "$(resolve "$1" | head -n 1)")
    case $own in
    '') report obstacle "it has no route to $1. All machines of a cluster must reach each other directly" ;;
    *:*) report address "[$own]:$port" ;;
    *) report address "$own:$port" ;;
    esac
}

# listen ADDRESS: accepts connections in place of the future node. The listener ends by itself if install.sh is killed.
listen() {
    systemd-run --quiet --collect --unit rgkvfs-install-port --property RuntimeMaxSec=600 \
        systemd-socket-activate --listen "$1" --accept true
    for _ in $(seq 100); do
        [ -z "$(ss -Hltn "sport = :$port")" ] || return 0
        sleep 0.1
    done
    report obstacle "nothing can listen at $1. journalctl -u rgkvfs-install-port says why"
}
unlisten() { systemctl stop rgkvfs-install-port.service 2>/dev/null || true; }

# probe_ports ADDRESS…
probe_ports() {
    for address; do
        # shellcheck disable=SC2016 # bash expands it.
        timeout 5 bash -c ': <"/dev/tcp/$0/$1"' "$(host_of "$address")" "${address##*:}" 2>/dev/null ||
            report cannot_reach "$address" &
    done
    wait
}
