#!/bin/bash
# With -o hard, a copy survives a night's sleep of its machine, between two writes or in the middle of one (P27). After
# more than a day it fails. Where the outcome of a call is unknown, the message names the sleep.
. "${top_srcdir:-.}/tests/lib/cluster-lib.sh" || exit 1
. "$top_srcdir/tests/lib/uploads-lib.sh" || exit 1
limit 180

hold_timers
with_clock() { # NAME COMMAND…: `pass_hours NAME` advances the clocks of what the command starts.
    : >>"$work/$1.clock"
    RGKV_AHEAD=$work/$1.clock "${@:2}"
}
with_node_clock() {
    LD_PRELOAD=$(realpath "$builddir/tests/tools/timers.so") RGKV_HELD=$work/nothing \
        ASAN_OPTIONS=${ASAN_OPTIONS:+$ASAN_OPTIONS:}verify_asan_link_order=0 with_clock node "$@"
}
pass_hours() { truncate -s "+$(($2 * 3600))" "$work/$1.clock"; }
signal_mount() { kill "-$1" "$(mount_pid "$2")"; }
has_call() { grep -q "op=$2" "$work/$1/.ctrl/mount/inflight"; }
error_says() { grep -q "$2" "$work/$1/.ctrl/error" || { cat "$work/$1/.ctrl/error"; false; }; }

# A leader ignores a jump of its clock while it keeps old versions, so no file changes before the last jump. The second
# change follows the collection of all that has expired.
cluster_passes_hours() {
    pass_hours node "$1"
    wait_until 30 mkdir -p "$work/a/after-$1" && mkdir "$work/a/after-$1/more" || die "the node does not go on"
}

with_node_clock nodes_start 1
mount_start a && join_all 101 || exit 1
for name in weekend night other; do with_clock "$name" mount_start "$name" hard || exit 1; done
mkdir "$work/a/films"
for name in kept replaced; do echo old >"$work/a/films/$name"; done

copy_begin kept "$work/weekend/films/kept"
must copy_feed kept 4
must wait_until 20 has_no_pieces_in_flight weekend
signal_mount STOP weekend
cluster_passes_hours 16

for name in new replaced busy; do
    copy_begin "$name" "$work/night/films/$name"
    must copy_feed "$name" 4
done
must wait_until 20 has_no_pieces_in_flight night
must mkdir "$work/other/first"

# The node dies with pieces and a chmod in its sockets, so the mounts cannot know whether these were applied.
exec 3<"$work/other/first"
node_stop 1
copy_send busy 8 &
sender=$!
LC_ALL=C python3 -c 'import os; os.fchmod(3, 0o700)' 2>"$work/unknown" &
changer=$!
exec 3<&-
must wait_until 20 has_call night write
must wait_until 20 has_call other setattr
signal_mount STOP night
signal_mount STOP other
node_kill 1
with_node_clock node_again 1
must wait_until 30 mkdir -p "$work/a/restarted"
cluster_passes_hours 10

rm "$RGKV_HELD/idle" # The mounts commit what has been idle, as they do after a real sleep.
pass_hours weekend 26
for name in night other; do pass_hours "$name" 10; done
for name in weekend night other; do signal_mount CONT "$name"; done

wait "$sender"
for name in new replaced busy; do
    check "the copy '$name' goes on" copy_feed "$name" 3
    check "it ends well" copy_end "$name"
    check "its file is whole" cmp "$work/$name.fed" "$work/a/films/$name"
done

check "after more than a day the upload is gone" wait_until 20 error_says weekend "films/kept ESTALE .*long sleep"
check_fails "that copy fails" copy_end kept
check_same "its file keeps the old contents" "$(cat "$work/a/films/kept")" old

check_fails "a change that was in flight fails" wait "$changer"
check "with ETIMEDOUT" grep -q "Connection timed out" "$work/unknown"
check "the message names the sleep" error_says other "ETIMEDOUT .*sleep.*may or may not be applied"
done_testing
