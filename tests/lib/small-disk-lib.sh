# Three nodes with group 101 and mount a. Node 3 has a small disk of its own. Bash.

. "${top_srcdir:-.}/tests/lib/cluster-lib.sh" || exit 1

# small_disk NODE SIZE
small_disk() {
    mkdir "$work/node$1"
    mount -t tmpfs -o "size=$2" tmpfs "$work/node$1" || skip "no tmpfs"
    mounted[node$1]=1
}

# small_disk_start SIZE
small_disk_start() {
    small_disk 3 "$1"
    node_options=(--snapshot-bytes 100000)
    nodes_start 3
    mount_start a && join_all 101
}

# Node 3 is killed, and will need a raft snapshot.
fall_behind() {
    node_kill 3
    check "the others drop the log that it needs" outgrow_log 3
}

free_kib() { df --output=avail -k "$work/node3" | tail -n 1; }
all_near() { [ "$(grep -c "behind=[0-9] *$\|behind=[0-9] " "$work/a/.ctrl/groups/101/members")" = 3 ]; }
