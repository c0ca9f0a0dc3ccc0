#!/bin/bash
# Deleting frees space during each kind of upkeep (P139). A recorder keeps three disks 85 % full by df. During the
# upkeep it writes more than the free space. No write fails, and the upkeep ends once its link outruns the recorder.
#
#     upkeep-recorder.sh                      each upkeep once; RGKVFS_FULL=1: with each mount and each kind of data
#     upkeep-recorder.sh repair volume text   one row of the table; run it by tests/isolate.sh
. "${top_srcdir:-.}/tests/lib/growth-lib.sh" || exit 1
. "$top_srcdir/tests/lib/volume-lib.sh"
. "$top_srcdir/tests/lib/slow-link-lib.sh"

if [ $# = 0 ]; then
    unshare --net --mount --pid --fork tc qdisc add dev lo root htb || skip "no namespaces, or no htb"
    rows="verification shared video   absence volume video   new_member shared video
          repair volume video         move shared video      drain volume video"
    [ -z "${RGKVFS_FULL:-}" ] ||
        rows=$(echo {verification,absence,new_member,repair,move,drain}\ {shared,volume}\ {video,text})
    # The disks of one row take about 2 GB of memory.
    check "all rows hold" xargs -n 3 -P 3 "$top_srcdir/tests/isolate.sh" "$0" <<<"$rows"
    done_testing
fi

upkeep=$1 kind=$3
limit 800
disk_mib=720 archive_mib=100
[ "$kind" = video ] || disk_mib=1000 # Compactions borrow about 30 MiB.
free_mib=$((disk_mib * 15 / 100))
room_mib=$((free_mib - 64)) # What df shows: the free space above the low-water mark.
node_options+=(--election-ms 3000)
fleet_shards=4

# ---- the recorder, the disks and the links ----

recorder() { python3 -B "$top_srcdir/tests/system/disks/recorder.py" "$archive" "$kind" "$@"; }
clips() { wc -l <"$work/clips"; }
has_clips() { [ "$(clips)" -ge "$1" ]; }

# meanwhile WHAT COMMAND…: waits for the command to succeed while the recorder runs.
meanwhile() {
    local end=$((SECONDS + 240))
    until "${@:2}"; do
        kill -0 "$recording" 2>/dev/null || die "$upkeep: the recorder has failed before $1"
        [ "$SECONDS" -lt "$end" ] || die "$upkeep: $1: $(cat "$m"/.ctrl/{machines,moves,status})"
        sleep 1
    done
    checks=$((checks + 1))
}
turn_over() { meanwhile "more than the free space is written" has_clips $(($(clips) + room_mib + 6)); }

# Another program takes the rest of the 85 %.
fill_disks() {
    local i
    for i in 1 2 3; do must fallocate -l "$(($(disk_free_mib "$i") - free_mib))M" "$work/node$i/filler"; done
}
nothing_returns() { no_match -q disk_free_soon "$m/.ctrl/nodes"; }

slow_mbit=10 fast_mbit=48 # The recorder writes 12 Mbit/s.

# ---- the upkeep ----

is_verifying() { kill -0 "$verifying" 2>/dev/null; }
verification() {
    "$rgkvfs" verify 2M "$m" >"$work/verified" 2>&1 &
    verifying=$!
    turn_over
    meanwhile "the verification ends" eval '! is_verifying'
    check "the verification finds no fault" wait "$verifying"
}

has_three_copies() { grep -q "^survives 101 1" "$m/.ctrl/health"; }
absence() {
    node_kill "$follower"
    turn_over
    link_to "$follower" "$fast_mbit"
    node_again "$follower"
    meanwhile "the member gets a copy" said "$follower" "group 101: installed a snapshot"
    meanwhile "the member is back" has_three_copies
}

# copy_to MACHINE MEMBER…: the link is too slow at first, so programs come first.
copy_to() {
    local enough=$(($(clips) + room_mib + 6))
    meanwhile "the status says why the copy waits" status_says "copy of group 101 to ${node_addr[$1]} gives way"
    meanwhile "more than the free space is written" has_clips "$enough"
    check_fails "the copy has lasted that long" members_are 101 "${@:2}"
    link_to "$1" "$fast_mbit"
    meanwhile "the copy ends" members_are 101 "${@:2}"
    meanwhile "the group has three copies" has_three_copies
}

# With a dead machine, each write needs the leader's disk.
new_member() {
    machine_add "$disk_mib"
    link_to 4 "$slow_mbit"
    machine_dies "$follower"
    machines_command replace "${node_addr[$follower]}" "${node_addr[4]}"
    copy_to 4 4 "$leader" "$third"
}

repair() {
    local file
    machines_command heal 30m
    node_kill "$follower" TERM
    for file in "$work/node$follower"/replicas/101-*/table.*/*.sst; do must truncate -s 10 "$file"; done
    link_to "$follower" "$slow_mbit"
    node_again "$follower"
    copy_to "$follower" 1 2 3
}

attribute() { python3 -c 'import os, sys; print(int(os.getxattr(*sys.argv[1:])))' "$m/cam" "user.rgkv.$1"; }
is_held_by() { grep -q "^$shard $1 serving" "$m/.ctrl/shards"; }
move() {
    local i
    for i in 4 5 6; do machine_add "$disk_mib" && link_to "$i" "$slow_mbit"; done
    echo "102 ${node_addr[4]} ${node_addr[5]} ${node_addr[6]}" >"$m/.ctrl/join" || die "group 102 does not join"
    echo "$shard 102" >"$m/.ctrl/move" || die "the move is refused"
    turn_over
    check_fails "the move has lasted that long" is_held_by 102
    for i in 4 5 6; do link_to "$i" "$fast_mbit"; done
    meanwhile "the move ends" is_held_by 102
}

# A move by hand pauses the balancing, which would otherwise take the new machine first.
drain() {
    grow on
    echo "$shard 101" >"$m/.ctrl/move" && lists "^grow paused" || die "the balancing does not pause"
    machine_add "$disk_mib"
    link_to 4 "$slow_mbit"
    meanwhile "the removal is accepted" removal_is_accepted "$follower"
    turn_over
    check_fails "the removal has lasted that long" role_is "$follower" removed
    link_to 4 "$fast_mbit"
    meanwhile "the machine is removed" role_is "$follower" removed
}

# ---- one row ----

links_start
fleet_start "$disk_mib" "$disk_mib" "$disk_mib"
if [ "$2" = volume ]; then
    archive=$work/volume
    volume_on recorder volume cam
else
    archive=$m/cam
    must mkdir "$archive"
fi
shard=$(attribute shard)
must recorder fill "$archive_mib"
eventually "the compactions end" nothing_returns
fill_disks
leader=$(leader_of 101) || exit 1
follower=$((leader % 3 + 1))
third=$((follower % 3 + 1))

: >"$work/clips"
recorder record "$room_mib" "$work/stop" >>"$work/clips" &
recording=$!
echo "$recording" >>"$work/pids"
began=$SECONDS
"$upkeep"
: >"$work/stop"
check "$upkeep: no call of the recorder has failed" wait "$recording"
echo "$*: $((SECONDS - began)) s, $(clips) clips; the slowest took $(sort -n "$work/clips" | tail -n 1)"
check "$upkeep: the copies agree" run verify
done_testing
