#!/bin/bash
# A shared directory reads from its own machine (P150), through the node or from its extents (V17). The reads stay
# correct during writes by this and another mount, and when the node or its disk fails.
. "${top_srcdir:-.}/tests/lib/own-net.sh"
. "${top_srcdir:-.}/tests/lib/extent-reads-lib.sh" || exit 1
limit 240

# The cache is smaller than the 4 MiB that reads_right reads, so each pass needs the node or the disk.
mount_reader() { mount_start "$1" "prefix=disks,cache_size=1M${2:+,$2}" || exit 1; }
local_reads() {
    sed -n "s/^rgkv_node_local_reads_total{node=\"${node_addr[1]}\".* //p" "$work/a/.ctrl/metrics" | grep . || echo 0
}
reads_from_node() { reads_right "$1" && (($(local_reads) > $2)); }
continues_from_node() { head -c 16K <&5 >>"$work/got" && (($(local_reads) > $1)); }
overwrite() { # MOUNT_DIRECTORY MIB
    head -c 64K /dev/urandom >"$work/block"
    for file in "$work/data" "$1/file"; do dd if="$work/block" of="$file" bs=1M seek="$2" conv=notrunc status=none; done
}
# True if at least half of the 16 reads are extent reads. Each of them has a gap, which the node must serve.
reads_unaligned_from_extents() {
    local before
    before=$(counter v extent_reads)
    cmp "$work/v/unaligned" "$work/data" || die "the file of unaligned writes has wrong bytes"
    (($(counter v extent_reads) >= before + 8))
}
# Local reads may pause while node 1 catches up with a write. The other files first push this one out of the cache.
pass_uses_helper() {
    cat "$work/v/cached"{1,2} >/dev/null
    cmp "$work/v/file" "$work/data" || die "a whole pass has wrong bytes"
    has_helper v
}
helper_memory_kib() { awk '/^RssAnon/ { print $2 }' "/proc/$(helpers v | head -n 1)/status"; }
guest() { python3 -B "$top_srcdir/tests/system/shared/local_reads.py" "$work/v" "$work/data"; }

start_cluster
mkdir "$work/a/disks"
mount_reader v
head -c 16M /dev/urandom >"$work/data"
dd if="$work/data" of="$work/v/file" bs=1M conv=fsync status=none
wait_until 30 has_extents || die "node 1 stores no extents"

check "root's mount with the secret reads extents" wait_until 30 reads_extents
check "the control file says so" wait_until 30 has_reason v on
check "the metric shows extent reads" grep -q '^rgkv_mount_extent_reads_total.* [1-9]' "$work/v/.ctrl/metrics"
check "the nodes' metrics include those bytes" nodes_count_reads
check "the cache and the maps together stay within cache_size" test "$(counter v cache_bytes)" -le $((1 << 20))
overwrite "$work/v" 1
check "an own overwrite replaces mapped bytes" reads_right v
check "a guest that keeps writing reads the right bytes, and reads extents" guest

dd if="$work/data" of="$work/v/unaligned" bs=1000000 conv=fsync status=none
check "a file of unaligned writes is read from extents, too" wait_until 40 reads_unaligned_from_extents

check "an aged image is read right, partly from extents" \
    python3 -B "$top_srcdir/tests/system/shared/aged_reads.py" "$work/a/disks" "$work/v"

check "the mount is upgraded in place" "${mount_env[@]}" "$rgkvfs" upgrade "$work/v"
check "it reads extents again" wait_until 40 reads_extents
overwrite "$work/a/disks" 2
check "another mount's overwrite replaces mapped bytes" reads_right v
check "the new version is read from extents, too" wait_until 40 reads_extents

node_stop 1
overwrite "$work/a/disks" 3
check "the leader serves the version that a frozen node lacks" reads_right v
node_continue 1
check "extent reads return with the node" wait_until 60 reads_extents

failed=$(counter v extent_read_failures)
touch "$work/disk/garbled"
check "after a checksum error the read falls back to a node" wait_until 40 fails_more_than "$failed"
rm "$work/disk/garbled"
mount_stop v

mount_start v prefix=disks || exit 1
head -c 15M /dev/zero | tr '\0' x | tee "$work/v/cached"{1,2} >/dev/null
cat "$work/v/cached"{1,2} >/dev/null
check "a mount has filled its cache" test "$(counter v cache_bytes)" -gt $((24 << 20))
check "its helper runs" wait_until 40 pass_uses_helper
sanitized || check "and keeps no copy of that cache" test "$(helper_memory_kib)" -lt 8192
mount_stop v

echo "web write disks" >"$work/a/.ctrl/invite"
(umask 077 && cat "$work/a/.ctrl/invite" >"$work/web.key")
mount_reader web "key=$work/web.key"
check "a mount with a credential reads from the local node" wait_until 40 reads_from_node web "$(local_reads)"
check "but reads no extents" has_no_helper web
check "and says why" wait_until 40 has_reason web no_rights
mount_stop web

# The mount is new, and reads little before the outage, so that a slow node has not made it pause its local reads.
mount_reader v timeout=60
exec 5<"$work/v/file"
wait_until 40 continues_from_node "$(local_reads)" || die "the mount does not read locally"
echo new >"$work/a/disks/file" && head -c 16K <&5 >>"$work/got" # A version that was replaced cannot change any more.
node_kill 2
node_kill 3
# An fstat, or a second read at the end of the file, would need the leader.
timeout 90 dd bs=16K count=$((1024 - $(stat -c %s "$work/got") / 16384)) status=none <&5 >>"$work/got"
check "a replaced version is read to its end while its group has no quorum" cmp "$work/got" "$work/data"
exec 5<&-
done_testing
