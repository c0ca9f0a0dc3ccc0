#!/bin/bash
# Six programs on volumes keep each commit through each trouble, free space and go on (volume_troubles.py). A cell of
# the matrix is named TROUBLE/OPTIONS/PROGRAM. The short form has one set of options for each trouble. RGKVFS_FULL=1
# runs all cells, and a full ext4 as the control. ONLY='limit/*/sqlite' runs the cells that match. NODES=3 gives each
# row three nodes.
. "${top_srcdir:-.}/tests/lib/own-net.sh"
. "${top_srcdir:-.}/tests/lib/cluster-lib.sh" || exit 1
. "$top_srcdir/tests/lib/free-space-lib.sh" || exit 1
for directory in /usr/lib/postgresql/*/bin; do PATH=$directory:$PATH; done
PATH=$PATH:/usr/sbin
hash postgres mariadbd redis-server sqlite3 mkfs.ext4 && python3 -c 'import lmdb' || skip "a program is not installed"
losetup --find >/dev/null || skip "there is no loop device"

rows=(full/default taken/commit=write exhausted/default limit/default lowered/sync outage/timeout)
[ -z "${RGKVFS_FULL:-}${ONLY:-}" ] || rows=(ext4/default
    {full,taken,exhausted,limit,lowered,outage}/{default,timeout,commit=write,sync,dirsync,"timeout,sync"})
limit $((200 * ${#rows[@]}))
ip link set lo up
chmod 755 "$work" # The programs run as another user.
ulimit -c 0       # Databases abort when their disk fails.
install -m 644 "$top_srcdir/tests/system/volume/mapped_stores.py" "$work"
# rgkvd.service has this nice value. Without it a compaction starves on a busy machine, and holds a part of the reserve.
node_options=(--snapshot-bytes 4M --nice -10)

# run_row TROUBLE OPTIONS PROGRAM…: on a new cluster, whose nodes have small disks.
run_row() {
    local i
    for i in $(seq "${NODES:-1}"); do mount --mkdir -t tmpfs -o size=900m tmpfs "$work/node$i" || skip "no tmpfs"; done
    with_dictated_space nodes_start "${NODES:-1}"
    mount_start a timeout=120 2>/dev/null && join_all 101 || exit 1
    for i in "${!node_pid[@]}"; do mounted[node$i]=1; done
    SUBNET=0 RGKVFS=$rgkvfs CONTROLLERS=$controllers WORK=$work NODE_PIDS=${node_pid[*]} \
        check "$1/$2" python3 -B -u "$top_srcdir/tests/system/volume/volume_troubles.py" "$@"
    mount_stop a
    for i in "${!node_pid[@]}"; do node_kill "$i" && umount "$work/node$i" && unset "mounted[node$i]"; done
    rm -rf --one-file-system "$work"/host*
}

for row in "${rows[@]}"; do
    programs=()
    for program in sqlite postgresql mariadb redis lmdb mapper; do
        # shellcheck disable=SC2053 # ONLY is a pattern
        [[ $row/$program != ${ONLY:-*} ]] || programs+=("$program")
    done
    [ ${#programs[@]} = 0 ] || run_row "${row%/*}" "${row#*/}" "${programs[@]}"
done
[ "$checks" != 0 ] || die "no cell matches $ONLY"
done_testing
