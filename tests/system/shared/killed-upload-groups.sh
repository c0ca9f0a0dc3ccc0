#!/bin/bash
# The upload of a killed mount gives its disk space to the other groups on that disk, also if another node leads them:
# to a reservation that is refused although the disk is not full, to a write, and to a move (P27).
. "${top_srcdir:-.}/tests/lib/cluster-lib.sh" || exit 1
. "$top_srcdir/tests/lib/uploads-lib.sh" || exit 1
limit 400

# The groups 101 and 102 share the small disks of the nodes 1 and 2. Group 103 has the large disk of node 3.
hold_timers
for i in 1 2; do
    mkdir "$work/node$i"
    mount -t tmpfs -o size=400M tmpfs "$work/node$i" || skip "no tmpfs"
    mounted[node$i]=1
done
nodes_start 3
mount_start a hard && join_group 101 1 2 && join_group 102 1 2 && join_group 103 3 && settled a || exit 1
a=$work/a

attribute() { getfattr --only-values --absolute-names -n "user.rgkv.$1" "$a/$2"; } # NAME DIRECTORY
directory_in() { # GROUP PREFIX: makes a top-level directory in the group, and prints its name.
    local i
    for ((i = 0; i < 200; i++)); do
        mkdir "$a/$2$i" && [ "$(attribute group "$2$i")" = "$1" ] && echo "$2$i" && return
    done
    return 1
}
is_led_by() { # GROUP NODE
    awk -v addr="addr=${node_addr[$2]}" '$0 ~ addr " " { print $1 }' "$a/.ctrl/groups/$1/members" \
        >"$a/.ctrl/groups/$1/leader" && [ "$(leader_of "$1")" = "$2" ]
}
begin_upload() { # NAME: a mount has an unfinished file of 150 MiB in group 101.
    mount_start "$1" hard || exit 1
    copy_begin "$1" "$work/$1/$dead/$1"
    must copy_feed "$1" 150
    must wait_until 60 has_no_pieces_in_flight "$1"
}
leave_upload() { begin_upload "$1" && kill -KILL "$(mount_pid "$1")"; } # NAME
store() { head -c "$2M" /dev/urandom | dd of="$1" bs=1M iflag=fullblock conv=fsync status=none; } # FILE MIB
has_moved() { [ "$(attribute group "$far")" = 102 ]; }
has_room() { [ "$(df -m --output=avail "$work/node1" | tail -n 1)" -gt 330 ]; }

dead=$(directory_in 101 dead) && near=$(directory_in 102 near) && far=$(directory_in 103 far) || die "no directories"
must wait_until 30 is_led_by 101 1
must wait_until 30 is_led_by 102 2

# The first refusal must not shorten the wait of the next call (P158).
begin_upload first
mount_start db "volume=$near,hard" || exit 1
check_errno ENOSPC "a living mount keeps its space" fallocate -l 200M "$work/db/reserved"
kill -KILL "$(mount_pid first)"
check "a volume of another group can reserve the space" fallocate -l 200M "$work/db/reserved"
must rm "$work/db/reserved"

# The short form omits the write, which takes the same way as the reservation.
if [ -n "${RGKVFS_FULL:-}" ]; then
    must wait_until 90 has_room
    leave_upload second
    check "a writer of another group gets the space" store "$work/db/large" 200
    must rm "$work/db/large"
fi

must store "$a/$far/file" 150
must wait_until 90 has_room
leave_upload third
echo "$(attribute shard "$far") 102" >"$a/.ctrl/move"
check "the move waits at first" wait_until 20 grep -q 'waits for room' "$a/.ctrl/moves"
check "and then gets the space" wait_until 180 has_moved
done_testing
