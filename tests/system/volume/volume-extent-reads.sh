#!/bin/bash
# The owner of a volume reads extents itself (V17).
. "${top_srcdir:-.}/tests/lib/own-net.sh"
. "${top_srcdir:-.}/tests/lib/extent-reads-lib.sh" || exit 1
limit 180

start_cluster
mount_start v volume=disk || exit 1
head -c 16M /dev/urandom >"$work/data"
dd if="$work/data" of="$work/v/file" bs=1M conv=fsync status=none

wait_until 30 has_extents || die "node 1 stores no extents"
wait_until 30 reads_extents || die "root's mount with the secret reads no extents"
check "the control file says so" wait_until 30 has_reason v on
check "a mount that has read nothing says that" grep -q "^untried: " "$work/a/.ctrl/mount/extent_reads"
check "the metric shows extent reads" grep -q '^rgkv_mount_extent_reads_total.* [1-9]' "$work/v/.ctrl/metrics"
check "the nodes' metrics include those bytes" nodes_count_reads
check "the descriptors are read-only, and close at an exec" wait_until 30 reads_by_safe_descriptors
for file in data v/file; do echo new | dd of="$work/$file" bs=1M seek=1 conv=notrunc,fsync status=none; done
check "an overwrite replaces mapped bytes" reads_right v
check "no descriptor stays open" wait_until 20 has_no_segments

node_stop 1
check "a frozen node ends extent reads" wait_until 20 reads_no_extents
node_continue 1
check "they return with the node" wait_until 40 reads_extents
node_kill 1
check "the end of the connection ends them" wait_until 20 reads_no_extents
check "the mount says why" wait_until 20 has_reason v no_local_member
node_start 1 --avoid-leading
check "a new connection brings them back" wait_until 40 reads_extents

members=$work/a/.ctrl/groups/101/members
has_no_extents() { ! has_extents; }
add_node_1() { echo "add ${node_addr[1]}" >"$members"; }
echo "remove $(sed -n "s/ addr=${node_addr[1]} .*//p" "$members")" >"$members"
{ wait_until 60 has_no_extents && wait_until 30 add_node_1; } || die "node 1 gets no new member"
check "a new member has own segments (P130)" wait_until 60 compgen -G "$work/store/replicas/101-*/*/extents/8*.ext"
check "and serves extent reads from them" wait_until 60 reads_extents

check "reads go on while the disk hangs" wait_until 60 hang_in_a_read
check "the mount is upgraded meanwhile" "${mount_env[@]}" "$rgkvfs" upgrade "$work/v"
check "it still reads" reads_right v
check "it is unmounted meanwhile" mount_stop v
rm "$work/disk/hang"
check "the helper ends once the disk works" wait_until 20 has_no_helper v

echo "web write disk" >"$work/a/.ctrl/invite"
(umask 077 && cat "$work/a/.ctrl/invite" >"$work/web.key")
mount_start web "volume=disk,key=$work/web.key" || exit 1
for _ in 1 2 3; do reads_right web; done
check "a mount with a credential reads no extents" has_no_helper web
check "and says why" wait_until 40 has_reason web no_rights
mount_stop web

mount_start v volume=disk || exit 1
check "a new mount reads extents" wait_until 40 reads_extents
# Only the mount's helper gets the wrong bits. A node that met the damage first would end the extent reads.
failed=$(counter v extent_read_failures)
touch "$work/disk/garbled"
check "the checksums send the reads elsewhere" wait_until 40 fails_more_than "$failed"
rm "$work/disk/garbled"
check "extent reads return with the right bytes" wait_until 40 reads_extents
mount_stop v
done_testing
