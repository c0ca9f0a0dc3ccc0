# Three machines of which one can fall sick, for tests/system/sick. Bash, after own-net.sh.
#
# Each machine has a network namespace, a host name and a disk, and restarts its node as the service does. Machine 1
# leads the controller and group 101. Machine 2 owns the volume at $work/v. The shared mount $work/a is on the router.
# The data directory of machine $sick is on a sick-disk (tests/tools/sick_disk.c).
. "${top_srcdir:-.}/tests/lib/cluster-lib.sh" || exit 1
. "${top_srcdir:-.}/tests/lib/netns-lib.sh" || exit 1
. "$top_srcdir/tests/lib/extents-lib.sh"

declare -A service_pid

load() { RGKVFS=$rgkvfs python3 -B "$top_srcdir/tests/system/sick/sick_load.py" "$1" "$work" "${@:2}"; }

# await SECONDS COMMAND…: as wait_until, for long waits: it leaves the processor to the cluster.
await() {
    local end=$((SECONDS + $1 * time_factor))
    until "${@:2}" >/dev/null 2>&1; do
        [ "$SECONDS" -lt "$end" ] || return 1
        sleep 0.3
    done
}

# ---- machines ----

# become MACHINE COMMAND…: replaces this shell by the command, on that machine.
become() {
    exec nsenter "--net=/run/netns/n$1" unshare --uts \
        sh -c 'printf %s "$0" >/proc/sys/kernel/hostname && exec "$@"' "machine$1" "${@:2}"
}

# As Restart=, RestartSec= and RestartPreventExitStatus= of rgkvd.service.
run_service() {
    while :; do
        become "$1" "$rgkvd" --listen "${node_addr[$1]}" --data "$work/node$1/data" --controllers "$controllers" \
            --shards 4 --nice -10 --memory-bytes 64M "${@:2}" &
        echo $! >"$work/node$1.pid"
        wait $!
        case $? in 0 | 2 | 3) return ;; esac
        sleep 0.25
    done
}

# service_start MACHINE [OPTION…]
service_start() {
    run_service "$@" >>"$work/node$1.log" 2>&1 </dev/null &
    service_pid[$1]=$!
    disown $!
}

signal_node() { kill "-$2" "$(<"$work/node$1.pid")"; }

service_kill() {
    kill -KILL "${service_pid[$1]}"
    unset "service_pid[$1]"
    signal_node "$1" KILL
    wait_until 20 process_gone "$(<"$work/node$1.pid")"
}

# A dead machine does not even refuse connections.
machine_die() { ip -n "n$1" link set eth0 down && service_kill "$1"; }

machine_return() {
    ip -n "n$1" link set eth0 up && ip -n "n$1" route add default via "10.77.$1.1" && service_start "$1"
}

disk_make() {
    local store=$work/node$1 size=1g
    [ "$1" != "$sick" ] || store=$work/store size=320m
    mount --mkdir -t tmpfs -o "size=$size" tmpfs "$store" || skip "no tmpfs"
    mounted[${store##*/}]=1
    [ "$1" = "$sick" ] || return 0
    mkdir "$work/node$1" "$work/disk"
    nice -n -10 "$builddir/tests/tools/sick-disk" "$store" "$work/disk" "$work/node$1" &
    mount_pids+=($!)
    disown $!
    mounted[node$1]=1
    wait_until 20 mountpoint "$work/node$1" || die "no sick disk: make daemon-programs builds it"
}

# ---- the cluster ----

mounts_start() {
    mount_start a hard 2>"$work/mount.log" || die "$(<"$work/mount.log")"
    [ "$#" = 0 ] || "$@" || exit 1
    mkdir -p "$work/v"
    (become 2 "$rgkvfs" "$controllers" "$work/v" -o volume=v) || die "the volume is not mounted"
    mounted[v]=1
    mount_pids+=("$(mount_pid v)")
}

mounts_stop() { mount_stop v && mount_stop a; }

may_lose_one() { is_sound && grep -qx "may_fail 1" "$work/a/.ctrl/machines"; }
is_ready() { grep -q "ready on" "$work/node$1.log"; }

# leads GROUP: does machine 1? If not, it is asked to.
leads() {
    local group=$work/a/.ctrl/groups/$1
    [[ $(<"$group/leader") != *" ${node_addr[1]}" ]] || return 0
    sed -n "s/ addr=${node_addr[1]} .*//p" "$group/members" >"$group/leader"
    return 1
}

roles_are_taken() { leads ctl && leads 101 && may_lose_one; }

heal_on() { join_all 101 && "$rgkvfs" copies 3 "$work/a" >/dev/null && "$rgkvfs" heal 30m "$work/a" >/dev/null; }

table_files() { find "$work/store/data/replicas" -path '*/101-*' -name '*.sst'; }
log_files() { find "$work/store/data/replicas" -path '*/101-*' -name '*.wal'; }

has_old_extents() { extents hold "$work/large-$1" "$work"/store/data/replicas/101-*; }

# The old files end up in the tables and in extents, and in no cache: a short log pushes them there, and all processes
# start anew.
sick_cluster_start() {
    local i
    n_nodes=3
    netns_make 3
    controllers=${node_addr[1]},${node_addr[2]},${node_addr[3]}
    for i in 1 2 3; do
        disk_make $i
        service_start $i "${extent_options[@]}" --memory-bytes 512M # Small saves get no extents.
        wait_until 20 is_ready $i || die "node $i is not ready"
    done
    mounts_start heal_on
    load seed || die "the old files are not written"
    push_log && eventually has_old_extents a && eventually has_old_extents v || die "the large files are no extents"
    mounts_stop
    for i in 1 2 3; do service_kill $i; done
    for i in 1 2 3; do service_start $i; done
    mounts_start
    await 60 roles_are_taken || die "machine 1 does not lead a sound cluster: $("$rgkvfs" status "$work/a")"
}

# It keeps the exit status for cleanup.
before_cleanup() {
    local i
    rm -f "$work"/disk/{hang,slow} "$work/starved"
    for i in "${!service_pid[@]}"; do service_kill "$i"; done 2>/dev/null
}

# ---- sicknesses: NAME_begin, NAME_is_met and NAME_end ----

disk_is_met() { [ -s "$work/disk/met" ]; }

eio_begin() { : >"$work/disk/eio"; }
eio_is_met() { disk_is_met; }
eio_end() { rm "$work/disk/eio"; }

hang_begin() { : >"$work/disk/hang"; }
hang_is_met() { disk_is_met; }
hang_end() { rm "$work/disk/hang"; }

slow_begin() { : >"$work/disk/slow"; }
slow_is_met() { disk_is_met; }
slow_end() { rm "$work/disk/slow"; }

# Another program takes the last byte.
full_begin() {
    fallocate -l $(($(df -k --output=avail "$work/store" | tail -n 1) - 4096))K "$work/store/filler"
    ! cat /dev/zero 2>/dev/null >>"$work/store/filler"
}
full_is_met() { grep "^${node_addr[$sick]} .* disk_free=0 " "$work/a/.ctrl/nodes"; }
full_end() { rm "$work/store/filler"; }

damage_is_met() { grep -qi "damaged\|checksum" "$work/node$sick.log"; }

# The bit is in a file that this node will be asked for. No program reads from a follower, so a verification does.
flip_old() { # FUNCTION
    local mount=a
    [ "$sick" != 2 ] || mount=v
    "$1" $mount || return
    [ "$sick" != 3 ] || echo start >"$work/a/.ctrl/verify"
}

flip_in_table() {
    local files
    mapfile -t files < <(table_files)
    load flip "$1" "${files[@]}"
}
table_begin() { flip_old flip_in_table; }
table_is_met() { damage_is_met; }
table_end() { :; }

flip_in_extent() { extents flip "$work/large-$1" "$work"/store/data/replicas/101-* >/dev/null; }
extent_begin() { flip_old flip_in_extent; }
extent_is_met() { grep -q '[.]ext\>' "$work/node$sick.log"; }
extent_end() { :; }

# A node reads its log when it starts, so it crashes.
log_begin() {
    local files
    mapfile -t files < <(log_files)
    load flip append "${files[@]}" && signal_node "$sick" KILL
}
log_is_met() { damage_is_met; }
log_end() { :; }

# lose_on DEVICE: the receiving end drops the packets, so that the sender gets no error.
lose_on() {
    echo "add table ip lossy; add chain ip lossy in { type filter hook prerouting priority 0; };
        add rule ip lossy in iifname $1 numgen random mod 5 0 counter drop"
}
lossy_begin() { nft "$(lose_on "v$sick")" && ip netns exec "n$sick" nft "$(lose_on eth0)"; }
lossy_is_met() { nft list table ip lossy | grep -q 'packets [0-9]\{2\}'; }
lossy_end() { nft delete table ip lossy && ip netns exec "n$sick" nft delete table ip lossy; }

# The node runs for a twentieth of the time. Signals need no cgroup, and take no processor from other tests.
starve() {
    while [ -e "$work/starved" ]; do
        signal_node "$sick" STOP && echo >>"$work/stops"
        sleep 0.57
        signal_node "$sick" CONT
        sleep 0.03
    done
}
starved_begin() {
    : >"$work/starved"
    starve &
    starver=$!
}
starved_is_met() { [ "$(wc -l <"$work/stops")" -ge 5 ]; }
starved_end() { rm "$work/starved" && wait "$starver"; }
