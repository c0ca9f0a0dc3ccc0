#!/bin/bash
# Bad blocks that the simulator cannot show (P131, P132): an unreadable sector, a flipped bit that also lies in the log,
# and programs that write into a block which is bad on all members. No member halts or is replaced.
. "${top_srcdir:-.}/tests/lib/fault-lib.sh" || exit 1
. "$top_srcdir/tests/lib/extents-lib.sh"
limit 400
node_options=("${extent_options[@]}" --election-ms 1500)
shared=$work/a/shared

replica() { echo "$work/node$1"/replicas/101-*; }
members() { cut -d ' ' -f 1 "$work/a/.ctrl/groups/101/members" | xargs; }
verify() { timeout 100 "$rgkvfs" verify "$work/a"; }
has_left_log() { [ "$(stat -c %h "$1")" = 1 ]; }
write_byte() { printf x | timeout 100 dd of="$1" bs=1 seek="$2" conv=notrunc,fsync status=none; }
gives_eio() { ! "$@" 2>"$work/error" >/dev/null && grep -q 'Input/output error' "$work/error"; }

mkdir "$work"/{store,sickness,node1}
"$builddir/tests/tools/sick-disk" "$work/store" "$work/sickness" "$work/node1" &
mount_pids+=($!)
disown $!
before_cleanup() { umount -l "$work/node1"; }
wait_until 10 mountpoint -q "$work/node1" || die "the sick disk is not mounted"
nodes_start 3 3 2
join_nodes 101 1 2 3 && mount_start a timeout=60 && mount_start v volume=v,timeout=60 || exit 1
echo "heal 30m" >"$work/a/.ctrl/machines"
mkdir "$shared"
founders=$(members)
must store sector 4M "$shared"
must store lost 4M "$shared"
must store image 4M
for i in 1 2 3; do
    for name in sector lost image; do eventually in_extents "$twin/$name" $i || die "$name gets no extents"; done
done

must extents unreadable "$twin/sector" "$work"/store/replicas/101-* "$work/sickness"
check_status 1 "a verification finds an unreadable sector" verify
check "the sector is mended" wait_until 30 status_says "${node_addr[1]} has mended [12] bad block"
check "the cluster is sound" wait_until 30 is_sound
check "the next verification does not meet the sector" copies_agree
rm "$work"/sickness/*

node_options=(--election-ms 1500) # This log keeps its segments.
node_kill 2 TERM
node_again 2
must store recent 4M "$shared"
check "a verification saves the newest file" wait_until 60 copies_agree
segment=$(extents flip-logged "$twin/recent" "$(replica 2)") || die "no damage"
check_status 1 "a verification finds a bit that is also in the log" verify
check "the log drops that segment" wait_until 60 has_left_log "$segment"
node_kill 2
node_again 2
check "so the member starts" wait_until 60 is_sound

lose() { extents lose "$twin/$1" "$work"/node[123]/replicas/101-*; }
inside=$(lose lost) && inside_image=$(lose image) || die "no damage"
check_status 1 "a verification finds blocks that are bad everywhere" verify
check "the state names them" wait_until 30 status_says 'are bad on every member'
check "a small write into such a block fails" gives_eio write_byte "$shared/lost" "$inside"
check "so does a hole" gives_eio fallocate -p -o "$inside" -l 100 "$shared/lost"
check "a write into another block of the file works" write_byte "$shared/lost" $((inside + 131072))
check "the file can be restored" cp "$twin/lost" "$shared/lost"
check "in a volume the write fails, too" gives_eio write_byte "$v/image" "$inside_image"
mount_stop v
mount_start v volume=v,timeout=60 || exit 1
check "a volume's file can be restored in odd pieces" dd if="$twin/image" of="$v/image" bs=10000 conv=fsync status=none
mount_start b timeout=60 || exit 1
for name in shared/{sector,lost,recent} v/image; do check "$name is whole" cmp "$twin/${name#*/}" "$work/b/$name"; done
check "no member has halted" no_match halts "$work"/node[123].log
check_same "no member was replaced" "$(members)" "$founders"
done_testing
