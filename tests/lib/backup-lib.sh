# For tests that follow rgkv-backup(7) literally. They run in namespaces of their own, in which the manual's paths are
# empty. Bash.
. "${top_srcdir:-.}/tests/lib/own-net.sh"
. "${top_srcdir:-.}/tests/lib/cluster-lib.sh" || exit 1
ip link set lo up
mkdir "$work/etc" "$work/etc-work"
mount -t overlay overlay -o "lowerdir=/etc,upperdir=$work/etc,workdir=$work/etc-work" /etc || skip "no overlayfs"
mount -t tmpfs tmpfs /mnt && mount -t tmpfs tmpfs /var/backups && mkdir -p /mnt/kv /etc/rgkvfs || die "no tmpfs"
mount -t tmpfs tmpfs /run && mount -t tmpfs tmpfs /var/lib || die "no tmpfs"
unset TRIGGER_UNIT INVOCATION_ID
PATH=$(dirname "$rgkvfs"):$PATH
export XDG_CACHE_HOME=$work/cache XDG_CONFIG_HOME=$work/config

# block SECTION N: prints the Nth code block of that section. The manual's remote host `far` becomes a local path.
block() {
    awk -v section="$1" -v n="$2" '
        !fenced && /^##+ / { heading = $0; sub(/^[^ ]* /, "", heading) }
        /^```/ { fenced = !fenced; seen += fenced && heading == section; next }
        fenced && seen == n && heading == section { print; found = 1 }
        END { exit !found }' <(sed -E 's/(sftp:)?far://' "$top_srcdir/man/${manual:-rgkv-backup.7.md}")
}

# types SECTION N: runs that block, and keeps what it prints in $work/typed.
types() {
    local commands
    commands=$(block "$1" "$2") || die "the manual has no block $2 in \"$1\""
    logged bash -ec "$commands"
}

# logged COMMAND…: keeps the output in $work/typed, and prints it after a failure.
logged() { "$@" >"$work/typed" 2>&1 || { cat "$work/typed"; return 1; }; }
printed() { grep -qE -- "$1" "$work/typed"; }

# backs_up HOST [OPTION…]: makes a backup with /etc/default/rgkvfs-backup, on a machine of that name.
# shellcheck disable=SC2016 # the inner shell expands it
backs_up() { logged unshare --uts bash -ec 'printf %s "$0" >/proc/sys/kernel/hostname; rgkvfs backup "$@"' "$@"; }

# new_cluster: an empty cluster of one node replaces the previous cluster at /mnt/kv.
new_cluster() {
    if [ "$n_nodes" != 0 ]; then
        umount /mnt/kv
        mount_stop a
        node_kill 1
        rm -r "$work/node1"
    fi
    cluster_start 1
    mount_start a acl && join_all 101 || exit 1
    m=$work/a
    mount --bind "$m" /mnt/kv
    echo "RGKVFS_CONTROLLERS=$controllers" >/etc/default/rgkvfs
}
