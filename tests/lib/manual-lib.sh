# For tests that follow the manual literally. They run in namespaces of their own, in which the manual's paths are empty
# and the programs of this build are installed. Bash.
. "${top_srcdir:-.}/tests/lib/own-net.sh"
. "${top_srcdir:-.}/tests/lib/cluster-lib.sh" || exit 1
. "$top_srcdir/tests/lib/run-examples-lib.sh" || exit 1
ip link set lo up
mkdir "$work/etc" "$work/etc-work"
mount -t overlay overlay -o "lowerdir=/etc,upperdir=$work/etc,workdir=$work/etc-work" /etc || skip "no overlayfs"
for directory in /mnt /run /var/backups /var/lib /usr/local/sbin; do
    mount -t tmpfs -o mode=755 tmpfs $directory || die "no tmpfs"
done
mkdir -p /mnt/kv /etc/rgkvfs && ln -s "$rgkvd" "$rgkvfs" /usr/local/sbin || die "the programs are not installed"
unset TRIGGER_UNIT INVOCATION_ID
PATH=$(dirname "$rgkvfs"):$PATH
export XDG_CACHE_HOME=$work/cache XDG_CONFIG_HOME=$work/config

# Directories that may hold the sources or the tools cannot be hidden, so these are below $work. The remote host `far`
# becomes a local path.
own_paths="s,\( \|=\)\(/srv\|/root\|/var/tmp\|/usr/local/bin\)/,\1$work\2/,g; s/\(sftp:\)\?far://"
mkdir -p "$work"/{srv,root,var/tmp,usr/local/bin}

# logged COMMAND…: keeps the output in $work/typed, and prints it after a failure.
logged() { "$@" >"$work/typed" 2>&1 || { cat "$work/typed"; return 1; }; }
printed() { grep -qE -- "$1" "$work/typed" || { cat "$work/typed"; return 1; }; }

# types NAME [SED] runs an example, and types_line NAME TEXT [SED] one of its lines. Both are logged.
types() { logged run_example "$1" "$own_paths; ${2:-}"; }
types_line() { logged run_example_line "$1" "$2" "$own_paths; ${3:-}"; }

# stand_in PROGRAM COMMANDS: creates the example's /usr/local/bin/PROGRAM as a shell script.
stand_in() { printf '#!/bin/sh\n%s\n' "$2" | install /dev/stdin "$work/usr/local/bin/$1"; }

# mount_cluster OPTIONS: mounts the running nodes at $m and /mnt/kv, and makes them group 101.
mount_cluster() {
    mount_start a "$1" && join_all 101 || exit 1
    m=$work/a
    mount --bind "$m" /mnt/kv
    echo "RGKVFS_CONTROLLERS=$controllers" >/etc/default/rgkvfs
}

# new_cluster [OPTIONS]: an empty cluster of one node replaces the previous cluster at /mnt/kv.
new_cluster() {
    if [ "$n_nodes" != 0 ]; then
        umount /mnt/kv
        mount_stop a
        node_kill 1
        rm -r "$work/node1"
    fi
    cluster_start 1
    mount_cluster "${1:-acl}"
}

# three_machines: starts the cluster of the manual's examples, whose nodes listen at 10.0.0.1 to 10.0.0.3.
three_machines() {
    local i
    n_nodes=3 shards=2 controllers=10.0.0.1:7400,10.0.0.2:7400,10.0.0.3:7400
    for i in 1 2 3; do
        ip address add "10.0.0.$i/32" dev lo || die "no address"
        node_addr[$i]=10.0.0.$i:7400
        node_again $i
    done
    mount_cluster hard
}

# client_start HOST: mounts the cluster at $work/HOST, on a machine of that name.
client_start() {
    local mount_env=(unshare --uts sh -c 'printf %s "$0" >/proc/sys/kernel/hostname && exec "$@"' "$1")
    mount_start "$1" || exit 1
}
