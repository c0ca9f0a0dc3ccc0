# Systems with systemd and their own network, for tests of units, packages and recipes. Each is an overlay on this
# system. Bash, as root.
#
#     . "$(dirname "$0")/../lib/machines-lib.sh"       # restarts the script in namespaces that end with it
#     machines_start [N]                        # kv1 at 10.0.0.1, kv2 …, without rgkvfs; three by default
#     install_build DIRECTORY                   # `make install` on all of them
#     on 2 systemctl is-system-running          # a command on the second machine
#     step "what is done" COMMAND…              # prints how long it took; ends the test if it fails
#     types_example 2 PAGE/NAME                 # runs that example of the manual on machine 2 (examples-lib.sh)
#     types_line 2 PAGE/NAME /etc/default       # runs only its line that contains the text
#     save_example 2 PAGE/NAME /etc/file        # writes the example to that file of the machine
#     init_and_connect                          # a cluster of all machines at /mnt/kv
#     halt 2; power_on 2                        # a power cut, and a boot
#     reinstall 2                               # it boots with a new system, and with the programs of install_build
#     clone 1 2                                 # switches both off, and gives 2 a copy of the disk of 1
#     set_address 2 10.0.0.22                   # as DHCP would
#
# tests/tools/lab.sh offers the same by hand.

! declare -F machines_start >/dev/null || return 0 # Another library has included this file.
skip() { echo "SKIP: $*"; exit 77; }
[ "$(id -u)" = 0 ] || skip "wants root"
for file in /lib/systemd/systemd /dev/fuse; do [ -e "$file" ] || skip "there is no $file"; done
if [ -z "${RGKVFS_INSIDE:-}" ]; then
    export RGKVFS_INSIDE=1
    exec unshare --mount --pid --net --fork --kill-child --mount-proc --propagation private bash "$0" "$@"
fi

work=/run/rgkvfs-machines
source=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)
top_srcdir=$source
. "$source/tests/lib/examples-lib.sh"
declare -A pid
declare -a lower # By machine: the system below its overlay, if that is not this system.
n_machines=3

remove_cgroups() { find "$1" -depth -type d -delete; }
machines_end() {
    local status=$?
    nothing_failed || { status=1 && failures_print; }
    kill -KILL "${pid[@]}" 2>/dev/null || true
    wait_until 20 remove_cgroups "$cgroups" || echo "the cgroup ${cgroups##*/} is left"
    exit "$status"
}
if [ -z "${RGKVFS_ATTACHED:-}" ]; then
    mkdir -p $work /run/netns
    mount -t tmpfs tmpfs $work
    mount -t tmpfs tmpfs /run/netns
    # Each system gets a cgroup of its own: systemd ends a service by its cgroup, whose name is the same on all.
    mkdir $work/cgroups
    mount -t cgroup2 none $work/cgroups
    cgroups=$(mktemp -d $work/cgroups/rgkvfs-machines.XXXXXX)
    . "$source/tests/lib/failures-lib.sh"
    failures_begin $work
    trap machines_end EXIT
fi

step() {
    local what=$1 from=${EPOCHREALTIME/./} status=0
    shift
    "$@" || status=$?
    printf 'machines: %s: %d ms\n' "$what" $(((${EPOCHREALTIME/./} - from) / 1000))
    [ $status = 0 ] && return
    echo "FAIL: $what"
    local i
    for i in "${!pid[@]}"; do on "$i" journalctl --no-pager -n 20 -u 'rgkv*' || true; done
    exit 1
}
wait_until() {
    local end=$((SECONDS + $1))
    shift
    until "$@" >/dev/null 2>&1; do
        [ $SECONDS -lt $end ] || return 1
        sleep 0.1
    done
}

network() {
    ip link add br0 type bridge
    ip link set br0 up
    for ((i = 1; i <= n_machines; i++)); do
        ip netns add m$i
        ip link add v$i type veth peer name eth0 netns m$i
        ip link set v$i master br0 up
        ip -n m$i addr add 10.0.0.$i/24 dev eth0
        ip -n m$i link set eth0 up
        ip -n m$i link set lo up
    done
}

# mount_overlay LOWER DIRECTORY: mounts DIRECTORY/root.
mount_overlay() {
    mkdir -p "$2"/{upper,work,root}
    mount -t overlay overlay -o "lowerdir=$1,upperdir=$2/upper,workdir=$2/work" "$2/root"
}
overlay() { mount_overlay "${lower[$1]:-/}" "$work/$1"; }

# An overlay on this system's root, without the services that are enabled here, and without what rgkvfs has left here.
disk() {
    local root=$work/$1/root
    overlay "$1" || return 1
    rm -rf "$root"/etc/systemd/system/*.wants "$root"/etc{,/default,/systemd{,/system{,-generators}}}/rgkv* \
        "$root"/{var/lib,var/lib/private,root/.local/share,usr/local/sbin,usr/local/lib/systemd/system}/rgkv*
    rm -rf "$root/var/lib/kubelet" # It would start the CSI driver.
    rmdir "$root/mnt/kv" 2>/dev/null || true
    # Container images use these files to change what packages do.
    rm -f "$root/usr/sbin/policy-rc.d" "$root"/etc/dpkg/dpkg.cfg.d/*
    echo force-unsafe-io >"$root/etc/dpkg/dpkg.cfg.d/fast"
    ln -sfn /lib/systemd/system/multi-user.target "$root/etc/systemd/system/default.target"
    mkdir -p "$root/etc/systemd/system/multi-user.target.wants"
    ln -s /lib/systemd/system/remote-fs.target "$root/etc/systemd/system/multi-user.target.wants" # As in Debian.
    ln -sfn /dev/null "$root/etc/systemd/system/systemd-sysctl.service" # It would change this system's kernel.
    echo "kv$1" >"$root/etc/hostname"
    : >"$root/etc/fstab"
    tr -d - </proc/sys/kernel/random/uuid >"$root/etc/machine-id" # without one systemd would enable everything
}

# Each line of $work/binds-MACHINE names a directory of this system, and the path at which the machine gets it.
# shellcheck disable=SC2016 # the inner shell expands it
boot() {
    local cgroup
    cgroup=$(mktemp -d "$cgroups/$1.XXXXXX")
    sh -c 'echo $$ >"$0/cgroup.procs" && exec "$@"' "$cgroup" ip netns exec "m$1" \
        unshare --mount --pid --uts --ipc --cgroup --fork --kill-child --propagation private bash -c '
        set -e
        mount --bind "$1" "$1"
        cd "$1"
        mount -t proc proc proc
        mount -t sysfs sysfs sys
        mount -t cgroup2 none sys/fs/cgroup
        mount -t tmpfs tmpfs run
        mount -t tmpfs tmpfs tmp
        mount -t tmpfs -o mode=755 tmpfs dev
        for d in null zero full random urandom tty fuse; do : >dev/$d; mount --bind /dev/$d dev/$d; done
        mkdir dev/pts dev/shm
        mount -t devpts -o newinstance,ptmxmode=0666 devpts dev/pts
        ln -s pts/ptmx dev/ptmx
        [ ! -e "$2" ] || while read -r from to; do mount --mkdir --bind "$from" ".$to"; done <"$2"
        pivot_root . mnt
        umount -l /mnt
        mount --make-rshared / # systemd does this itself, except in a container
        exec env -i container=other PATH=/usr/sbin:/usr/bin:/sbin:/bin /lib/systemd/systemd
    ' boot "$work/$1/root" "$work/binds-$1" </dev/null >"$work/$1/console" 2>&1 &
    wait_until 10 pgrep -P $! || return 1
    pid[$1]=$(pgrep -P $!)
    disown $! # Bash would print the whole command when the machine loses power.
}
on() {
    local i=$1
    shift
    nsenter --target "${pid[$i]}" --all --root env -i -C / \
        PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin LANG=C.UTF-8 HOME=/root "$@"
}
# is_sound MACHINE: asks through the mount /mnt/kv.
is_sound() { on "$1" rgkvfs check /mnt/kv; }
is_up() { on "$1" systemctl is-active multi-user.target; }
all() { local i; for ((i = 1; i <= n_machines; i++)); do "$@" $i || return 1; done; }
# A power cut. The machine may be off already.
halt() {
    [ -n "${pid[$1]:-}" ] || return 0
    kill -KILL "${pid[$1]}"
    wait_until 30 bash -c "! kill -0 ${pid[$1]}" && unset "pid[$1]"
}
has_systemd() { on "$1" systemctl is-active basic.target; }
power_on() { boot "$1" && wait_until 60 has_systemd "$1"; }
set_address() { ip -n "m$1" addr flush dev eth0 && ip -n "m$1" addr add "$2/24" dev eth0; }
erase() { halt "$1" && umount "$work/$1/root" && rm -rf "${work:?}/$1"; }
reinstall() { erase "$1" && disk "$1" && power_on "$1" && install_on "$1"; }
clone() { halt "$1" && erase "$2" && mkdir "$work/$2" && cp -a "$work/$1/upper" "$work/$2/" && overlay "$2"; }

# types_example MACHINE NAME [SED_SCRIPT]: runs an example of the manual. The script adapts its names to the test.
types_example() {
    local commands
    commands=$(example "$2") && on "$1" bash -ec "$(sed "${3:-}" <<<"$commands")"
}
# types_line MACHINE NAME TEXT [SED_SCRIPT]: runs only the example's first line that contains TEXT.
types_line() {
    local command
    command=$(example_line "$2" "$3") && on "$1" bash -ec "$(sed "${4:-}" <<<"$command")"
}
# save_example MACHINE NAME FILE
save_example() { example "$2" >"$work/$1/root$3"; }
install_on() {
    tar -C "$work/installed" -c . | tar -C "$work/$1/root" -x --keep-directory-symlink --no-overwrite-dir &&
        on "$1" systemctl daemon-reload
}
# Installs the programs of a build directory on all machines.
install_build() { env -u MAKEFLAGS make -s -C "$1" install DESTDIR="$work/installed" >/dev/null && all install_on; }
# copy_key MACHINE: copies the key of machine 1, as `scp -pr /etc/rgkvfs HOST:/etc/` would.
copy_key() { cp -a "$work/1/root/etc/rgkvfs" "$work/$1/root/etc/"; }

# Few shards and little memory keep an idle node cheap.
use_small_node() { echo 'RGKVD_OPTIONS="--memory-bytes 64M --shards 16"' >"$work/$1/root/etc/default/rgkvd"; }
# init_and_connect [N]: the first N machines, or all, form a cluster by the commands of rgkv-setup(7).
init_and_connect() {
    local i token
    use_small_node 1 && token=$(types_example 1 setup/setting-up-with-1 | grep -o 'rgkv1-[^ ]*') || return 1
    for ((i = 2; i <= ${1:-$n_machines}; i++)); do
        use_small_node $i && types_example $i setup/setting-up-with-2 "s/TOKEN/$token/" >/dev/null || return 1
    done
    wait_until 120 is_sound 1
}

machines_start() {
    n_machines=${1:-3}
    step "network" network
    all disk
    all boot
    step "$n_machines systems start" all wait_until 60 is_up
}
