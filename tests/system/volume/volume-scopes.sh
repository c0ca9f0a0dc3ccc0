#!/bin/bash
# A video recorder's volume has snapshots=off, and a database has a snapshot of its own. Neither that snapshot nor the
# scheduled ones hold the recorder's old data, also after a move, a change of leaders and a removal.
. "${top_srcdir:-.}/tests/lib/state-lib.sh" || exit 1
. "$top_srcdir/tests/lib/volume-lib.sh" || exit 1
limit 300

m=$work/a
volume() { "$rgkvfs" volume "$@" "$m"; }
held_of() {
    volume list --json | python3 -c 'import json, sys
print(*(v["held_bytes"] for v in json.load(sys.stdin)["volumes"] if v["name"] == sys.argv[1]))' "$1"
}
holds_at_least() { [ "$(held_of db)" -ge "$1" ]; }
newest() { find "$m/.snapshots" -mindepth 1 -maxdepth 1 -name '@GMT*' | sort | tail -n 1; }
is_newer_than() { [[ $(newest) > $1 ]]; }
warns() { grep -q snapshots_not_off "$m/.ctrl/json/state"; }
is_calm() { ! warns; }
replace() { rm -f "$1" && head -c "$2" /dev/urandom >"$1" && sync "$1"; }
# Waits for two scheduled snapshots, because only the second has surely begun after the call.
await_schedule() {
    wait_until 60 is_newer_than "$(newest)" && wait_until 60 is_newer_than "$(newest)" || die "the schedule is stuck"
}
# Each call adds 100 KiB to the database's old data that snapshots hold.
held=0
only_the_database_is_held() {
    replace "$work/cam/film" 4M && replace "$work/db/table" 100K || die "the volumes cannot be written"
    held=$((held + 102400))
    check "$1: the database's old data is held" wait_until 60 holds_at_least $held
    check_same "$1: the recorder's is not" "$(held_of cam)" 0
}

nodes_start 3 3 4
mount_start a || exit 1
join_group 101 1 2 3 || exit 1
volume create db && volume create cam || die "the volumes are not made"
volume_on alpha db db
volume_on alpha cam cam
replace "$work/cam/film" 4M && replace "$work/db/table" 100K
cp "$work/db/table" "$work/first"

check_fails "a volume's own mount cannot switch its snapshots off" setfattr -n user.rgkv.snapshots -v off "$work/db"
check "the command can, while the volume is in use" volume set cam snapshots=off
check "a snapshot of the database is taken" volume snapshot db@x
only_the_database_is_held "one volume"
check_same "the cluster's list and counter lack it" \
    "$(ls "$m/.snapshots")$(grep '^rgkv_fs_snapshots ' "$m/.ctrl/metrics")" "rgkv_fs_snapshots 0"
check "status counts it" grep -q "^history 0 snapshots and 1 of volumes hold" "$m/.ctrl/details"

echo "every 1s keep 900" >"$m/.ctrl/schedule"
await_schedule
only_the_database_is_held "a schedule"
first=$(newest)
check_same "a scheduled snapshot lacks the recorder" "$(ls "$first")" db
check_errno ENOENT "in which its own mount finds no empty directory" ls "$work/cam/.snapshots/${first##*/}"
check "mkdir takes a snapshot with the same name as the database's" mkdir "$m/.snapshots/x"
check "which has the recorder" cmp "$m/.snapshots/x/cam/film" "$work/cam/film"
rmdir "$m/.snapshots/x"
await_schedule

join_group 102 1 2 3 && echo 101 >"$m/.ctrl/leave" && settled a || exit 1
victim=$(leader_of ctl)
node_kill "$victim"
node_again "$victim"
victim=$(leader_of 102)
node_kill "$victim"
node_again "$victim"
await_schedule
only_the_database_is_held "a move and new leaders"
check_same "an old scheduled snapshot still lacks only the recorder" "$(ls "$first")" db

# Some of the files note-* below share the recorder's shard.
check "nothing warns" is_calm
touch "$m"/note-{a..t}
soon "status names a neighbour" 0 "keep cam in spite of snapshots=off, because it shares shard [0-3] with note-" \
    "$rgkvfs" status --verbose "$m"
await_schedule
check "and the schedule takes both" test -e "$(newest)/cam/film"
rm "$m"/note-*
check "the warning ends with the neighbour" wait_until 60 is_calm

mount_stop cam
mount_stop db
check "both volumes are removed" eval 'volume remove cam && volume remove db'
await_schedule
check_same "the removed recorder stays left out" "$(find "$(newest)" \( -name film -o -name table \) -printf %f)" table
echo off >"$m/.ctrl/schedule"
check "the database is restored" volume restore db
mkdir "$work/old" && "$rgkvfs" "$controllers" "$work/old" -o snapshot=db@x && mounted[old]=1
check "its snapshot has outlived all that" cmp "$work/old/table" "$work/first"
check "the replicas are equal" "$rgkvfs" verify "$m"
done_testing
