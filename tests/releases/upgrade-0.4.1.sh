#!/bin/bash
# A cluster of release 0.4.1 is upgraded node by node under load, and one node is rolled back on the way. Its mounts
# stay. Each node has its own network namespace, so all connections use TLS: old with new, as client and as server.
#
# `make check-upgrades` builds the old release and runs this. RGKVFS_OLD names another directory with that build.
. "${top_srcdir:-.}/tests/lib/own-net.sh"
. "${top_srcdir:-.}/tests/lib/fault-lib.sh" || exit 1
. "${top_srcdir:-.}/tests/lib/netns-lib.sh" || exit 1
. "${top_srcdir:-.}/tests/lib/history-lib.sh" || exit 1
. "${top_srcdir:-.}/tests/lib/upgrade-locks-lib.sh" || exit 1
. "$top_srcdir/tests/lib/upgrade-watch-lib.sh" || exit 1
. "${top_srcdir:-.}/tests/lib/upgrade-snapshots-lib.sh" || exit 1
. "${top_srcdir:-.}/tests/lib/never-stale-lib.sh" || exit 1
old=$(realpath -m "${RGKVFS_OLD:-$builddir/releases/0.4.1}")
[ -x "$old/rgkvd" ] || skip "release 0.4.1 is not built in $old"
limit 240
declare -A node_program=([old]=$old/rgkvd [new]=$rgkvd) mount_program=([old]=$old/rgkvfs [new]=$rgkvfs)

# node_runs I old|new
node_runs() {
    rgkvd=${node_program[$2]}
    netns_daemon
    node_again "$1"
}
format_of() { od -An -tu1 -j29 -N1 "$work/node$1/manifest"; }
has_new_format() { [ "$(format_of "$1")" -gt "$old_format" ]; }
caught_up() { [ "$(cat "$work"/a/.ctrl/groups/*/members | grep -cE 'state=(leader|follower) ')" = 6 ]; }
# make_leader I: node I leads group 101, so that the mounts send it their requests.
make_leader() {
    sed -n "s/^\([0-9]*\) addr=${node_addr[$1]} .*/\1/p" "$work/a/.ctrl/groups/101/members" \
        >"$work/a/.ctrl/groups/101/leader"
    leader_now a 101 && [ "$leader" = "$1" ]
}

# check_service WHEN: all loads go on, and a file of many TLS records travels between the mounts in both directions.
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
}

# The number of such a file names another shard than the one that has it.
check_moved_files() {
    local from name
    for from in from{1..20}; do
        mkdir "$work/a/$from"
        [ "$(shard_of "$work/b/$from")" = "$(shard_of "$work/b/d")" ] || break
    done
    check "two directories are in different shards" test "$(shard_of "$work/b/$from")" != "$(shard_of "$work/b/d")"
    for name in emptied large; do echo old >"$work/a/$from/$name" && mv "$work/a/$from/$name" "$work/a/d/"; done
    check "the new mount empties a file from another shard" timeout -s KILL 20 cp /dev/null "$work/b/d/emptied"
    check_same "the old mount sees that" "$(stat -c %s "$work/a/d/emptied")" 0
    check "the new mount replaces such a file by a large one" cp "$work/large" "$work/b/d/large"
    check "the old mount reads it" cmp "$work/large" "$work/a/d/large"
}

# replace_node I old|new
replace_node() {
    node_kill "$1" TERM
    node_runs "$1" "$2"
    check "node $1 ($2) joins its groups again" wait_until 30 caught_up
    check "node $1 ($2) can lead" wait_until 30 make_leader "$1"
    check_service "node $1 is $2"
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

appends_start "$work/a/log" 1000000
appends_start "$work/w/log" 1000000 web
history_start old --mount "$work/a" --clients 2 --keys 4 --pause-ms 5
history_start new --mount "$work/b" --clients 2 --keys 4 --pause-ms 5 --first-client 2
check_service "all nodes are old"
old_format=$(format_of 1)

replace_node 1 new
replace_node 1 old
replace_node 1 new
replace_node 2 new
check_moved_files
for name in third fourth; do check "the new mount gives a file a $name name" ln "$work/b/d/link" "$work/b/d/$name"; done
rm "$work/b/d/third" "$work/b/d/fourth"
check_locks_before_format
check_snapshots_before_format
check_watches_before_format
set_ttl() { setfattr -n user.rgkv.ttl -v 1 "$work/$1/short-lived"; }
echo x >"$work/b/short-lived"
check_errno ENOTSUP "before the format, a TTL is refused" set_ttl b
check "and the error says what is missing" grep -q "cannot expire until all nodes" "$work/b/.ctrl/error"
run_txn() { printf 'if d exists\nput by-txn = done\ncommit\n' | "$rgkvfs" txn "$work/b"; }
check "before the format, a transaction says what is missing" grep -q "0.8.0 on every node" <(run_txn 2>&1)
check_same "before the format, a new mount caches nothing" "$(cache_count b hits)" 0
for i in 1 2; do check_fails "node $i can still be rolled back" has_new_format "$i"; done
replace_node 3 new
for i in 1 2 3; do check "node $i has the new format" wait_until 20 has_new_format "$i"; done
check_fails "status reports no upgrade any more" status_says upgrade b
check_service "the format is new"
check_snapshots_after_format d/sub/numbers
check "after the format, a transaction commits" wait_until 20 run_txn
check_same "and the old mount sees it" "$(cat "$work/a/by-txn")" "done"
check_locks_after_format 2
check_watches_after_format
check_errno EPERM "the old mount cannot set a TTL" set_ttl a
check "after the format, a new mount can" wait_until 20 set_ttl b
check "and the old mount sees the file go" wait_until 30 test ! -e "$work/a/short-lived"
check "status names an old mount's key" status_says ", key web: " b

history_stop
appends_stop
appends_stop web
check_linearizable
appends_check "$work/b/log" "$(appends_done)"
appends_check "$work/b/web/log" "$(appends_done web)" web
mount_start oracle cache=none || exit 1
round "the old mount writes" a b c
check "the new mounts cache without a remount" test "$(cache_count b hits)" -gt 500
check "and the old mount's changes recall their leases" test "$(cache_count b recalls)" -gt 10
check "a file that was open all the time can be read" cmp - <(seq 50000) <&3
check "the new mount renames an old directory" mv "$work/b/d" "$work/b/e"
check_same "the old mount finds the hard link in it" "$(stat -c %h "$work/a/e/link")" 2
check "a new mount takes the old mount's key file" mount_start v "key=$work/web.key"
check "and shows the same directory" cmp "$work/v/log" "$work/w/log"
done_testing
