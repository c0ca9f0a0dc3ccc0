# For the tests of rgkvfs restore. The cluster is mounted at $m, and $settings has the backup's settings. Bash.
. "${top_srcdir:-.}/tests/lib/own-net.sh"
. "${top_srcdir:-.}/tests/lib/cluster-lib.sh" || exit 1
. "$top_srcdir/tests/lib/volume-lib.sh" || exit 1
ip link set lo up
mount -t tmpfs tmpfs /run && mount -t tmpfs tmpfs /var/lib || die "no tmpfs"
has setfattr "attributes" && has setfacl "access control lists" || exit 77
export XDG_CACHE_HOME=$work/cache XDG_CONFIG_HOME=$work/config
m=$work/a settings=$work/settings

# new_cluster: an empty cluster of one node replaces the previous one.
new_cluster() {
    if [ "$n_nodes" != 0 ]; then
        mount_stop a
        node_kill 1
        rm -r "$work/node1"
    fi
    cluster_start 1
    mount_start a acl,allow_other && join_all 101 || exit 1
}

# use_tool TOOL: writes the settings for a new, empty repository of that tool, at $repository.
use_tool() {
    repository=$(mktemp -d "$work/$1.XXX")/repository
    printf '%s\n' "RGKVFS_BACKUP_TOOL=$1" "RGKVFS_BACKUP_REPOSITORY=$repository" "RGKVFS_BACKUP_MOUNT=$m" \
        RESTIC_PASSWORD=secret BORG_UNKNOWN_UNENCRYPTED_REPO_ACCESS_IS_OK=yes >"$settings"
    case $1 in
    restic) RESTIC_PASSWORD=secret restic -q -r "$repository" init ;;
    borg) borg init -e none "$repository" ;;
    esac || die "$1 makes no repository"
}

# logged COMMAND…: keeps the output in $work/out, and prints it after a failure.
logged() { "$@" >"$work/out" 2>&1 || { cat "$work/out"; return 1; }; }
printed() { grep -qF -- "$1" "$work/out" || { cat "$work/out"; return 1; }; }
volume() { logged "$rgkvfs" volume "$@" "$m"; }
backs_up() { logged "$rgkvfs" backup --now --config "$settings" "$@"; }
restore() { "$rgkvfs" restore --config "$settings" "$@"; }
restores() { logged restore "$@"; }
refuses() { exits 1 "$1" restore "${@:2}"; } # TEXT ARGUMENT…

# hidden: prints the directories of unfinished restores.
hidden() { find "$m" -maxdepth 1 -name '.staging-*' -printf '%f\n'; }
# evict_all: saves waiting for the leases of a killed command.
evict_all() {
    local name
    for name in $(awk '/ owner=[^-]/ { print $1 }' "$m/.ctrl/volumes"); do
        "$rgkvfs" evict "$name" "$m" >/dev/null 2>&1
    done
    return 0
}

# describe NAME…: prints all that a restore must bring back of these names in the cluster's root.
describe() {
    (cd "$m" && find "$@" \( -type f -printf '%p %m %U:%G %Ts %s %n\n' -o -printf '%p %y %m %U:%G %l\n' \) | sort &&
        find "$@" -type f -print0 | sort -z | xargs -0r sha256sum &&
        find "$@" ! -type l -print0 | sort -z | xargs -0r getfattr -d -m '^(user|system|security)\.' -e hex --)
}
# is_as STATE NAME…: the names are as `describe NAME… >$work/STATE` has found them.
is_as() { describe "${@:2}" | diff "$work/$1" -; }
attribute() { getfattr --absolute-names --only-values -n "$2" "$m/$1" 2>/dev/null || printf none; } # PATH NAME
# settings_of NAME: prints the limit, the private flag and the option for snapshots.
settings_of() {
    echo "$(attribute "$1" user.rgkv.max) $(attribute "$1" trusted.rgkv.private) $(attribute "$1" user.rgkv.snapshots)"
}

# signalled_at SIGNAL CALL N ARGUMENT…: signals a restore before its Nth system call of that kind. A rename saves the
# journal, and a `write` counts only if it prints a line.
signalled_at() {
    local only=()
    [ "$2" != write ] || only=(-P "$work/out")
    # shellcheck disable=SC2094 # strace only compares the path
    ASAN_OPTIONS=${ASAN_OPTIONS:-}:detect_leaks=0 strace -o "$work/trace" "${only[@]}" -e "trace=/^$2" \
        -e "inject=/^$2:signal=$1:when=$3" "$rgkvfs" restore --config "$settings" "${@:4}" >"$work/out" 2>&1
}
killed_at() {
    signalled_at KILL "$@" 2>/dev/null
    [ $? = 137 ] && evict_all
}
