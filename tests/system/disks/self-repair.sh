#!/bin/bash
# With healing on, damaged copies repair themselves: one that rgkvfs verify finds, and the controller's copy, whose node
# finds the damage when it starts. A program appends all the time.
. "${top_srcdir:-.}/tests/lib/fault-lib.sh" || exit 1
limit 240

nodes_start 3
mount_start a || exit 1
join_all 101 || exit 1
kv=$work/a
mkdir "$kv/data"
random_text 3000000 >"$work/large"
cp "$work/large" "$kv/data/large"
echo "heal 30m" >"$kv/.ctrl/machines"

status_has() { grep -q -- "$1" "$kv/.ctrl/details"; }
verify_ends_with() { timeout 100 "$rgkvfs" verify "$kv"; same $? "$1"; }
warns() { grep -q "\"warnings\": .*\"$1\"" "$kv/.ctrl/json/state"; }

# damage NODE GROUP: overwrites bytes in the first block of each of the table's files.
damage() {
    for file in "$work/node$1/replicas/$2"-*/table.*/*.sst; do
        printf damage | dd of="$file" bs=1 seek=10 conv=notrunc status=none || return 1
    done
}

# Restarts a follower so that it has table files to damage: a node flushes its table when it stops.
follower=$(($(leader_of 101) % 3 + 1))
node_kill "$follower" TERM
node_again "$follower"
check "a follower restarts" wait_until 30 is_sound
appends_start "$kv/log" 1000000

check "its table is damaged" damage "$follower" 101
check "verify finds the damage" verify_ends_with 1
check "the copy is replaced without a command" \
    wait_until 60 status_has "the copy of group 101 on ${node_addr[$follower]} was damaged .* been replaced"
check "the cluster is sound again" wait_until 30 is_sound
check "a warning remains" warns replica_repaired

other=$((follower % 3 + 1))
node_kill "$other" TERM
check "a controller's table is damaged" damage "$other" 0
node_again "$other"
check "that copy is replaced, too" wait_until 60 status_has "the copy of the controller on ${node_addr[$other]} was"
check "and the cluster is sound" wait_until 30 is_sound
check "all replicas agree" verify_ends_with 0

appends_stop
check "no append failed" prints_nothing cat "$work/appends.failed"
check "none was lost or doubled" lines_are "$kv/log" "$(appends_done)"
check "the large file is intact" cmp "$work/large" "$kv/data/large"
done_testing
