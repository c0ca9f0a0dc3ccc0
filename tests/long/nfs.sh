#!/bin/bash
# The kernel's NFS server exports a shared mount and a volume, with the options of rgkv-nfs(7), to the kernel's
# client. Handles and open files outlast emptied caches, an upgrade in place, and restarts of the server and the mount.
# Large writes need few round trips, and are durable and coherent.
#
#     tests/long/nfs.sh [--kernel SERIES] [--env KINDS=shared|volume] [--env VERSIONS=3|4.2] [--env PARTS="data writes"]
#
# The script runs itself under tests/vm.sh, whose guest has no systemd. nfs-units.sh tests the units of that page.
if [ -z "${RGKVFS_GUEST:-}" ]; then
    sh "$(dirname "$0")/../packages.sh" --nfs || { echo "SKIP: the NFS server cannot be installed" && exit 77; }
    exec "$(dirname "$0")/../vm.sh" --real-time "$@" tests/long/nfs.sh
fi
. "${top_srcdir:-.}/tests/lib/lib.sh" || exit 1
limit 600
one_group
chmod 755 "$work"
example nfs/export-volume-1 | sed "s|^/srv/db 10.0.0.0/24|$work/export 127.0.0.1|; s|)|,no_root_squash)|" \
    >"$work/exports"
mount --bind "$work/exports" /etc/exports || die "/etc/exports cannot be replaced"
export_options=$(example nfs/export-volume-1 | grep -oP '\(\K[^)]*') &&
    mount_options=$(example_line nfs/export-volume-2 options= | grep -oP '^options=\K.*') &&
    no_leases=$(grep -o 'fs\.leases[^`]*' "$top_srcdir/man/rgkv-nfs.7.md") || die "the page lacks a setting"
client=$work/client saved=$work/saved
handles() { python3 -S "$top_srcdir/tests/lib/handles.py" "$@"; }
before_cleanup() { umount -cifl "$client" 2>/dev/null; }

mkdir -p "$client" /var/lib/nfs/v4recovery /run/rpcbind && touch /var/lib/nfs/{etab,rmtab} && ln -sfn /run /var/run
modprobe -a nfsd nfsv3 nfsv4 && mount -t nfsd nfsd /proc/fs/nfsd && rpcbind || die "no NFS in this kernel"

server_start() {
    exportfs -a || die "exportfs"
    rpc.mountd --foreground &
    node_pid[mountd]=$!
    disown
    wait_until 20 rpcinfo -t 127.0.0.1 mountd && rpc.nfsd --grace-time 10 --lease-time 10 4 || die "no server"
}
server_stop() { rpc.nfsd 0 && exportfs -ua && exportfs -f && node_kill mountd TERM || die "the server does not stop"; }
# exportfs makes the server close the files that it keeps open.
empty_caches() { exportfs -f && echo 3 >/proc/sys/vm/drop_caches; }

restart_server() { server_stop && server_start; }
# With empty caches the emulated machine may load the new program too slowly for the first try.
upgrade_mount() { wait_until 20 "$rgkvfs" upgrade "$work/export"; }
restart_mount() { server_stop && mount_stop export && mount_start export "$options" && server_start; }
# The client does not repeat what the server has confirmed.
kill_mount() {
    local pid
    pid=$(mount_pid export)
    python3 -Sc 'import os, sys
os.mkdir(sys.argv[1])
os.chmod(sys.argv[1], 0o701)
os.write(os.open(sys.argv[1] + "/stable", os.O_WRONLY | os.O_CREAT | os.O_DIRECT | os.O_SYNC), b"s" * 262144)
os.kill(int(sys.argv[2]), 9)' "$client/confirmed" "$pid" || return 1
    check_same "$name: confirmed changes outlast a crash" "$(stat -c %a "$m/$name/confirmed")" 701
    check_same "$name: so does a stable write" "$(tr -cd s <"$m/$name/confirmed/stable" | wc -c)" 262144
    server_stop && umount "$work/export" && mount_start export "$options" && server_start
}

try_events() {
    local event events=(empty_caches upgrade_mount restart_server restart_mount kill_mount)
    must handles make "$client"
    must handles take "$client" "$saved"
    must handles change "$changer"
    exec 5>"$client/log"
    for event in "${events[@]}"; do
        echo "$event" >&5
        "$event" 5>&- && empty_caches || die "$name: $event"
        check "$name: handles after $event" handles check "$client" "$saved"
    done
    exec 5>&-
    check_same "$name: an open file has all its writes" "$(xargs <"$m/$name/log")" "${events[*]}"
}

try_data() {
    local size
    for size in 1500000 5000 200000; do
        head -c $size /dev/urandom >"$work/data"
        must cp "$work/data" "$client/data"
        check "$name: $size bytes are stored at the close" cmp "$work/data" "$m/$name/data"
        check "$name: and are read back" cmp "$work/data" <(dd if="$client/data" iflag=direct bs=1M status=none)
    done
    mkdir "$changer/many" && (cd "$changer/many" && seq -f %0200g 200 | xargs touch)
    check "$name: a listing of several replies" cmp <(seq -f %0200g 200) <(ls "$client/many")
}

# ctrl=ro shows the mount's counters.
try_writes() {
    options=$options,ctrl=ro must restart_mount
    check "$name: large writes" python3 -S "$top_srcdir/tests/long/nfs_writes.py" "$client" "$changer" \
        "$work/export/.ctrl/mount/stats" "$version" "$kind"
    must restart_mount
}

# The server keeps the file open for the reader, while another mount or a local program replaces the contents.
try_other_writer() {
    local text
    echo first >"$changer/changing"
    exec 6<"$client/changing"
    check_same "$name: the first contents" "$(cat "$client/changing")" first
    for text in "the second" third equal; do
        echo "$text" >"$changer/changing"
        check "$name: new contents appear" wait_until 3 cmp "$client/changing" "$changer/changing"
    done
    exec 7<"$client/changing"
    must restart_mount 6<&- 7<&-
    must empty_caches
    check_same "$name: both descriptors still work" "$(cat <&6) $(cat <&7)" "equal equal"
    exec 6<&- 7<&-
}

try_lock() { check "$name: a lock holds" python3 -S "$top_srcdir/tests/long/nfs_lock.py" {"$client","$changer"}/data; }

# After a short write, the client of Linux 6.12 repeats its refused write-back and the error until a truncation.
# An export of tmpfs does the same.
try_limit() {
    local fill=(dd if=/dev/urandom "of=$client/large" bs=1M count=5)
    check_errno EDQUOT "$name: the limit refuses a direct write" "${fill[@]}" oflag=direct
    check "$name: the file can then be written again" cp "$work/data" "$client/large"
    check_errno EDQUOT "$name: the limit refuses a cached write" "${fill[@]}"
    truncate -s 0 "$client/large" 2>/dev/null
    check_same "$name: a truncation frees the space" "$(stat -c %s "$m/$name/large")" 0
}

if printf '6.9\n%s\n' "$(uname -r)" | sort -VC; then
    refuses_export() { exportfs -i -o "$export_options" "127.0.0.1:$m" 2>&1 | grep -q "does not support NFS export"; }
    check "a mount without the option nfs is refused" refuses_export
    exportfs -ua
fi

for kind in ${KINDS:-shared volume}; do
    for version in ${VERSIONS:-3 4.2}; do
        name=$kind-$version
        if [ "$kind" = shared ]; then
            options=prefix=$name,$mount_options changer=$m/$name
            must sysctl -q "$no_leases"
        else
            options=volume=$name,$mount_options changer=$work/export
            must sysctl -q fs.leases-enable=1
        fi
        mkdir "$m/$name" && setfattr -n user.rgkv.max -v 4M "$m/$name" && mount_start export "$options" || exit 1
        server_start
        mount -t nfs -o "vers=${version/3/3,nolock},timeo=50" "127.0.0.1:$work/export" "$client" || die "$name: mount"
        for part in ${PARTS:-data writes lock other_writer events limit}; do
            [ "$part $version" = "lock 3" ] || "try_$part"
        done
        must umount "$client"
        server_stop
        mount_stop export
    done
done
done_testing
