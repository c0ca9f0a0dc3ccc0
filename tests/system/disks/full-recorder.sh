#!/bin/bash
# df follows deletions. On full disks, a video recorder on a volume and one on a shared mount delete their oldest files
# until df shows room, and then write into that room at once.
. "${top_srcdir:-.}/tests/lib/small-disk-lib.sh" || exit 1
. "$top_srcdir/tests/lib/volume-lib.sh" || exit 1
limit 300
for i in 1 2 3; do small_disk "$i" 250m; done
node_options=(--snapshot-bytes 3000000 --nice -20) # Otherwise other tests starve the compactions.
nodes_start 3
mount_start a || exit 1
join_all 101 || exit 1
volume_on host volume cam
mkdir "$work/a/shared"
archives=("$work/volume" "$work/a/shared")
mixed_data 1M >"$work/recording"

record() { dd if="$work/recording" of="$1" bs=1M conv=fsync status=none; }
room_mib() { echo $(($(stat -f -c %a "$1") / 256)); }
nothing_returns() { no_match -q disk_free_soon "$work/a/.ctrl/nodes"; }
room_is_below() { [ "$(room_mib "$1")" -lt "$2" ]; }
within() { [ "$1" -ge "$2" ] && [ "$1" -le "$3" ] || { echo "  $1 is not within $2 and $3"; return 1; }; }

# clean_up DIRECTORY MIB: deletes old files until df shows MIB free, and prints how many were deleted.
clean_up() {
    local file deleted=0
    for file in "$1"/old*; do
        room_is_below "$1" "$2" || break
        rm "$file"
        deleted=$((deleted + 1))
    done
    echo "$deleted"
}

# Another program fills the disks up to 2 MiB below the low-water mark. It also takes the space that log trimming frees.
fill_disks() {
    local i spare_kib
    for i in 1 2 3; do
        spare_kib=$(($(df --output=avail -k "$work/node$i" | tail -n 1) - 62 * 1024))
        [ "$spare_kib" -le 0 ] || fallocate -l "${spare_kib}K" "$(mktemp -p "$work/node$i" filler.XXX)"
    done
    nothing_returns && room_is_below "$work/volume" 1 && room_is_below "$work/a" 1
}

record_new() {
    local i
    for i in 1 2 3 4 5; do record "$1/new$i" || return; done
}

for i in $(seq 100 124); do
    for archive in "${archives[@]}"; do record "$archive/old$i" || die "the archive does not fit"; done
done
check_extents 1 10
wait_until 60 nothing_returns || die "the compactions do not end"
check "df shows that the disks are full" wait_until 60 fill_disks

deleted=$(clean_up "$work/volume" 20)
figure recordings_deleted_on_volume "$deleted"
check "on a volume, about 11 files of 2 MiB go for 20 MiB" within "$deleted" 9 15
check "another mount shows the room, too" wait_until 30 eval '! room_is_below "$work/a" 18'
deleted=$(clean_up "$work/a/shared" 40)
figure recordings_deleted_on_shared_mount "$deleted"
check "on a shared mount, about 10 files go for 20 MiB more" within "$deleted" 7 14

record_new "$work/volume" &
on_volume=$!
record_new "$work/a/shared" &
on_shared_mount=$!
check "the volume takes writes into the room that df has shown" wait "$on_volume"
check "and so does the shared mount" wait "$on_shared_mount"
for archive in "${archives[@]}"; do check "the recording is whole" cmp "$work/recording" "$archive/new5"; done
done_testing
