#!/bin/bash
# A machine is a real LXC container with our units: its volume gets extent reads, also after a freeze and a reboot.
#     tests/long/lxc.sh [privileged] [unprivileged]         OLD_RGKVFS=PROGRAM also tries the mount of an old release
{ command -v lxc-start && command -v newuidmap; } >/dev/null ||
    apt-get install -qy --no-install-recommends lxc uidmap ||
    { echo "SKIP: LXC cannot be installed"; exit 77; }
. "$(dirname "$0")/../lib/container-lib.sh" || exit 1
first_id=100000

# Gives all files of the machine to the container's range of ids. This system's files get an idmapped mount.
shift_ids() {
    umount "$work/1/root" && chown -hR $first_id:$first_id "$work/1/upper" && mkdir "$work/shifted" || return 1
    python3 "$source/tests/lib/idmapped_bind.py" / "$work/shifted" $first_id && mount_overlay "$work/shifted" "$work/1"
}

configure() {
    cat <<END
lxc.include = /usr/share/lxc/config/common.conf
lxc.uts.name = kv1
lxc.rootfs.path = dir:$work/1/root
lxc.init.cmd = /lib/systemd/systemd
lxc.apparmor.profile = unchanged
lxc.cgroup.relative = 1
lxc.tty.max = 0
lxc.net.0.type = veth
lxc.net.0.link = br0
lxc.net.0.flags = up
lxc.net.0.ipv4.address = 10.0.0.1/24
lxc.mount.entry = /dev/fuse dev/fuse none bind,create=file 0 0
END
    [ "$1" = unprivileged ] || return 0
    echo "lxc.include = /usr/share/lxc/config/userns.conf"
    printf "lxc.idmap = %s 0 $first_id 65536\n" u g
}

lxc() { "lxc-$1" -P "$work/lxc" -n kv1 "${@:2}"; }
has_init() { pid[1]=$(lxc info -pH) && [ -n "${pid[1]}" ]; }

# LXC sees only a new cgroup of this test.
# shellcheck disable=SC2016 # The inner shells expand it.
start_container() {
    cgroup=$(mktemp -d "$cgroups/lxc.XXXXXX") && chmod 755 "$cgroup"
    sh -c 'echo $$ >"$0/cgroup.procs" && exec "$@"' "$cgroup" unshare --mount --cgroup sh -ec '
        mount -t sysfs sysfs /sys; mount -t cgroup2 none /sys/fs/cgroup
        exec lxc-start -P "$0" -n kv1 -F' "$work/lxc" </dev/null >"$work/console" 2>&1 &
    container=$!
    { wait_until 30 has_init && wait_until 90 is_up 1; } || { tail -n 30 "$work/console"; return 1; }
}
stop_container() { kill -s RTMIN+4 "${pid[1]}" && wait "$container" && unset "pid[1]"; }
set_frozen() { echo "$1" >"$cgroup/cgroup.freeze" && wait_until 30 grep -q "frozen $1" "$cgroup/cgroup.events"; }
has_own_boot_id() { [ "$(on 1 cat /proc/sys/kernel/random/boot_id)" != "$(</proc/sys/kernel/random/boot_id)" ]; }

make_container() {
    disk 1 && tar -C "$work/installed" -c . | tar -C "$work/1/root" -x --keep-directory-symlink --no-overwrite-dir &&
        { [ -z "${OLD_RGKVFS:-}" ] || cp "$OLD_RGKVFS" "$work/1/root/srv/rgkvfs"; } &&
        configure "$1" >"$work/lxc/kv1/config" && { [ "$1" = privileged ] || shift_ids; }
}

try() {
    step "$1: the container is made" make_container "$1"
    step "it starts" start_container
    step "it has its own boot id" has_own_boot_id
    step "a cluster starts" start_cluster
    step "a volume is mounted" mount_volume
    step "a file is written" write_file
    step "the mount reads extents" wait_until 60 reads_extents
    step "the container is frozen" set_frozen 1
    step "and thawed" set_frozen 0
    step "extent reads go on" wait_until 60 has_reason on
    step "the volume is unmounted" on 1 rgkvfs umount /srv/v
    step "the container shuts down" stop_container
    step "it starts again" start_container
    step "the cluster is sound" wait_until 60 is_sound 1
    step "the volume is mounted again" mount_volume ${OLD_RGKVFS:+/srv/rgkvfs}
    step "the mount reads extents" wait_until 60 reads_extents
    step "the container is removed" erase 1
    wait "$container" || true
}

# These mounts exist only in the test's namespace. Some systems give /dev/fuse to root alone.
prepare_host() {
    echo "root:$first_id:65536" >"$work/ids" && mount --bind "$work/ids" /etc/subuid &&
        mount --bind "$work/ids" /etc/subgid && mount --mkdir -t tmpfs tmpfs /run/lxc &&
        mknod -m 666 "$work/fuse" c 10 229 && mount --bind "$work/fuse" /dev/fuse &&
        mkdir -p "$work/lxc/kv1" && ip link add br0 up type bridge
}

step "the host is prepared" prepare_host
n_machines=0 step "the programs are staged" install_build "${top_builddir:-.}"
[ $# != 0 ] || set -- privileged unprivileged
for kind; do try "$kind"; done
