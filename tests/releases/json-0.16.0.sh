#!/bin/bash
# --json keeps the keys and types of release 0.16.0, and `check` and `status` work, at each step of an upgrade: with an
# old and a new mount, on old and new nodes.
#
# `make check-upgrades` builds the old release and runs this. RGKVFS_OLD names another directory with that build.
. "${top_srcdir:-.}/tests/lib/cluster-lib.sh" || exit 1
old=$(realpath -m "${RGKVFS_OLD:-$builddir/releases/0.16.0}")
[ -x "$old/rgkvd" ] || skip "release 0.16.0 is not built in $old"
limit 120
. "$top_srcdir/tests/lib/upgrade-nodes-lib.sh" || exit 1

# shape PROGRAM MOUNT: a line with the path and the type of each value in all --json outputs.
shape() {
    local name
    for name in status health nodes shards moves; do
        "$1" "$name" --json "$work/$2" | python3 -c '
import json, sys
def walk(path, value):
    print(path, type(value).__name__)
    if isinstance(value, dict):
        for key in value: walk(f"{path}.{key}", value[key])
    elif isinstance(value, list):
        for item in value: walk(f"{path}[]", item)
walk(sys.argv[1], json.load(sys.stdin))' "$name"
    done | sort -u
}
has_old_shape() { [ -z "$(shape "$rgkvfs" "$1" | comm -23 "$work/shape" -)" ]; }
has_loss() { grep -q '^do ' "$work/$1/.ctrl/health"; }
exits() { "$rgkvfs" "$2" "$work/$3" | grep -q "^$4"; [ "${PIPESTATUS[*]}" = "$1 0" ]; }

check_mounts() {
    local mount
    for mount in a b; do
        check "$1: the JSON of mount $mount" wait_until 20 has_old_shape "$mount"
        check "$1: check on mount $mount" wait_until 20 exits 1 check "$mount" "degraded: ${node_addr[3]}"
    done
}

# A lost machine and a group that never starts fill every list.
rgkvd=$old/rgkvd nodes_start 3
rgkvfs=$old/rgkvfs mount_start a 2>/dev/null || exit 1
mount_start b 2>/dev/null || exit 1
join_all 101 || exit 1
echo "102 127.0.0.1:1" >"$work/a/.ctrl/join"
node_kill 3
check "the loss is noticed" wait_until 20 has_loss a
shape "$old/rgkvfs" a >"$work/shape"
check "the old program prints all lists" test "$(grep -cE '^status\.(lost|do|nodes|moves)\[\] ' "$work/shape")" = 4
check_mounts "old nodes"

node_again 3
for i in 1 2; do
    node_kill "$i" TERM
    node_again "$i"
done
check "the cluster gets the new format" wait_until 30 has_new_format 1
node_kill 3
check_mounts "new nodes"
check "check on the old mount has the judgement" exits 1 check a "degraded: ${node_addr[3]} has been silent"

node_kill 2
check "the old mount notices that the majority is gone" wait_until 10 exits 2 health a down
SECONDS=0
check "status says down on the old mount" exits 2 status a "down: no controller answers"
check "so does check" exits 2 check a "down: no controller answers"
check "neither waits for the mount's timeout" test "$SECONDS" -lt 9
done_testing
