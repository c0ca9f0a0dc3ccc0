# For benchmarks that compare this build with release 0.8.0 and take the arguments [ROUNDS [SECONDS]] (figures.py).
# A benchmark whose own clients talk to the old cluster sets $baseline to the previous release instead.
# RGKVFS_OLD names a build of that release with the same CFLAGS; tests/tools/build-release.sh makes one. Bash.
. "${top_srcdir:-.}/tests/lib/cluster-lib.sh" || exit 1
baseline=${baseline:-0.8.0}
old=$(realpath -m "${RGKVFS_OLD:-$builddir/releases/$baseline-O2}")
[ -x "$old/rgkvd" ] || skip "release $baseline is not built in $old"
export BENCH_ROUNDS=${1:-7} BENCH_SECONDS=${2:-1}
limit $((300 + BENCH_ROUNDS * (${BENCH_SECONDS%.*} + 1) * 30))

# cluster_begin FIRST_NODE MOUNT…: starts a cluster of three nodes, and its mounts.
cluster_begin() {
    local nodes=("$1" $(($1 + 1)) $(($1 + 2))) ports i name
    read -ra ports < <(free_ports 3)
    for i in 0 1 2; do node_addr[${nodes[i]}]=127.0.0.1:${ports[i]}; done
    controllers=127.0.0.1:${ports[0]},127.0.0.1:${ports[1]},127.0.0.1:${ports[2]}
    shards=16
    for i in "${nodes[@]}"; do node_again "$i"; done
    mount_start "$2" allow_other 2>"$work/mount.log" || die "$(cat "$work/mount.log")"
    echo "101 ${controllers//,/ }" >"$work/$2/.ctrl/join" && settled "$2" || die "the group does not join"
    for name in "${@:3}"; do mount_start "$name" allow_other || exit 1; done
}

# The nodes 4 to 6 and the mount `old`.
old_cluster_begin() { rgkvd=$old/rgkvd rgkvfs=$old/rgkvfs cluster_begin 4 old; }
