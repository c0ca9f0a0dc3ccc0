#!/bin/bash
# A cluster of release 0.1.0 is upgraded node by node while appends run, and one node is rolled back on the way. Its
# mount stays. After the last node the cluster switches to the new format, and the old release refuses the data.
#
# `make check-upgrades` builds the old release and runs this. RGKVFS_OLD names another directory with that build.
. "${top_srcdir:-.}/tests/lib/cluster-lib.sh" || exit 1
. "${top_srcdir:-.}/tests/lib/upgrade-locks-lib.sh" || exit 1
. "${top_srcdir:-.}/tests/lib/upgrade-snapshots-lib.sh" || exit 1
old=$(realpath -m "${RGKVFS_OLD:-$builddir/releases/0.1.0}")
[ -x "$old/rgkvd" ] || skip "release 0.1.0 is not built in $old"
limit 120
new=$rgkvd new_mount=$rgkvfs

# node_becomes I RGKVD: restarts node I with that program.
node_becomes() {
    node_kill "$1" TERM
    rgkvd=$2
    node_again "$1"
    check "appends go on with node $1 as $(basename "$(dirname "$2")")" progress 50
}
member_at() { sed -n "s/^\([0-9]*\) addr=$1 .*/\1/p" "$work/b/.ctrl/groups/ctl/members"; }
# Byte 29 of the manifest is the format. Release 0.1.0 demands a 0 there.
is_upgraded() { [ "$(od -An -tu1 -j29 -N1 "$work/node$1/manifest")" -gt 1 ]; }

rgkvd=$old/rgkvd rgkvfs=$old/rgkvfs
node_options=(--snapshot-bytes 20000)
nodes_start 3
mount_start a || exit 1
join_all 101 || exit 1
mkdir "$work/a/d" && seq 5000 >"$work/a/d/numbers"
appends_start "$work/a/log" 1000000
rgkvfs=$new_mount
mount_start b || exit 1
touch "$work/b/program" && chmod 6755 "$work/b/program"
check "a chown on the new mount" chown 1 "$work/b/program"
check_same "clears setuid and setgid in the old cluster, too" "$(stat -c '%a %u' "$work/b/program")" "755 1"

node_becomes 1 "$new"
node_becomes 1 "$old/rgkvd"
node_becomes 1 "$new"
node_becomes 2 "$new"
member_at "${node_addr[1]}" >"$work/b/.ctrl/groups/ctl/leader"
check "status names the node that is waited for" wait_until 20 status_says "${node_addr[3]} runs release 0.1.0" b
check "and which releases run" status_says "0.1.0 on 1 node" b
check "and what waits" status_says "waits until all nodes are upgraded" b
for i in 1 2; do check_fails "node $i could still go back" is_upgraded "$i"; done
check_locks_before_format
check_snapshots_before_format
node_becomes 3 "$new"
for i in 1 2 3; do check "node $i has the new format" wait_until 20 is_upgraded "$i"; done
check_fails "nothing waits any more" status_says "upgrade" b
check_snapshots_after_format d/numbers
check_locks_after_format 1
hits() { sed -n 's/^cache_hits //p' "$work/b/.ctrl/mount/stats"; }
is_cached() {
    local before
    before=$(hits)
    cat "$work/b/cached" && [ "$(hits)" -gt "$before" ]
}
echo first >"$work/a/cached"
check "the new mount caches now" wait_until 20 is_cached
echo second >"$work/a/cached"
check_same "a write of the old mount recalls its lease" "$(cat "$work/b/cached")" second

node_kill 2 TERM
old_node() { "$old/rgkvd" --listen "${node_addr[2]}" --data "$work/node2" --controllers "$controllers"; }
check_fails "the old release does not take the data" old_node
check "and says why" grep -q "of another release" <(old_node 2>&1)
node_again 2
progress 50
appends_stop
appends_check "$work/b/log" "$(appends_done)"
check "what was there before is there" cmp "$work/b/d/numbers" <(seq 5000)
check "a directory of the old release is renamed with what it holds" mv "$work/a/d" "$work/a/e"
mkdir "$work/b/e/sub"
mv "$work/b/e/sub" "$work/b/e/below"
check "the old mount writes below it" sh -c "echo old >'$work/a/e/below/last'"
check_same "and the new one reads it" "$(cat "$work/b/e/below/last")" old
mv "$work/b/e" "$work/b/d"
check_errno EPERM "a top-level directory that the new mount renamed is not for the old one" ls "$work/a/d/below"

node_addr[4]=127.0.0.1:$(free_ports 1)
node_extra[4]=--insecure # The cluster has no secret.
node_again 4
echo "copies 5" >"$work/b/.ctrl/machines"
check "a fourth machine becomes a non-voter" wait_until 60 grep -q role=non-voter "$work/b/.ctrl/machines"
rgkvfs=$old/rgkvfs
mount_start late || exit 1
check_same "an old mount understands a view with a non-voter" "$(cat "$work/late/cached")" second
done_testing
