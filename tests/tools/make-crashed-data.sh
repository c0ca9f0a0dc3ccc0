#!/bin/bash
# Makes tests/data/crashed-0.8.0.tar.gz for crashed-0.8.0.sh: the data directories of two clusters of release 0.8.0,
# in which a transaction has crashed the nodes. Run it as root, after build-release.sh.
#
#     make-crashed-data.sh DIRECTORY_OF_THAT_RELEASE
. "${top_srcdir:-.}/tests/lib/own-net.sh"
[ $# = 1 ] || { echo "usage: $0 DIRECTORY_OF_THAT_RELEASE" >&2; exit 2; }
RGKVD=$1/rgkvd RGKVFS=$1/rgkvfs
. "${top_srcdir:-.}/tests/lib/cases-lib.sh" || exit 1
. "$top_srcdir/tests/lib/crashed-lib.sh"
limit 200
ulimit -c 0
"$rgkvd" --version | grep -qF 0.8.0 || die "$rgkvd is not release 0.8.0"

has_crashed() { grep -q "rgkv: bug:" "$work/node$1.log"; }

for kind in $kinds; do
    for i in 1 2 3; do node_start "$i"; done
    mount_start a timeout=5 && join_all 101 || exit 1
    mkdir "$work/a"/{shop,home}
    [ "$(shard_of "$work/a/shop")" -lt "$(shard_of "$work/a/home")" ] || die "shop must have the coordinator's shard"
    for file in shop/f home/f "home/$one" "home/$other"; do echo old >"$work/a/$file"; done
    first=
    [ "$kind" = one-shard ] || first=$'put shop/f = new\n'
    printf '%srm home/%s\nmkdir home/%s\nput home/f = new\ncommit\n' "$first" "$one" "$other" >"$work/a/.ctrl/txn"
    for i in 1 2 3; do
        wait_until 5 has_crashed "$i" || node_kill "$i" # The last node has the entry, but cannot commit it.
    done
    check "$kind: a node has failed its assertion" grep -q "rgkv: bug:" "$work"/node[123].log
    mount_stop a
    find "$work"/node[123] -name 'LOG*' -delete # RocksDB's messages name this machine's paths.
    mkdir -p "$work/out/$kind"
    cp -a "$work"/node[123] "$RGKVFS_KEY" "$work/out/$kind/"
    remove_data
done
tar -C "$work/out" --owner=0 --group=0 --sort=name -czf "$archive" . || die "$archive was not written"
ls -l "$archive"
done_testing
