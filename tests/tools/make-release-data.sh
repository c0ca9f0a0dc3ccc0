#!/bin/bash
# Makes tests/data/release-VERSION.tar.gz: the data directory of one node, written by that release's own programs.
# release-VERSION.sh checks the contents. Run it as root, after build-release.sh.
#
#     make-release-data.sh VERSION DIRECTORY_OF_THAT_RELEASE      tests/releases/commits lists the versions
. "${top_srcdir:-.}/tests/lib/own-net.sh"
[ $# = 2 ] || { echo "usage: $0 VERSION DIRECTORY_OF_THAT_RELEASE" >&2; exit 2; }
version=$1 RGKVD=$2/rgkvd RGKVFS=$2/rgkvfs
. "${top_srcdir:-.}/tests/lib/cases-lib.sh" || exit 1
. "$top_srcdir/tests/lib/release-files-lib.sh"
limit 300
"$rgkvd" --version | grep -qF "$version" || die "$rgkvd is not release $version"
top_srcdir=$(realpath "$top_srcdir") # The files are written from within the mount.
archive=$top_srcdir/tests/data/release-$version.tar.gz

# The files of 0.4.1, and the rows of later formats. The node dies while a mount has a lock and an ephemeral file.
write_0.8.0() {
    write_0.4.1
    write_later_rows
}

write_later_rows() {
    write_later_files
    set_xattr later/expiring user.rgkv.ttl 5
    node_kill 1
    kill -KILL "${mount_pids[0]}"
}

# All that 0.8.0 has, and a volume. The node dies while the volume has an owner, which has a removed file open.
write_0.12.0() {
    write_0.4.1
    mkdir db "$work/db"
    set_xattr db user.rgkv.max 8M
    "$rgkvfs" "$controllers" "$work/db" -o volume=db
    yes 0123456789abcde | head -c 300000 >"$work/db/table"
    patch_at "$work/db/table" 70000 patched
    ln "$work/db/table" "$work/db/link"
    setfacl -m u:7:rw "$work/db/table"
    fallocate -l 16M "$work/db/allocated" # This release does not count the range as usage.
    patch_at "$work/db/sparse" $((5 << 30)) far
    printf '%9d' 0 >"$work/db/usage"
    sync "$work/db"
    printf '%9d' "$(getfattr --only-values -n user.rgkv.bytes db)" >"$work/db/usage"
    exec 8>"$work/db/removed"
    yes | head -c 100000 >&8
    rm "$work/db/removed"
    sync "$work/db"
    write_later_rows
    kill -KILL "$(mount_pid db)"
    umount -l "$work/db"
}

# All that 0.8.0 has, and a claim of Kubernetes with a reserved range, overwritten pages, and a snapshot by the driver
# and one by the command. The node dies while the claim has an owner.
write_0.13.0() {
    write_0.4.1
    csi_call "$csi" CreateVolume "$claim_request"
    mkdir "$work/db"
    "$rgkvfs" "$controllers" "$work/db" -o volume=db
    yes 0123456789abcde | head -c 300000 >"$work/db/table"
    fallocate -l 2M "$work/db/reserved"
    echo by-driver >"$work/db/state"
    sync "$work/db"
    csi_call "$csi" CreateSnapshot "source_volume_id: 'db' name: 'by-driver'"
    for page in 3 20 3; do
        patch_at "$work/db/table" $((page * 4096)) "$(printf '%4096d' "$page")"
        sync "$work/db"
    done
    echo by-command >"$work/db/state"
    sync "$work/db"
    "$rgkvfs" volume snapshot db@by-command "$work/a"
    echo last >"$work/db/state"
    sync "$work/db"
    write_later_rows
    kill -KILL "$(mount_pid db)"
    umount -l "$work/db"
}

write_pattern() { extents pattern "$1" | tee "$twin/$1" | copy_synced /dev/stdin "$v/$1" && copies_agree; }

# Mounts the volume db at $v. Its owner is killed when all files are written.
own_extent_volume() {
    . "$top_srcdir/tests/lib/extents-lib.sh"
    mkdir "$v"
    "$rgkvfs" "$controllers" "$v" -o volume=db
    trap 'kill -KILL "$(mount_pid v)"; umount -l "$v"' EXIT
}

# All that 0.8.0 has, and a volume with extents. The node dies while the volume has an owner.
write_0.14.0() {
    own_extent_volume
    write_pattern punched
    for kib in 128 1152; do fallocate -p -o ${kib}K -l 640K "$v/punched"; done
    write_0.4.1
    sleep 65 # The punched rows are collected after a minute.
    eventually extents holes "$work"/node1/replicas/101-*
    write_pattern removed
    write_pattern logged
    rm -f "$v"/{removed,filler}
    sync "$v"
    write_later_rows
}

member_on() { sed -n "s/ addr=${node_addr[$1]} .*//p" .ctrl/groups/101/members; }
change_members() {
    echo "$*" >.ctrl/groups/101/members
    wait_until 60 no_match change= .ctrl/groups/101/members
}

# All that 0.8.0 has, and a volume on a rebuilt member (P130) with a repaired block (P131). Node 2 supplies the copy and
# the block, and then leaves the group. Node 1 dies while the volume has an owner.
write_0.15.0() {
    own_extent_volume
    write_0.4.1
    for name in copied repaired; do write_pattern $name; done
    for _ in 1 2 3; do push_log; done # A new member must not find the files in the log.
    rm "$v/filler"
    sync "$v"
    change_members replace "$(member_on 1)" "${node_addr[2]}"
    wait_until 60 has_no_extents 1
    change_members add "${node_addr[1]}"
    extents flip "$twin/repaired" "$work"/node1/replicas/101-* | grep '/8[^/]*\.ext$'
    if copies_agree; then die "the verification misses the bad block"; fi
    wait_until 30 status_says "${node_addr[1]} has mended 1 bad block"
    copies_agree
    change_members remove "$(member_on 2)"
    write_later_rows
}

# All that 0.8.0 has, and a volume with extents, in a group that has been recovered after the loss of node 2. An
# attribute of `greeting` holds that file's handle (V18). Node 1 dies while the volume has an owner.
write_0.16.0() {
    write_0.4.1
    change_members add "${node_addr[2]}"
    node_kill 2
    "$rgkvfs" recover --cluster="$controllers" --lost "${node_addr[2]}" --yes
    change_members remove "$(member_on 2)"
    own_extent_volume
    for name in first second; do write_pattern $name; done
    set_xattr greeting user.handle "$(python3 -B "$top_srcdir/tests/lib/handles.py" show . greeting)"
    write_later_rows
}

ip link set lo up
nodes_as_another_user # A node would let its own user in without a key.
node_addr[1]=127.0.0.1:7461 controllers=127.0.0.1:7461 shards=4 n_nodes=1
log_bytes=20000 # A small log, so that most of the data is in the tables.
[[ $version != 0.1[4-6].0 ]] || log_bytes=3M # Smaller saves make no extents.
node_start 1 --snapshot-bytes $log_bytes
mount_start a || exit 1
join_all 101 || exit 1
if [ "$version" = 0.13.0 ]; then
    . "$top_srcdir/tests/lib/claim-lib.sh"
    driver_start "$2/rgkvfs-csi"
elif [[ $version = 0.1[56].0 ]]; then
    node_addr[2]=127.0.0.1:7462
    node_start 2 --snapshot-bytes $log_bytes
fi
(set -e; cd "$work/a"; "write_$version")
[ $? = 0 ] || die "the files were not written" # Within a condition, set -e would have no effect.
if ! node_gone 1; then
    mount_stop a
    node_kill 1
fi

find "$work/node1" -name 'LOG*' -delete # RocksDB's messages name this machine's paths.
[ "$version" = 0.1.0 ] || cp -p "$work/web.key" "$work/node1/web.key"
tar -C "$work/node1" --owner=0 --group=0 --sort=name --sparse -czf "$archive" . ||
    die "$archive was not written"
ls -l "$archive"
done_testing
