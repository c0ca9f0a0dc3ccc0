#!/bin/bash
# The local reads of a volume leave TLS for a Unix socket, and keep the rights of their key (P112). The nodes run as
# another user, like the service. Node 1 has the volumes, and node 2 has the list of keys.
. "${top_srcdir:-.}/tests/lib/own-net.sh"
. "${top_srcdir:-.}/tests/lib/fault-lib.sh" || exit 1
limit 120

bytes=$((2 << 20))
control=$work/a/.ctrl

as_other_user() { exec setpriv --reuid 4343 --regid 4343 --clear-groups "$work/rgkvd" "$@"; }
place() { echo "$(shard_of_name "$1") $2" >"$control/move" && settled a; }
tcp_bytes() { awk '$1 == "lo:" { print $2 }' /proc/net/dev; }
reads_right() { dd if="$work/$1/file" iflag=direct bs=512k status=none | cmp - "$work/data"; }

# reads_by tls|socket VOLUME
reads_by() {
    local before way=socket
    before=$(tcp_bytes)
    reads_right "$2" || die "the volume $2 does not give what was written"
    (($(tcp_bytes) - before < bytes / 2)) || way=tls
    [ "$way" = "$1" ]
}

# has_channel VOLUME COUNT: the mount has so many Unix sockets whose peer is a node.
has_channel() {
    ss -Hxp | awk -v process="pid=$(mount_pid "$1")," -v count="$2" '
        $5 ~ /^@rgkvd/ { peers[$8] }
        index($0, process) { own[$6] }
        END { for (inode in own) found += inode in peers; exit found != count }'
}

ip link set lo up
{ cp "$rgkvd" "$work/rgkvd" && chown 4343 "$work"; } || die "no directory for the nodes' user"
rgkvd=as_other_user
cluster_start 2 1
mount_start a || exit 1
{ join_group 101 1 && join_group 102 2; } || exit 1
{ place disk 101 && place web 101 && place .rgkvfs-keys 102; } || die "the shards are not placed"
mkdir "$work/a/web"
echo "web write web" >"$control/invite"
(umask 77 && cat "$control/invite" >"$work/web.key")
{ mount_start disk volume=disk && mount_start web "volume=web,key=$work/web.key"; } || exit 1
head -c $bytes /dev/urandom >"$work/data"
for name in disk web; do dd if="$work/data" of="$work/$name/file" bs=1M conv=fsync status=none; done

check "a mount with the secret reads through the socket" wait_until 20 reads_by socket disk
check "so does a mount with a credential" wait_until 20 reads_by socket web

node_stop 2
check "a node that misses revocations refuses the credential's local reads" wait_until 20 reads_by tls web
check "the secret needs no list of keys" wait_until 20 reads_by socket disk
node_continue 2
check "the credential returns to the socket" wait_until 30 reads_by socket web

echo "remove web" >"$control/keys"
check "a revocation closes the credential's socket" wait_until 20 has_channel web 0
check "the other mount keeps its socket" has_channel disk 1

check "the mount is upgraded in place" "$rgkvfs" upgrade "$work/disk"
check "the new program opens a socket" wait_until 20 reads_by socket disk
node_kill 1
node_start 1
check "a restarted node offers a new socket" wait_until 30 reads_by socket disk
check "only that socket is open" has_channel disk 1
mount_stop disk
done_testing
