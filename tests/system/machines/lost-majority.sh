#!/bin/bash
# Recovery after a lost majority (P34), from a survivor that lags, as in rgkv-quorum(7). Nodes 1 to 3 have the
# controller and group 101, and nodes 4 to 6 have group 102. First group 102 loses its majority, and then the others do.
. "${top_srcdir:-.}/tests/lib/cluster-lib.sh" || exit 1
limit 240
nodes_start 6 3 8
mount_start a "timeout=40" || exit 1
m=$work/a
join_group 101 1 2 3 && join_group 102 4 5 6 || exit 1

xattr() { getfattr --absolute-names --only-values -n "user.$1" "$m/$2"; }
place() { echo "$(shard_of "$m/$1") $2" >"$m/.ctrl/move" && settled a; }
txn() { printf '%s\n' "$@" commit >"$m/.ctrl/txn"; }
acknowledge() { echo "$1" >"$m/.ctrl/acknowledge"; }
# json FILE EXPRESSION: prints the Python expression, in which j is that file of .ctrl/json.
json() { python3 -c "import json, sys; j = json.load(sys.stdin); print($2)" <"$m/.ctrl/json/$1"; }
has_recovered() { [ "$(json status 'j["recovery"]["running"]' 2>/dev/null)" = False ] && settled a; }
# A report is up to a second old, so the node must have everything in two of them.
is_level() {
    grep -h -F "addr=${node_addr[$1]} " "$m"/.ctrl/groups/*/members >"$work/own" && no_match -v 'behind=0\b' "$work/own"
}
has_everything() { is_level "$1" && sleep 1.2 && is_level "$1"; }
# recover SURVIVOR LOST LOST
recover() {
    node_kill "$2"
    node_kill "$3"
    "$rgkvd" --data "$work/node$1" --lost "${node_addr[$2]},${node_addr[$3]}" --yes >"$work/lost" || fail "--lost"
    node_again "$1"
    check "the recovery ends" wait_until 60 has_recovered
}

# Four directories in four shards.
declare -A used
dirs=()
for i in $(seq 100); do
    mkdir "$m/d$i"
    [ -n "${used[$(shard_of "$m/d$i")]:-}" ] || dirs+=("d$i")
    used[$(shard_of "$m/d$i")]=1
    [ "${#dirs[@]}" -lt 4 ] || break
done
lagging=${dirs[0]} healthy=${dirs[1]} arrives=${dirs[2]} leaves=${dirs[3]}
place "$lagging" 102 && place "$healthy" 101 && place "$arrives" 101 && place "$leaves" 102 || exit 1
for name in first second stock expiring; do echo "$name" >"$m/$lagging/$name"; done
setfattr -n user.color -v red "$m/$lagging/first"
setfattr -n user.rgkv.ttl -v 3600 "$m/$lagging/expiring"
echo file >"$m/$arrives/file"
echo old >"$m/$leaves/file"
mkdir "$m/.snapshots/before"

# ---- group 102 goes on without node 4, and then loses the other two ----

exec {watch}<"$m/.ctrl/watch/$lagging"
check "node 4 has everything" wait_until 20 has_everything 4
node_kill 4
mv "$m/$lagging/first" "$m/$healthy/first"
for i in 1 2 3; do check "a transaction commits" txn "put $lagging/n = lost$i" "put $healthy/n = lost$i"; done
for i in 1 2 3; do echo "lost $i" >"$m/$lagging/stock"; done
etag=$(xattr rgkv.etag "$lagging/stock") version=$(xattr rgkv.version "$lagging/stock")
: >"$m/$lagging/lost"
lost_inode=$(stat -c %i "$m/$lagging/lost")
place "$arrives" 102 && place "$leaves" 101 || exit 1
echo new >"$m/$leaves/file"
mkdir "$m/.snapshots/missed"
recover 4 5 6

check_same "the group has the survivor's files" "$(cat "$m/$lagging/stock")" stock
check "a running watch says that it has lost changes" timeout 30 grep -q '^lost' <&"$watch"
exec {watch}<&-
echo new >"$m/$lagging/new"
check "no inode number is given out again" test "$(stat -c %i "$m/$lagging/new")" != "$lost_inode"
for i in $(seq 20); do
    echo "after $i" >"$m/$lagging/stock"
    check_fails "a lost etag fits no later contents" txn "if $lagging/stock etag $etag"
    check_fails "nor does a lost version" txn "if $lagging/stock version $version"
done
check_errno ERANGE "no watch resumes at a lost revision" timeout 20 cat "$m/.ctrl/watch/$lagging@$version"

check "a later rename succeeds" mv "$m/$lagging/second" "$m/$healthy/second"
check_same "and its file arrives" "$(cat "$m/$healthy/second")" second
check "a later transaction commits" txn "put $lagging/n = new" "put $healthy/n = new"
check_same "in both groups" "$(cat "$m/$lagging/n" "$m/$healthy/n" | tr -d '\n')" newnew

check_fails "the two names of the missed rename are two files" test "$m/$lagging/first" -ef "$m/$healthy/first"
check_same "with their attributes" "$(xattr color "$lagging/first") $(xattr color "$healthy/first")" "red red"
check "and the rename can be repeated" mv "$m/$lagging/first" "$m/$healthy/first"
check "which removes the old name" test ! -e "$m/$lagging/first"
check "a file keeps the rest of its TTL" test -e "$m/$lagging/expiring"

check "the root can be listed" grep -qx "$healthy" <(ls "$m")
check "the shard whose arrival was missed is served, empty" mkdir "$m/$arrives"
check_same "the shard that has left stays away" "$(cat "$m/$leaves/file")" new

check_same "the snapshots are incomplete" "$(json snapshots '[s["incomplete"] for s in j]')" "[True, True]"
check_same "one that the survivor has is kept" "$(cat "$m/.snapshots/before/$lagging/first")" first
check_same "one that it has missed can be read" "$(cat "$m/.snapshots/missed/$healthy/first")" first
check "a new one can be taken" mkdir "$m/.snapshots/after"

check "status reports the recovery" status_says "changes may have been lost in a recovery by group 102"
check "and what may be half done" status_says "Renames and transactions between groups may be half done"
check_same "JSON names the empty shard" "$(json status 'j["recovery"]["empty_shards"]')" "[$(shard_of "$m/$arrives")]"
check_errno EINVAL "another word acknowledges nothing" acknowledge yes
check "the recovery is acknowledged" acknowledge recovery
check_fails "which ends the notice" status_says "lost in a recovery"

# ---- the controller and group 101 go on without node 1, and then lose the other two ----

check "node 1 has everything" wait_until 20 has_everything 1
node_kill 1
echo lost >"$m/$healthy/second"
version=$(xattr rgkv.version "$healthy/second")
place "$leaves" 102 || exit 1
echo newest >"$m/$leaves/file"
mkdir "$m/.snapshots/unknown"
recover 1 2 3

check_same "a shard that moved unknown to the controller keeps its files" "$(cat "$m/$leaves/file")" newest
check_same "group 101 has the survivor's files" "$(cat "$m/$healthy/second")" second
echo after >"$m/$healthy/second"
check "with new versions" test "$(xattr rgkv.version "$healthy/second")" -gt "$version"
check "a snapshot can be taken" mkdir "$m/.snapshots/last"
check_same "and has all groups" "$(cat "$m/.snapshots/last/"{"$healthy/second","$leaves/file"} | xargs)" "after newest"
check_same "JSON names both survivors" "$(json status '[g["gid"] for g in j["recovery"]["groups"]]')" "[0, 101]"
done_testing
