# What record-archive.sh and archive-lib.sh must agree on: the addresses and the files of an archive. Bash, after
# own-net.sh and cases-lib.sh.
#
#     node1 … node3, keys/key   the data directories and the secret of a cluster, or
#     store                     the directory of a private store, with its embedded node
#     web.key                   a credential for the directory `web`, if the release could make one
#     evidence/listing          all files, as the release's mount showed them (listing.py)
#     evidence/volume-listing   the same for the volume `db` and its own snapshots, since 0.13.0
#     evidence/moves            the release's own report of the move, just before the kill
#     evidence/in-flight        the operations that the kill interrupted (listing.py)
#     evidence/logs             the result of replaying each log with the release's own libraries (replay_log.c)
#     evidence/claims           the facts that the recording has verified, and what the release cannot do
m=$work/a evidence=$work/evidence mount_options=
ip link set lo up || skip "no loopback"
nodes_as_another_user # A node would let its own user in without a key.

# use_layout embedded|cluster|recovered
use_layout() {
    kind=$1
    if [ "$kind" = embedded ]; then
        shards=16 RGKVFS_KEY=$work/store/key
    else
        node_addr=([1]=127.0.0.1:7461 [2]=127.0.0.1:7462 [3]=127.0.0.1:7463)
        controllers=${node_addr[1]},${node_addr[2]},${node_addr[3]} shards=4 n_nodes=3 RGKVFS_KEY=$work/keys/key
    fi
}

listing() { python3 -B "$top_srcdir/tests/lib/listing.py" "$@"; }

# replay_logs PROGRAM: runs PROGRAM, a build of replay_log.c, on each log. Each output line begins with `NODE/GROUP`.
replay_logs() {
    local wal group node
    for wal in "$work"/{node?,store/node}/replicas/*/wal; do
        [ -d "$wal" ] || continue
        node=${wal%/replicas/*} group=${wal#*/replicas/}
        rm -rf "$work/replayed"
        cp -a "$wal" "$work/replayed" && "$1" "$shards" "$work/replayed" >"$work/replayed.out" || return 1
        sed "s|^|${node##*/}/${group%%-*} |" "$work/replayed.out"
    done
}

# mount_store: mounts the private store at $m, and sets $controllers to its embedded node.
mount_store() {
    mkdir -p "$m"
    "$rgkvfs" "$m" -o "data=$work/store,timeout=30${mount_options:+,$mount_options}" || die "the store does not mount"
    mounted[a]=1
    controllers=127.0.0.1:$(<"$work/store/port")
    node_pid[1]=$(pgrep -f -- "--data $work/store/node ")
    mount_pids+=("$(pgrep -o -f -x -- "$rgkvfs $m .*")")
}

# kill_all: kills the nodes and the mounts at one moment. They are stopped first, so that none sees another die.
kill_all() {
    local name pid pids=("${node_pid[@]}" "${mount_pids[@]}")
    kill -STOP "${pids[@]}" 2>/dev/null
    kill -KILL "${pids[@]}" 2>/dev/null
    for name in "${!mounted[@]}"; do umount -l "$work/$name"; done
    for pid in "${pids[@]}"; do wait_until 20 process_gone "$pid" || die "process $pid survives SIGKILL"; done
    mounted=() mount_pids=() node_pid=()
}
