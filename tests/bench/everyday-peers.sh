# MooseFS and GlusterFS for everyday.sh, with three copies each. Bash, after own-net.sh and lib.sh.
# PEER_start NAME mounts the peer at $work/NAME. Its state is in $work/PEER, and its processes end with the script.

peer_host=10.77.0.1 # Both refuse loopback addresses. This one exists only in the script's network namespace.

# peer_run LOG COMMAND…: starts a server in a PID namespace, so that its children end with it.
peer_run() {
    local log=$1
    shift
    unshare --pid --fork --kill-child --mount-proc "$@" >>"$log" 2>&1 </dev/null &
    mount_pids+=($!)
    disown $!
}

# peer_mount NAME LOG COMMAND…: starts a client that stays in the foreground. It must see the ids of all processes.
peer_mount() {
    local name=$1 log=$2
    shift 2
    mkdir "$work/$name"
    "$@" >>"$log" 2>&1 </dev/null &
    mount_pids+=($!)
    disown $!
    mounted[$name]=1
    wait_until 60 mountpoint -q "$work/$name"
}

# Hides the machine's /run, where the peers would put their sockets and find those of its services.
peer_prepare() {
    mkdir "$work/$1" || return 1
    [ ! -d "$work/run" ] || return 0
    mkdir "$work/run" && mount --bind "$work/run" /run && ip addr add $peer_host/32 dev lo
}

moosefs_is_installed() { type mfsmaster mfschunkserver mfsmount >/dev/null 2>&1; }
moosefs_title() { echo "MooseFS $(mfsmaster -v | grep -oE '[0-9]+\.[0-9]+\.[0-9]+' | head -n 1)"; }

# moosefs_server PROGRAM NAME SETTING…
moosefs_server() {
    local program=$1 dir=$work/moosefs/$2
    shift 2
    printf '%s\n' "WORKING_USER = root" "WORKING_GROUP = root" "DATA_PATH = $dir" "$@" >"$dir.cfg"
    peer_run "$dir.log" "$program" -f -c "$dir.cfg"
}

moosefs_has_three_copies() { echo x >"$1" && [ "$(mfsfileinfo "$1" | grep -c 'copy.*VALID')" = 3 ] && rm "$1"; }
moosefs_servers_joined() { [ "$(grep -ci 'register end' "$work/moosefs/master.log")" -ge 3 ]; }

moosefs_start() {
    local i dir=$work/moosefs
    peer_prepare moosefs && mkdir "$dir"/{master,server{1,2,3},disk{1,2,3}} || return 1
    printf 'MFSM NEW' >"$dir/master/metadata.mfs"
    echo "$peer_host / rw,alldirs,admin,maproot=0:0" >"$dir/exports"
    moosefs_server mfsmaster master "EXPORTS_FILENAME = $dir/exports" "TOPOLOGY_FILENAME = /dev/null"
    wait_until 20 grep -q 'initialized properly' "$dir/master.log" || return 1
    for i in 1 2 3; do
        echo "$dir/disk$i" >"$dir/disks$i"
        moosefs_server mfschunkserver server$i "HDD_CONF_FILENAME = $dir/disks$i" "MASTER_HOST = $peer_host" \
            "CSSERV_LISTEN_PORT = 943$i"
    done
    wait_until 60 moosefs_servers_joined &&
        peer_mount "$1" "$dir/mount.log" mfsmount -f -H $peer_host "$work/$1" &&
        mfssetgoal 3 "$work/$1" >/dev/null && wait_until 60 moosefs_has_three_copies "$work/$1/probe"
}

gluster_is_installed() { type glusterd glusterfs >/dev/null 2>&1; }
gluster_title() { echo "GlusterFS $(glusterd --version | awk 'NR == 1 { print $2 }')"; }

gluster_has_three_copies() { echo x >"$1/probe" && cat "$work"/gluster/brick{1,2,3}/probe && rm "$1/probe"; }

gluster_start() {
    local dir=$work/gluster
    peer_prepare gluster && mkdir "$dir"/{state,logs} || return 1
    mount --bind "$dir/state" /var/lib/glusterd && mount --bind "$dir/logs" /var/log/glusterfs || return 1
    peer_run "$dir/glusterd.log" glusterd --no-daemon
    wait_until 20 gluster volume list || return 1
    { gluster volume create bench replica 3 "$peer_host:$dir"/brick{1,2,3} force && gluster volume start bench; } \
        >"$dir/volume.log" 2>&1 || return 1
    peer_mount "$1" "$dir/mount.log" glusterfs --no-daemon --volfile-server $peer_host --volfile-id bench "$work/$1" &&
        wait_until 60 gluster_has_three_copies "$work/$1"
}
