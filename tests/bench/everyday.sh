#!/bin/bash
# Times everyday work in a local directory, on a volume and a shared mount of rgkvfs, on its release 0.8.0, on MooseFS
# and on GlusterFS, and prints a table. Each file system keeps three copies on this machine's disk and has its default
# options; rgkvfs is mounted with allow_other, as in the README. A volume's clock stops when the store has all its
# changes. The peers promise less than a shared mount: both may answer from stale caches, and before a change is synced.
# The script needs root, and prints its progress on the standard error. `make bench-everyday` runs a short form.
#
#     everyday.sh [--rounds N] [--scale X] [--rows ROW,ROW…] [--commit-delay MS] [--as WHO] [SYSTEM…]
#
#     --rounds        The systems take turns N times, and a figure is the median. Default 3.
#     --scale         Multiplies the numbers of files, calls and bytes. Default 1.
#     --rows          Of: git, ls, grep, import, stat, open, sqlite, tar, rm, writes, random, write, read, clone, rsync,
#                     npm, wal, pgbench. Default: all.
#     --commit-delay  Each sync of the disk takes so much longer, in all servers and programs (slow_sync.c). Cheap SSDs
#                     need about 3 ms.
#     --as            root: the default. owner: root, on mounts of rgkvfs without allow_other. stranger: an ordinary
#                     user, below directories of root. Both leave out the row pgbench.
#     SYSTEM          local, volume, rgkvfs, oldvolume, old, moosefs or gluster. `SYSTEM:OPTIONS` is a further mount of
#                     rgkvfs with these options. `SYSTEM@ROW,ROW…` runs only these rows.
#
# RGKVFS_OLD names an optimised build for `old` and `oldvolume`; by default 0.8.0 is built, for `old`. A peer that is
# not installed is left out: apt-get install moosefs-master moosefs-chunkserver moosefs-client glusterfs-server
# So is a row whose program is missing: apt-get install rsync npm postgresql
. "${top_srcdir:-.}/tests/lib/own-net.sh"
. "${top_srcdir:-.}/tests/lib/cluster-lib.sh" || exit 1
. "$top_srcdir/tests/bench/everyday-peers.sh" || exit 1
over_tcp

arguments=()
commit_delay_ms=0
access=allow_other,
while [[ ${1:-} == --* ]]; do
    [ $# -ge 2 ] || die "$1 needs a value; the head of $0 has the usage"
    [[ $1 != *=* ]] || die "$1: the value of an option is a word of its own"
    [ "$1" != --commit-delay ] || commit_delay_ms=$2
    [ "$1 $2" != "--as owner" ] || access=
    arguments+=("$1" "$2")
    shift 2
done
[ $# != 0 ] || set -- local volume rgkvfs rgkvfs:commit=close@tar,writes rgkvfs:cache=1@random old moosefs gluster
workloads=(python3 -B "$top_srcdir/tests/bench/everyday.py" "${arguments[@]}")
"${workloads[@]}" || exit 1 # Without systems it only checks the arguments.

declare -A controllers_of programs_of=([rgkvfs]=$builddir [old]=${RGKVFS_OLD:-$builddir/releases/0.8.0-O2})

# use_cluster rgkvfs|old: the helpers of lib.sh address this cluster from now on.
use_cluster() {
    rgkvd=$(realpath "${programs_of[$1]}/rgkvd")
    rgkvfs=$(realpath "${programs_of[$1]}/rgkvfs")
    controllers=${controllers_of[$1]:-}
    RGKVFS_KEY=$work/key-$1
}

# quiet_mount NAME OPTIONS: shows what the mount says only if it fails.
quiet_mount() { mount_start "$@" 2>"$work/$1.log" || { cat "$work/$1.log"; return 1; }; }

# rgkvfs_start rgkvfs|old NAME OPTIONS: mounts the cluster, and starts it if this is its first mount.
rgkvfs_start() {
    local port
    use_cluster "$1"
    if [ -z "$controllers" ]; then
        local first=$((n_nodes + 1)) node
        for port in $(free_ports 3); do
            node_addr[$((++n_nodes))]=127.0.0.1:$port
            controllers=$controllers${controllers:+,}127.0.0.1:$port
        done
        controllers_of[$1]=$controllers
        shards=16
        for ((node = first; node <= n_nodes; node++)); do node_start "$node"; done
        quiet_mount admin timeout=30 && echo "101 ${controllers//,/ }" >"$work/admin/.ctrl/join" && settled admin &&
            mount_stop admin || return 1
    fi
    quiet_mount "$2" "${access}timeout=30${3:+,$3}"
}

# Every process that starts from now on waits after each sync of the disk that holds $work.
slow_down_syncs() {
    ${CC:-$(sh "$top_srcdir/fuse/compiler.sh")} -std=gnu23 -D_GNU_SOURCE -O2 -shared -fPIC -o "$work/slow_sync.so" \
        "$top_srcdir/tests/bench/slow_sync.c" -ldl || die "slow_sync.c does not compile"
    SLOW_SYNC_DEVICE=$(stat -c %d "$work")
    export SLOW_SYNC_DEVICE SLOW_SYNC_MS=$commit_delay_ms LD_PRELOAD=$work/slow_sync.so
}

old_is_built() {
    [ -x "${programs_of[old]}/rgkvfs" ] && return
    [ -z "${RGKVFS_OLD:-}" ] || die "RGKVFS_OLD: there is no $RGKVFS_OLD/rgkvfs"
    echo "building release 0.8.0 in ${programs_of[old]}" >&2
    sh "$top_srcdir/tests/tools/build-release.sh" 0.8.0 "${programs_of[old]}" -O2
}

left_out() { echo "left out: $*" >&2; }

# system_start KIND NAME OPTIONS: provides $work/NAME and sets `title`. Fails if the system is left out.
system_start() {
    case $1 in
    local)
        mkdir "$work/$2"
        title=$(findmnt -n -o FSTYPE -T "$work" | tail -n 1)
        ;;
    volume)
        rgkvfs_start rgkvfs "$2" "volume=volume-$2${3:+,$3}" || die "the volume does not start"
        title=volume${3:+ \`$3\`}
        ;;
    oldvolume)
        [ -n "${RGKVFS_OLD:-}" ] && old_is_built || die "oldvolume needs RGKVFS_OLD, with a release that has volumes"
        rgkvfs_start old "$2" "volume=volume-$2${3:+,$3}" || die "the old volume does not start"
        title=$("$rgkvfs" --version | awk 'NR == 1 { print "volume", $2 }')${3:+ \`$3\`}
        ;;
    rgkvfs | old)
        [ "$1" = rgkvfs ] || old_is_built || { left_out "release 0.8.0 cannot be built"; return 1; }
        rgkvfs_start "$@" || die "$1 does not start"
        title=$("$rgkvfs" --version | awk 'NR == 1 { print $1, $2 }')${3:+ \`$3\`}
        ;;
    moosefs | gluster)
        [ -z "$3" ] || die "$1 takes no options"
        "$1_is_installed" || { left_out "$1 is not installed"; return 1; }
        "$1_start" "$2" || { tail -n 5 "$work/$1"/*.log; die "$1 does not start"; }
        title=$("$1_title")
        ;;
    *) die "$1 is not a system: local, volume, rgkvfs, oldvolume, old, moosefs or gluster" ;;
    esac
}

ip link set lo up
chmod 755 "$work" # PostgreSQL runs as another user.
for directory in /usr/lib/postgresql/*/bin; do PATH=$directory:$PATH; done
[ "$commit_delay_ms" = 0 ] || slow_down_syncs
systems=()
for system; do
    [[ $system =~ ^([a-z]+)(:([^@]+))?(@(.+))?$ ]] || die "$system is not KIND[:OPTIONS][@ROWS]"
    kind=${BASH_REMATCH[1]} options=${BASH_REMATCH[3]} rows=${BASH_REMATCH[5]} name=mount${#systems[@]}
    echo "starting $system" >&2
    system_start "$kind" "$name" "$options" && systems+=(--system "$kind" "$title" "$work/$name" "$rows")
done
[ ${#systems[@]} != 0 ] || skip "no system is left"
"${workloads[@]}" --work "$work" "${systems[@]}"
