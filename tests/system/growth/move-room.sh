#!/bin/bash
# Two groups share a disk that has no room for a second copy of a shard. The move waits, says what is missing, and takes
# no room from a writer in another volume. Holes and clones do not count, so a little more room is enough (P103).
. "${top_srcdir:-.}/tests/lib/growth-lib.sh" || exit 1
. "$top_srcdir/tests/lib/volume-lib.sh"
limit 300

attribute() { python3 -c 'import os, sys; print(int(os.getxattr(*sys.argv[1:])))' "$m/films" "user.rgkv.$1"; }
lacks_room() { grep -q "$2.*waits for room: ${node_addr[1]} lacks [0-9.]* MiB" "$m/.ctrl/$1"; }
resize_disk() { mount -o "remount,size=$1m" "$work/node1" || die "the disk keeps its size"; }
placement() { grep "^$shard " "$m/.ctrl/shards"; }
append() { dd if="$work/data" of="$work/db/table" bs=4k count=1 oflag=append conv=notrunc,fsync status=none; }
has_moved() { [ "$(attribute group)" = "$target" ]; }

disk_add 1 400
nodes_start 1
mount_start a hard || exit 1
join_group 101 1 && join_group 102 1 || exit 1
volume_on m1 db db

mkdir "$m/films"
head -c 8M /dev/urandom >"$work/data"
for i in {1..8}; do cp "$work/data" "$m/films/$i" || die "film $i is not stored"; done
for i in {1..40}; do cp "$m/films/1" "$m/films/clone$i" || die "clone $i is not made"; done
truncate -s 10G "$m/films/holes" || die "no sparse file"
shard=$(attribute shard)
target=$((203 - $(attribute group)))

check_extents 1 30
resize_disk 200
echo "$shard $target" >"$m/.ctrl/move" || die "the move is refused"
eventually "the move says what is missing" lacks_room moves "^$shard .*state=waiting"
eventually "the status says so too" lacks_room details "shard $shard"
before=$(placement)
for i in {1..50}; do check "append $i in another volume" append; done
check_same "no attempt has begun meanwhile" "$(placement)" "$before"

resize_disk 320
eventually "the move ends once it fits" has_moved
check "a clone has its data" cmp "$work/data" "$m/films/clone40"
done_testing
