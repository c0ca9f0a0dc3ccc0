#!/bin/bash
# A cluster of release 0.16.0 is upgraded node by node under load, and one node is rolled back on the way. Its mounts
# stay. Each node has its own network namespace, so all connections use TLS: old with new, as client and as server.
#
# `make check-upgrades` builds the old release and runs this. RGKVFS_OLD names another directory with that build.
. "${top_srcdir:-.}/tests/lib/own-net.sh"
. "${top_srcdir:-.}/tests/lib/fault-lib.sh" || exit 1
. "${top_srcdir:-.}/tests/lib/netns-lib.sh" || exit 1
. "${top_srcdir:-.}/tests/lib/history-lib.sh" || exit 1
. "${top_srcdir:-.}/tests/lib/never-stale-lib.sh" || exit 1
old=$(realpath -m "${RGKVFS_OLD:-$builddir/releases/0.16.0}")
[ -x "$old/rgkvd" ] || skip "release 0.16.0 is not built in $old"
limit 240
. "$top_srcdir/tests/lib/upgrade-nodes-lib.sh" || exit 1

# node_runs I old|new
node_runs() {
    rgkvd=${node_program[$2]}
    netns_daemon
    node_again "$1"
}

commits() { printf '%s\n' "${@:2}" commit | "$rgkvfs" txn "$work/$1"; }
is_watched() { grep -q " d/$2\$" "$work/$1.watched"; } # MOUNT NAME

# use MOUNT OTHER NAME: hard links, transactions, watches, locks and expiry work between the two mounts.
use() {
    local here=$work/$1/d/$3 there=$work/$2/d/$3
    mkdir "$here" && echo one >"$here/f" && echo two >>"$here/f" && ln "$here/f" "$here/g" && mv "$here/g" "$here/h"
    check_same "$3: a linked file" "$(stat -c %h "$there/h") $(paste -s "$there/h")" $'2 one\ttwo'
    check "$3: a transaction over shards" commits "$1" "put d/$3/t = 1" "put $3-1 = 1" "put $3-2 = 1" "put $3-3 = 1"
    check "$3: the other mount's watch reports it" wait_until 20 is_watched "$2" "$3/t"
    check_status 9 "$3: a lock excludes the other mount" flock "$here/t" flock -n -E 9 "$there/t" true
    setfattr -n user.rgkv.ttl -v 1 "$here/f"
    check "$3: a linked file expires" wait_until 30 test ! -e "$there/f" -a ! -e "$there/h"
}

# check_service NAME: all loads go on, and a file of many TLS records travels between the mounts in both directions.
check_service() {
    progress 20
    progress 20 web
    history_progress 20 old
    history_progress 20 new
    head -c 1500000 /dev/urandom >"$work/large"
    check "$1: the old mount writes a large file" cp "$work/large" "$work/a/from-old"
    check "$1: the new mount reads it" cmp "$work/large" "$work/b/from-old"
    check "$1: the new mount writes a large file" cp "$work/large" "$work/b/from-new"
    check "$1: the old mount reads it" cmp "$work/large" "$work/a/from-new"
    use a b "$1-by-old"
    use b a "$1-by-new"
}

# replace_in_namespace I old|new NAME
replace_in_namespace() {
    node_kill "$1" TERM
    node_runs "$1" "$2"
    check "$3: the node joins its groups again" wait_until 30 caught_up
    check "$3: it can lead" wait_until 30 make_leader "$1" 101
    check_service "$3"
}

netns_make 3
n_nodes=3 shards=8 controllers=${node_addr[1]},${node_addr[2]},${node_addr[3]}
node_options=(--snapshot-bytes 1000000)
for i in 1 2 3; do node_runs "$i" old; done
rgkvfs=${mount_program[old]}
mount_start a timeout=30 || exit 1
join_all 101 || exit 1
mkdir -p "$work/a/web" "$work/a/d/sub"
seq 50000 >"$work/a/d/sub/numbers"
ln "$work/a/d/sub/numbers" "$work/a/d/link"
echo "web write web" >"$work/a/.ctrl/invite"
(umask 77 && cat "$work/a/.ctrl/invite" >"$work/web.key")
mount_start w "key=$work/web.key,timeout=30" || exit 1
exec 3<"$work/a/d/sub/numbers"
rgkvfs=${mount_program[new]}
mount_start b timeout=30 || exit 1
check_status 1,124 "the cluster demands a key" \
    env RGKVFS_KEY="$work/nothing" timeout 2 "$tools/ctl" "$controllers" status

check "the old mount takes a snapshot" wait_until 30 mkdir "$work/a/.snapshots/old"
for name in a b; do
    exec {watch}<"$work/$name/.ctrl/watch/d"
    cat <&"$watch" >"$work/$name.watched" &
    mount_pids+=($!)
    exec {watch}<&-
done
appends_start "$work/a/log" 1000000
appends_start "$work/w/log" 1000000 web
history_start old --mount "$work/a" --clients 2 --keys 4 --pause-ms 5
history_start new --mount "$work/b" --clients 2 --keys 4 --pause-ms 5 --first-client 2
check_service all-old

replace_in_namespace 1 new one-new
replace_in_namespace 1 old rolled-back
replace_in_namespace 2 new one-new-again
replace_in_namespace 1 new two-new
check "status names the node that delays the switch" wait_until 20 status_says "${node_addr[3]} runs release 0.16.0" b
replace_in_namespace 3 new all-new
for i in 1 2 3; do check "node $i has the new format" wait_until 20 has_new_format "$i"; done
check_service new-format
check_fails "no watch has lost an event" grep -q '^lost' "$work"/{a,b}.watched

history_stop
appends_stop
appends_stop web
check_linearizable
appends_check "$work/b/log" "$(appends_done)"
appends_check "$work/b/web/log" "$(appends_done web)" web
mount_start c && mount_start oracle cache=none || exit 1
round "the old mount writes" a b c
check "the new mounts cache" test "$(cache_count b hits)" -gt 500
check "and the old mount's changes recall their leases" test "$(cache_count b recalls)" -gt 10
check "the old snapshot is whole" cmp "$work/b/.snapshots/old/d/sub/numbers" <(seq 50000)
check "a file that was open all the time can be read" cmp - <(seq 50000) <&3
check "the new mount renames an old directory" mv "$work/b/d" "$work/b/e"
check_same "the old mount finds the hard link in it" "$(stat -c %h "$work/a/e/link")" 2
check "a new mount takes the old mount's key file" mount_start v "key=$work/web.key"
check "and shows the same directory" cmp "$work/v/log" "$work/w/log"
done_testing
