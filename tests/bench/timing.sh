#!/bin/bash
# The limits on times and rates: `make check-timing`. It needs root and a quiet machine, and runs one script at a time.
#
#     timing.sh [NAME…]     default: all. RGKVFS_FULL=1 selects the long forms, some of which have lower limits
#
# A test of tests/system only prints its times (`figure` in lib.sh), and this script compares them with their limits.
# The scripts of tests/bench check their own limits.
set -u
export top_srcdir=${top_srcdir:-.} RGKVFS_TIMED=1
full=${RGKVFS_FULL:-}
output=$(mktemp) || exit 1
trap 'rm -f "$output"' EXIT
missed=() skipped=()

# run SCRIPT [ARGUMENT…]: SCRIPT is relative to tests/. Fails if the script fails or is skipped, since there are no
# figures to compare then.
run() {
    sh "$top_srcdir/tests/isolate.sh" "$top_srcdir/tests/$1" "${@:2}" 2>&1 | tee "$output"
    case ${PIPESTATUS[0]} in
    0) return 0 ;;
    77) skipped+=("$name") ;;
    *) missed+=("$name: tests/$1 fails") ;;
    esac
    return 1
}

# compare FIGURE OPERATOR WORDS LIMIT: the last script has printed that figure, and each value keeps to the limit.
compare() {
    local value values
    values=$(sed -n "s/^figure $1 //p" "$output")
    for value in ${values:-missing}; do
        echo "$name: $1 is $value, and must be $3 $4"
        test "$value" "$2" "$4" 2>/dev/null || missed+=("$name: $1 is $value, and must be $3 $4")
    done
}
at_most() { compare "$1" -le "at most" "$2"; }
at_least() { compare "$1" -ge "at least" "$2"; }

# rgkv-volumes(7): a dead, frozen or cut-off owner loses its volume within 10 seconds.
bench_takeover() {
    FAULTS='killed frozen cut' run system/volume/volume-failover.sh git || return
    at_most takeover_ms 10000
}

bench_failover() {
    run system/raft/failover.sh $((full ? 50 : 10)) || return
    local signal
    for signal in KILL TERM; do
        at_most "${signal}_median_ms" 20
        at_most "${signal}_longest_ms" 150
    done
    at_most STOP_median_ms 350
    at_most STOP_longest_ms 400
}

bench_move_pause() {
    run system/raft/move-pause.sh || return
    at_most median_pause_ms $((full ? 100 : 250))
    at_most others_p99_us_beyond_thrice_quiet 50000
}

# Each step of a move is reported when it is done. It would take 32 s if the steps waited for the periodic reports.
bench_settle() {
    run system/raft/settle.sh || return
    at_most settled_s 19
}

bench_growth() {
    run bench/growth.sh speed || return
    at_least six_machines_percent 170
    run bench/growth.sh steps || return
    at_least replacement_percent 50
    at_least move_percent 50
    MOVED=db run bench/growth.sh steps 200mbit 4 || return
    at_least replacement_percent 50
    at_least move_percent 50
    at_most replacement_fsync_percent 300
    at_most move_fsync_percent 300
    local step
    run bench/growth.sh idle || return
    for step in member move shared_move; do
        at_least "${step}_kib_s" 19532 # 80 % of 200 Mbit/s.
        at_most "${step}_busiest_link_percent" 115
    done
    at_most move_disk_percent 115
    SYNC_MS=20 run bench/growth.sh idle none || return
    for step in member move shared_move; do at_least "${step}_of_program_percent" 80; done
}

bench_large() {
    run system/raft/large.sh || return
    at_most loop_work_us $((full ? 20000 : 50000))
    at_most loop_stall_us $((full ? 20000 : 1000000))
    at_most ready_ms_per_node 1999
}

# The limit is low because strangers.py, which opens the connections, also takes processor time.
bench_strangers() {
    run system/security/strangers.sh || return
    at_least append_rate_percent 26
}

# If the eight writers waited for the slow disk, they would make only 16 writes a second.
bench_stuck() {
    run system/disks/stuck.sh || return
    at_least writes_per_s 49
}

bench_upgrade() {
    run system/upgrade/upgrade-load.sh || return
    at_most median_pause_ms 99
}

bench_steady() { run system/raft/steady.sh $((full ? 600 : 20)); }
bench_cliffs() { run bench/cliffs.sh; }
bench_mount() { RGKVFS_FULL=1 run bench/mount.sh; }
bench_keys() { RGKVFS_FULL=1 run bench/keys.sh; }
bench_snapshot_pause() { run bench/snapshot-pause.sh; }
bench_locks() { run bench/locks.sh; }
# These benchmarks miss some of their targets, or take hours, so they run only by name.
bench_recalls() { run bench/recalls.sh; }
bench_snapshots() { run bench/snapshots.sh; }
bench_coordination() { run bench/coordination.sh; }
bench_lan() { run bench/lan.sh; }
bench_terabytes() { RGKVFS_FULL=1 run bench/terabytes.sh; }

[ $# != 0 ] || set -- takeover failover steady move-pause settle large strangers stuck upgrade cliffs mount keys \
    snapshot-pause locks growth
for name; do
    declare -F "bench_${name//-/_}" >/dev/null || { echo "no such benchmark: $name" && exit 2; }
done
for name; do
    echo "== $name"
    "bench_${name//-/_}"
done
[ ${#skipped[@]} = 0 ] || echo "skipped: ${skipped[*]}"
[ ${#missed[@]} = 0 ] || { printf 'MISSED %s\n' "${missed[@]}" && exit 1; }
echo "$(($# - ${#skipped[@]})) benchmarks keep their limits"
