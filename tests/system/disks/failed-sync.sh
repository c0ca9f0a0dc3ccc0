#!/bin/bash
# A sync fails for real, and no later write is lost (P116). The only member of a group has its file system on a thin
# pool, which is full for a moment. The node recovers, by itself or through a restart, and takes more files. Then it is
# killed, and a remount empties the page cache. Only some kernels lose such writes, so run this with tests/vm.sh, too.
#
# RGKVFS_FULL=1 adds XFS, and rounds in which the table's syncs fail.
. "${top_srcdir:-.}/tests/lib/own-net.sh"
ip link set lo up || exit 1
. "${top_srcdir:-.}/tests/lib/fault-lib.sh" || exit 1
limit "$([ -n "$full" ] && echo 1200 || echo 300)"
pool=$work/pool twin=$work/twin files=$work/a/files
file_systems=(ext4 ${full:+xfs})
before_cleanup() { umount -l "$work"/node[23] "$pool" 2>/dev/null; }

# put BYTES: stores a new file. $twin gets it once it is acknowledged. Large files become extents.
put() {
    local name=$SRANDOM
    head -c "$1" /dev/urandom >"$work/$name" && cp "$work/$name" "$files/" && mv "$work/$name" "$twin/"
}
put_some() { for bytes in 4000 4000 100000 4000 4000; do put $bytes || return; done; }
put_until_stop() { until [ -e "$work/stop" ]; do put "$1" || return; done; }

# XFS trims in the background, so each try takes the pool's room again. The file system itself is never full.
meets_full_pool() {
    mount -o "remount,size=$(df -k --output=used "$pool" | tail -n 1 | tr -d ' ')k" "$pool"
    grep -qE 'the disk is full|halts|space' "$work/node$1.log"
}
disk_mount() { mount -o loop "$pool/image$1" "$work/node$1"; }

# fail_sync I BYTES [restart]: as with LVM-thin, only the blocks in use have room while the pool is full.
fail_sync() {
    local writer request_limit request_kib
    # The loop driver reports a short write as a success, so no request may span a block with room and one without.
    request_limit=/sys/dev/block/$(mountpoint -d "$work/node$1")/queue/max_sectors_kb
    request_kib=$(<"$request_limit")
    fsfreeze -f "$work/node$1" && fsfreeze -u "$work/node$1" && fstrim "$work/node$1" || die "the disk is not trimmed"
    echo 4 >"$request_limit" || die "the loop device takes no limit"
    rm -f "$work/stop"
    put_until_stop "$2" &
    writer=$!
    check "a sync fails" wait_until 60 meets_full_pool "$1"
    : >"$work/stop"
    [ -z "${3:-}" ] || node_kill "$1"
    mount -o remount,size=1g "$pool"
    echo "$request_kib" >"$request_limit"
    grep -E 'sync|full|halts' "$work/node$1.log"
    [ -z "${3:-}" ] || node_again "$1"
    wait "$writer" # Its last file may be refused.
    check "the node recovers" wait_until 60 put 10
}

# round I BYTES [restart]
round() {
    check "files are stored" put_some
    fail_sync "$@"
    check "files are stored after the error" put_some
    mount_stop a
    node_kill "$1"
    wait_until 20 umount "$work/node$1" && disk_mount "$1" || die "the disk cannot be mounted again"
    node_again "$1"
    mount_start a timeout=60 || exit 1
    (cd "$twin" && md5sum -- *) | (cd "$files" && md5sum --quiet -c) || die "acknowledged files are lost (round $*)"
}

mkdir "$pool" "$twin" && mount -t tmpfs -o size=1g none "$pool" || exit 1
shards=2
node_addrs 3 1
node_options=(--memory-bytes 64M)
node_again 1
mount_start a timeout=60 || exit 1
node=1
for file_system in "${file_systems[@]}"; do
    node=$((node + 1))
    echo "== $file_system"
    mkdir "$work/node$node" && truncate -s 320M "$pool/image$node" || exit 1
    case $file_system in
    ext4) mkfs.ext4 -q -b 4096 -E lazy_itable_init=1 "$pool/image$node" ;;
    xfs) mkfs.xfs -q "$pool/image$node" ;;
    esac || die "there is no $file_system"
    fallocate -l 320M "$pool/image$node" && disk_mount $node || skip "no loop device with $file_system"
    node_options=(--memory-bytes 64M)
    node_again $node
    join_nodes 10$node $node || exit 1
    [ $node = 2 ] || { ctl leave 102 && settled a; } || exit 1
    mkdir -p "$files"
    round $node 20000
    [ -z "$full" ] || node_options+=(--snapshot-bytes 8000) # After the restart the table flushes often.
    round $node 20000 restart
    [ -z "$full" ] || round $node 1000
done
done_testing
