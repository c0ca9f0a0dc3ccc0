#!/bin/bash
# Snapshots on real daemons with two groups: each is one moment while writers run, leaders die and shards move. They
# survive a restart, follow a schedule, and give their space back on full disks.
. "${top_srcdir:-.}/tests/lib/cluster-lib.sh" || exit 1
limit 300
for i in 1 2 3; do
    mkdir "$work/node$i"
    mount -t tmpfs -o size=16g tmpfs "$work/node$i" || skip "no tmpfs" # A smaller one would get a ballast.
    mounted[node$i]=1
done
node_options=(--snapshot-bytes 1000000)
nodes_start 3
mount_start a timeout=30 || exit 1
mount_start b timeout=30 || exit 1
m=$work/a snapshots=$work/a/.snapshots
join() { echo "$1 ${controllers//,/ }" >"$m/.ctrl/join"; }
join 101 && join 102 && settled a || exit 1

order() { python3 -B "$top_srcdir/tests/system/backup/snapshot_order.py" "$@"; }
written() { cat "$m/chain0"; }
has_written() { [ "$(written)" -ge "$1" ]; }
error_says() { tail -n 1 "$m/.ctrl/error" | grep -qF -- "$1"; }
# listed EXPRESSION: prints a Python expression of `all`, the JSON list of the snapshots.
listed() { "$rgkvfs" snapshots --json "$m" | python3 -c "import json, sys, time
all = json.load(sys.stdin)
print($1)"; }
list_has() { [ "$(listed "$1")" = True ]; }

# take NAME: mount a takes it, and mount b reads it at once.
take() {
    local before
    wait_until 30 has_written $(($(written) + 8)) || fail "the writers are stuck"
    before=$(written)
    check "snapshot $1 is taken" mkdir "$snapshots/$1"
    check "snapshot $1 is one moment" order check "$work/b/.snapshots/$1" "$before"
}

# ---- one moment ----

order write "$work/stop" "$work/a" "$work/b" &
writers=$!
wait_until 30 has_written 16 || die "the writers do not begin"
for i in 1 2 3 4 5; do take "calm$i"; done
cp -a "$snapshots/calm1" "$work/copy"
for group in ctl 102; do
    victim=$(leader_of $group)
    node_kill "$victim" &
    take "killed-$group"
    wait $!
    node_again "$victim"
done
echo 102 >"$m/.ctrl/leave"
for i in 1 2 3; do take "moving$i"; done
settled a
join 103
for i in 4 5 6; do take "moving$i"; done
settled a
: >"$work/stop"
check "no write has failed" wait $writers

for i in 1 2 3; do node_kill $i; done
for i in 1 2 3; do node_again $i; done
check "after moves and a restart a snapshot equals its copy" diff -r "$work/copy" "$work/b/.snapshots/calm1"
check_same "all are listed" "$(listed 'len(all)')" 13
check_errno EEXIST "a name is taken once" mkdir "$snapshots/calm1"
check_errno EINVAL "a name has one line" mkdir "$snapshots/two"$'\n'"lines"
check "and the error says so" error_says "newline"
check "all but one are dropped" rmdir "$snapshots"/{calm[2-5],killed*,moving*}
check_same "the other mount sees that at once" "$(ls "$work/b/.snapshots")" calm1

# ---- a schedule ----

schedule() { echo "$1" >"$m/.ctrl/schedule"; }
check_same "there is no schedule at first" "$(cat "$m/.ctrl/schedule")" off
check_fails "a bad schedule is refused" schedule "every moon keep 2"
check "with its cause" error_says 'moon is not a time'
check "a schedule is set" schedule "every 1s keep 2"
check_same "the other mount reads it" "$(cat "$work/b/.ctrl/schedule")" "every 1s keep 2"
check "it takes a snapshot" wait_until 20 list_has 'len(all) > 1'
first=$(listed 'all[1]["name"]')
check "whose name is its time" list_has \
    'all[-1]["name"] == time.strftime("@GMT-%Y.%m.%d-%H.%M.%S", time.gmtime(all[-1]["time_s"]))'
check "by the wall clock" list_has "abs(all[-1]['time_s'] - $(date +%s)) < 60"
check "and drops it later" wait_until 20 test ! -e "$snapshots/$first"
schedule off
check "it keeps two, and the one that was taken by hand" \
    wait_until 20 list_has '[s["scheduled"] for s in all] == [False, True, True]'
{ echo "every 1w keep 30" && echo "every 52w keep 24"; } >"$m/.ctrl/schedule"
check_same "the writes of one open file add up" "$(cat "$m/.ctrl/schedule")" "every 1w keep 30, every 52w keep 24"
schedule off

# ---- full disks ----

head -c 40M /dev/urandom >"$work/large"
cp "$work/large" "$m/large" && mkdir "$snapshots/holder" && rm "$m/large"
check "the list has the space that a snapshot holds" wait_until 20 list_has 'all[-1]["held_bytes"] >= 40 << 20'
check "the table too" grep -qE '^holder +20[0-9-]+ [0-9:]+ +40(\.[0-9])? MiB$' <("$rgkvfs" snapshots "$m")
check "and the metrics" grep -qE '^rgkv_fs_snapshot_held_bytes 4[0-9]{7}$' "$m/.ctrl/metrics"
used_mb() { df -m --output=used "$work/node$1" | tail -n 1; }
# The file is in each table once, and the logs have no more space to give back. A compaction has it twice for a moment.
is_stored() {
    local i mb
    for i in 1 2 3; do
        mb=$(du -cm --exclude=wal "$work/node$i/replicas" | tail -n 1 | cut -f 1)
        [ "$mb" -ge 40 ] && [ "$mb" -lt 60 ] && [ "$(used_mb $i)" -lt $((mb + 15)) ] || return 1
    done
}
check "the file reaches the table" wait_until 60 is_stored
touch "$work/b/ephemeral" && setfattr -n user.rgkv.owner -v mount "$work/b/ephemeral"
for i in 1 2 3; do mount -o remount,size=100m "$work/node$i"; done
# Each node measures its disk once a second, so the status may know of two full disks before the leader does.
check "the disks are full" wait_until 20 status_says "refuses writes.* full on 3 of its 3 machines"
check_errno ENOSPC "a new snapshot is refused" mkdir "$snapshots/more"
check "with the cause" error_says "nearly full"
check "status says how much snapshots hold" status_says "napshots hold 40(\.[0-9])? MiB"
schedule "every 1s keep 2"
check "and why the schedule fails" wait_until 20 status_says "scheduled snapshot failed: .* nearly full"
schedule off
check "the old one can be read" cmp "$work/large" "$snapshots/holder/large"
check_errno ENOSPC "a TTL cannot be set" setfattr -n user.rgkv.ttl -v 100 "$m/ephemeral"
mount_stop b
check "but files still end with their mount" wait_until 30 test ! -e "$m/ephemeral"
check "dropping works" rmdir "$snapshots/holder"
check "and makes room for a new snapshot" wait_until 90 mkdir "$snapshots/more"
done_testing
