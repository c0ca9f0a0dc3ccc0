#!/bin/sh
# From a clone to a mounted file system: installs the packages (Debian 12 or 13, as root), builds, mounts the embedded
# single node, writes a file and reads it back. Running it again is harmless. --cluster starts playground.sh instead.
#
#   sh fuse/quickstart.sh [--cluster] MOUNTPOINT     (RGKVFS_BUILD=DIR: a build directory that is there already)
set -eu
cluster=
[ "${1:-}" != --cluster ] || { cluster=yes && shift; }
mountpoint=${1:-}
if [ -z "${mountpoint##-*}" ] || [ $# -gt 1 ]; then
    echo "usage: sh fuse/quickstart.sh [--cluster] MOUNTPOINT" >&2
    exit 2
fi
source=$(cd "$(dirname "$0")/.." && pwd)
build=${RGKVFS_BUILD:-$source/.build/quickstart}
if [ "$(id -u)" = 0 ]; then unmount=umount; else unmount="fusermount3 -u"; fi
say() { echo "quickstart: $*"; }

say "installing packages and building in $build (a few minutes the first time)"
sh "$source/fuse/build.sh" rgkvd rgkvfs
[ -z "$cluster" ] || exec sh "$source/fuse/playground.sh" "$build" "$mountpoint"

if [ "$(stat -f -c %T "$mountpoint" 2>/dev/null)" = fuseblk ] || grep -qs " $mountpoint fuse" /proc/mounts; then
    say "$mountpoint is mounted already"
else
    mkdir -p "$mountpoint"
    "$build/rgkvfs" "$mountpoint"
fi

echo "hello from $(hostname 2>/dev/null || echo here)" > "$mountpoint/greeting"
say "wrote $mountpoint/greeting; read back: $(cat "$mountpoint/greeting")"
padding=$(printf "%$((19 - ${#unmount}))s" '')
cat <<TEXT

What to type next:
  echo line >> $mountpoint/log            adds the line exactly once
  cp -a /usr/share/common-licenses $mountpoint/ && ls $mountpoint
  cat $mountpoint/.ctrl/status            the cluster, for people
  cat $mountpoint/.ctrl/error             why the last thing failed
  $unmount $mountpoint$padding end mount and node; the data stays, mounting again finds it
  $build/rgkvfs $mountpoint
To make a cluster with these files, leave $mountpoint mounted: fuse/install.sh and rgkvfs init then copy them.
TEXT
