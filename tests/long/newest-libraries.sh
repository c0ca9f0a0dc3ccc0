#!/bin/bash
# The project builds against the newest RocksDB, OpenSSL and libfuse of conda-forge without a warning, and passes the
# tests that depend on libraries. That build and the ordinary one form a cluster, and open each other's data.
#
#     tests/long/newest-libraries.sh [BUILD_DIRECTORY]     with a directory: only the cluster, with that build
#
# RGKVFS_CONDA=DIR keeps the downloads for the next time. CC='ccache gcc' keeps the objects.
if [ $# = 0 ]; then
    set -euo pipefail
    command -v micromamba >/dev/null || { echo "SKIP: micromamba is not installed"; exit 77; }
    srcdir=$(realpath "${top_srcdir:-.}")
    build=$(mktemp -d)
    trap 'rm -rf "$build"' EXIT
    trap 'exit 130' INT TERM
    die() { echo "FATAL: $*"; exit 1; }

    conda=$(realpath -m "${RGKVFS_CONDA:-$build/conda}")
    lib=$conda/envs/newest/lib
    micromamba create -q -y -r "$conda" -p "$conda/envs/newest" --override-channels -c conda-forge \
        rocksdb openssl libfuse3
    for name in rocksdb openssl fuse3; do
        ordinary=$(pkg-config --modversion "$name") newest=$(pkg-config --modversion "$lib/pkgconfig/$name.pc")
        echo "$name: $newest of conda-forge, $ordinary of the system"
        printf '%s\n' "$ordinary" "$newest" | sort -C -u -V || die "conda-forge's $name is not newer"
    done

    # With the system's libraries the build gives no warning, so each warning is an error.
    unset MAKEFLAGS MFLAGS MAKELEVEL
    (cd "$build" && "$srcdir/configure" -q --disable-dependency-tracking CFLAGS="-O0 -g0 -Werror" \
        PKG_CONFIG_PATH="$lib/pkgconfig" LDFLAGS="-Wl,-rpath,$lib,--fatal-warnings")
    make -s -C "$build" -j"$(nproc)"
    for use in rgkvd:lib{rocksdb,ssl,crypto} rgkvfs:lib{fuse3,ssl,crypto}; do
        program=${use%:*} library=${use#*:}
        loaded=$(ldd "$build/$program" | awk -v name="$library.so" 'index($1, name) == 1 { print $3 }' | xargs)
        echo "$program loads $loaded"
        [ "$loaded" -ef "$lib/$library.so" ] || die "$program must load only conda-forge's $library"
    done

    status=0
    make -s -C "$build" -j"$(nproc)" check TESTS='$(library_tests) tests/smoke/volume.sh' || status=$?
    make -s -C "$build" check-basic || status=$?
    sh "$srcdir/tests/summary.sh" "$build" "$status"
    "$srcdir/tests/isolate.sh" "$srcdir/tests/long/newest-libraries.sh" "$build"
    exit
fi

# ---- a cluster of both builds. Each node has its own network namespace, so all connections use TLS. ----

. "${top_srcdir:-.}/tests/lib/own-net.sh"
. "${top_srcdir:-.}/tests/lib/cluster-lib.sh" || exit 1
. "$top_srcdir/tests/lib/netns-lib.sh" || exit 1
limit 600
declare -A programs=([ordinary]=${rgkvd%/*} [newest]=$(realpath "$1"))

# start_nodes BUILD BUILD BUILD: starts the nodes 1 to 3.
start_nodes() {
    local i
    for i in 1 2 3; do
        rgkvd=${programs[${!i}]}/rgkvd
        netns_daemon
        node_again "$i"
    done
}
caught_up() { [ "$(cat "$work"/ordinary/.ctrl/groups/*/members | grep -cE 'state=(leader|follower) ')" = 6 ]; }

# store NAME: each mount stores a random file and a compressible one, and deletes a file.
store() {
    local mount
    for mount in ordinary newest; do
        mkdir "$work/want/$1-$mount"
        head -c 3M /dev/urandom >"$work/want/$1-$mount/random"
        random_text 3M >"$work/want/$1-$mount/text"
        seq 300000 | tee "$work/want/$1-$mount/deleted" >"$work/want/$1-$mount/numbers"
        check "$1: the $mount mount stores files" cp -r "$work/want/$1-$mount" "$work/$mount/"
        check "$1: and deletes one" rm "$work"/{want,"$mount"}/"$1-$mount/deleted"
    done
}

# check_cluster WHEN
check_cluster() {
    local mount
    check "$1: all members have caught up" wait_until 60 caught_up
    for mount in ordinary newest; do
        check "$1: the $mount mount reads all files" diff -r -x .ctrl "$work/want" "$work/$mount"
    done
    check "$1: the replicas agree" "$rgkvfs" verify "$work/ordinary"
}

# exchange BUILD BUILD BUILD: all nodes stop together, so that the cluster has only what the other build wrote.
exchange() {
    local i
    for i in 1 2 3; do
        node_kill "$i" TERM
        check "node $i has the data in table files" \
            test "$(find "$work/node$i" -name '*.sst' -exec cat {} + | wc -c)" -gt $((6 << 20))
    done
    start_nodes "$@"
    check_cluster "as $*"
}

netns_make 3
n_nodes=3 shards=8 controllers=${node_addr[1]},${node_addr[2]},${node_addr[3]}
node_options=(--snapshot-bytes 1000000) # The logs stay short, so a node cannot replay what its table has lost.
mkdir "$work/want"
start_nodes ordinary newest newest
for name in ordinary newest; do rgkvfs=${programs[$name]}/rgkvfs mount_start "$name" timeout=60 || exit 1; done
join_all 101 || exit 1

store first
check_cluster "at first"
exchange newest ordinary ordinary
store second
exchange ordinary newest newest
done_testing
