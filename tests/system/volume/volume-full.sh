#!/bin/bash
# Volumes on full disks (V12, V13). The leader has room, so it must go by what its followers report.
. "${top_srcdir:-.}/tests/lib/cluster-lib.sh" || exit 1
. "$top_srcdir/tests/lib/volume-lib.sh" || exit 1
. "$top_srcdir/tests/lib/free-space-lib.sh" || exit 1
limit 400
for i in 2 3; do
    mkdir "$work/node$i"
    mount -t tmpfs -o size=300m tmpfs "$work/node$i" || skip "no tmpfs"
done
node_options=(--snapshot-bytes 3M) # A save needs 1 MiB of large rows to make extents.
with_dictated_space nodes_start 3
mount_start a || exit 1
join_all 101 || exit 1
mounted[node2]=1 mounted[node3]=1
m=$work/a v=$work/v0
neighbours=$(seq 9)

overwrite() { dd if=/dev/urandom of="$1" bs=4k count=1 conv=notrunc,fsync status=none; }
append() { dd if=/dev/urandom of="$1" bs=4k count=1 oflag=append conv=notrunc,fsync status=none; }
lacks_space() { "$@" 2>&1 | grep -q 'No space left'; }
store_mapped() { python3 -c 'import mmap, os, sys; mmap.mmap(os.open(sys.argv[1], os.O_RDWR), 3)[:] = b"new"' "$1"; }

for i in 0 $neighbours; do
    volume_on host "v$i" "v$i"
    head -c 300K /dev/urandom >"$work/v$i/old"
done
head -c 12M /dev/urandom | dd of="$v/film" bs=1M iflag=fullblock conv=fsync status=none || die "no film"
check_extents 2 4
check_errno ENOSPC "fallocate checks the disks of a majority" fallocate -l 400M "$v/range"
check "and takes no room there" fallocate -l 100M "$v/range"
sync "$work"/v?

# The cluster pauses while the disks fill, so each volume queues changes for all the space that it was promised. These
# disks are really filled, because the test must show that those changes fit.
for i in 1 2 3; do node_stop "$i"; done
for disk in "$work"/node[23]; do
    fallocate -l $(($(df --output=avail -m "$disk" | tail -n 1) - 62))M "$disk/filler" || die "no filler"
done
writers=()
for i in $neighbours; do
    dd if=/dev/urandom of="$work/v$i/old" bs=128k count=80 oflag=append conv=notrunc status=none 2>/dev/null &
    writers+=($!)
done
for i in $neighbours; do must wait_until 30 grep -q " op=" "$work/v$i/.ctrl/mount/inflight"; done
for i in 1 2 3; do node_continue "$i"; done
wait "${writers[@]}"
for i in $neighbours; do
    check "all that volume $i has accepted is stored" timeout 50 sync "$work/v$i"
    check "as it was written" cmp "$work/v$i/old" "$m/v$i/old"
done

dictate_free 50 "$work"/node[23]
rm "$work"/node[23]/filler
check "growth is refused first" wait_until 20 lacks_space append "$v/old"
check "an overwrite goes on" overwrite "$v/old"
check "so does a write into a reserved range" overwrite "$v/range"
check "and a small file" append "$v/pid"

dictate_free 20 "$work"/node[23]
check "overwrites end before the room for write-back" wait_until 20 lacks_space overwrite "$v/old"
store_mapped "$v/old"
check "which is stored" timeout 50 sync "$v/old"
check_same "for all to see" "$(head -c 3 "$m/v0/old")" new
rm "$v/old"
check "and so is a deletion" timeout 50 sync "$v"

if [ -n "${RGKVFS_FULL:-}" ]; then # The scenario W19 has this in simulated time.
    is_lost() { store_mapped "$v/range" 2>/dev/null; grep -q "is lost.*no space" "$v/.ctrl/error"; }
    dictate_free 6 "$work"/node[23]
    check "write-back that finds no room loses the volume" wait_until 120 is_lost
    check "which is released, so that any mount can delete" wait_until 20 rm -f "$m/v0/range"
fi
done_testing
