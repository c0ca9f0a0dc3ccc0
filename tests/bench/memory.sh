#!/bin/bash
# Prints the peak of resident memory (VmHWM) of three nodes under heavy loads, for rgkv-planning(7). Each load gets a
# new cluster. The nodes have the options of rgkvd.service.
#
#     memory.sh [MEMORY_BYTES…]      default: 64M 512M
#
# LOADS selects loads, and LOAD_SECONDS sets the duration of each (default 20).
. "${top_srcdir:-.}/tests/lib/cluster-lib.sh" || exit 1
command -v fio >/dev/null || skip "there is no fio"
limit 3600
seconds=${LOAD_SECONDS:-20}
export GLIBC_TUNABLES=glibc.malloc.hugetlb=1

# run_fio DIRECTORY OPTION…
run_fio() {
    fio --name=load --directory="$1" --time_based --runtime="$seconds" --refill_buffers --fallocate=none "${@:2}" \
        >"$work/fio.log" 2>&1 || fail "fio: $(cat "$work/fio.log")"
}

# in_volumes COUNT OPTION…: runs fio in that many volumes at once.
in_volumes() {
    local i pids=()
    for i in $(seq "$1"); do mount_start "v$i" "hard,volume=v$i" || exit 1; done
    for i in $(seq "$1"); do
        run_fio "$work/v$i" "${@:2}" &
        pids+=($!)
    done
    wait "${pids[@]}"
    for i in $(seq "$1"); do mount_stop "v$i"; done
}

large_writes=(--rw=write --bs=1M --size=256M --end_fsync=1)
load_database() { in_volumes 1 --rw=randrw --bs=8k --size=128M --numjobs=4 --fdatasync=8; }
load_one_copy() { run_fio "$work/a" "${large_writes[@]}"; }
load_many_copies() { run_fio "$work/a" "${large_writes[@]}" --size=64M --numjobs=16; }
load_many_reads() { run_fio "$work/a" --rw=read --bs=1M --size=48M --numjobs=16; }
load_small_files() {
    run_fio "$work/a" --rw=write --filesize=4k --nrfiles=2000 --openfiles=1 --create_on_open=1 --numjobs=16
}
load_four_volumes() { in_volumes 4 "${large_writes[@]}"; }

# A follower stops for half of the time, and then catches up.
load_stopped_follower() {
    leader_now a 101 || die "no leader"
    local follower=$((leader % 3 + 1))
    node_stop $follower
    (sleep $((seconds / 2)) && node_continue $follower) &
    load_many_copies
    wait $!
}

peaks_mib() { for i in 1 2 3; do awk '/VmHWM/ { print int($2 / 1024) }' "/proc/${node_pid[$i]}/status"; done | xargs; }

[ $# != 0 ] || set -- 64M 512M
for memory in "$@"; do
    node_options=(--memory-bytes "$memory" --prefault)
    for load in ${LOADS:-small_files database one_copy four_volumes many_reads many_copies stopped_follower}; do
        nodes_start 3
        mount_start a hard 2>/dev/null && join_all 101 || exit 1
        idle=$(peaks_mib)
        "load_$load"
        echo "--memory-bytes $memory, $load: idle $idle MiB, peak $(peaks_mib) MiB"
        mount_stop a
        for i in 1 2 3; do node_kill $i && rm -r "$work/node$i"; done
    done
done
done_testing
