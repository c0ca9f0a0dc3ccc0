#!/bin/sh
# A playground: nine nodes on loopback, and a mount. A second start brings back the nodes and the mount that are gone.
#
#   sh fuse/playground.sh BUILD MOUNTPOINT     what `quickstart.sh --cluster` runs after the build
#   sh fuse/playground.sh --end                ends the nodes and the mounts, and deletes their data
set -eu
dir=$HOME/.rgkvfs-playground
ports=$(seq 7501 7509)
if [ "$(id -u)" = 0 ]; then unmount=umount lazily=-icl; else unmount="fusermount3 -u" lazily=-z; fi
die() { echo "playground: $*" >&2 && exit 1; }
addresses() { echo "$ports" | sed -n "$1s/^/127.0.0.1:/p" | paste -sd "$2"; }
# The ids of the processes that have this argument. A pid file could name another process after a reboot.
# shellcheck disable=SC2062 # -e is joined to the pattern, so that grep does not find itself
pids_with() { grep -lszxF -e"$1" /proc/[0-9]*/cmdline | cut -d/ -f3; }
mounts() { LC_ALL=C.UTF-8 findmnt -lno TARGET --source "$dir" || true; }

end() {
    # shellcheck disable=SC2086 # The command may have two words.
    mounts | xargs -rd '\n' -n 1 $unmount $lazily
    while pids=$(pids_with "-ofsname=$dir" && for port in $ports; do pids_with "--data=$dir/$port"; done) &&
        [ -n "$pids" ]; do
        echo "$pids" | xargs kill -KILL 2>/dev/null || true
        sleep 0.1
    done
    rm -rf --one-file-system "$dir"
}

start_node() {
    : >"$dir/$1.log"
    setsid "$build/rgkvd" --listen "127.0.0.1:$1" --data="$dir/$1" --controllers "$(addresses 1,3 ,)" --shards 12 \
        --memory-bytes 64M </dev/null >>"$dir/$1.log" 2>&1 &
    echo $! >"$dir/$1.pid"
    until grep -q 'ready on' "$dir/$1.log"; do
        kill -0 $! 2>/dev/null || die "the node for port $1 does not start: $(tail -n 1 "$dir/$1.log")"
        sleep 0.05
    done
}

if [ "$*" = --end ]; then
    end
    findmnt -rn -t fuse.rgkvfs -o TARGET,SOURCE | sed -n 's/ 127.0.0.1:750[1-9].*/ is still mounted: unmount it/p' >&2
    exit
fi
[ $# = 2 ] || die "start it with: sh fuse/quickstart.sh --cluster MOUNTPOINT; end it with: sh $0 --end"
build=$1 mountpoint=$(realpath -m "$2")
ctrl=$mountpoint/.ctrl
if ! mounts | grep -qxF "$mountpoint" && [ -e "$ctrl" ]; then
    die "another store is mounted at $mountpoint. Give the playground a directory of its own"
fi
[ -d "$dir" ] || { trap end EXIT && trap 'exit 1' HUP INT TERM; } # A first start that fails leaves nothing.
[ -d "$dir" ] || mkdir -m 700 "$dir"
export RGKVFS_KEY="$dir/key"
for port in $ports; do [ -n "$(pids_with "--data=$dir/$port")" ] || start_node "$port"; done
# The mount point comes last, so that pasted commands cannot write into a local directory after a failed start.
findmnt "$mountpoint" >/dev/null || mkdir -p "$mountpoint"
[ -e "$ctrl" ] || said=$("$build/rgkvfs" "$(addresses 1,3 ,)" "$mountpoint" -ofsname="$dir" 2>&1) || die "$said"
if grep -qx 'num 0' "$ctrl/config"; then
    printf '101 %s\n102 %s\n' "$(addresses 1,3 ' ')" "$(addresses 4,6 ' ')" | cat >"$ctrl/join"
    cat "$ctrl/settled" >/dev/null
fi
trap - EXIT
cat <<TEXT
playground: nine nodes run, and $mountpoint is mounted. Their data and logs are in $dir.

What to run next:
  PATH=$build:\$PATH
  rgkvfs status $mountpoint
  echo 103 $(addresses 7,9 ' ') > $ctrl/join
  kill -9 \$(cat $dir/7504.pid)     # starting the playground again brings the node back
  sh $0 --end     # ends the nodes and the mount, and deletes their data
TEXT
