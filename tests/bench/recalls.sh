#!/bin/bash
# What writers and fail-over pay for the caches of other mounts. It takes under three minutes, needs a quiet machine,
# and is no part of `make check`. Each line has a figure and its target (recalls.py).
#
#     recalls.sh [ROUNDS [SECONDS]]     default: the median of 7 rounds of 1 s for each figure
#
# CACHE=kernel gives the readers that option. ONLY='dead_mount tree' selects some of the parts in the last lines.
. "${top_srcdir:-.}/tests/bench/figures-lib.sh" || exit 1
readers=()
status=0

measure() { python3 -B "$top_srcdir/tests/bench/recalls.py" "$work" "$@" || status=1; }

# readers_are N: so many caching mounts are there, besides the writer `a`.
readers_are() {
    while [ ${#readers[@]} -lt "$1" ]; do
        readers+=("reader${#readers[@]}")
        mount_start "${readers[-1]}" "allow_other,cache=${CACHE:-0}" || exit 1
    done
}

writes() { measure write_rates; }
first_write() { measure first_write "${readers[0]}"; }
hot_file() { measure hot_file "${readers[0]}"; }
tree() { measure tree "${readers[0]}"; }

dead_mount() {
    local signal
    for signal in STOP KILL; do
        mount_start "dead$signal" "allow_other,cache=${CACHE:-0}" || exit 1
        measure dead_mount "dead$signal" "${mount_pids[-1]}" $signal
    done
}

members_are_up() { [ "$(grep -cE 'state=(leader|follower) ' "$work/a/.ctrl/groups/101/members")" = 3 ]; }

# failover_with N [TARGET_MS]
failover_with() {
    local round leader
    readers_are "$1"
    : >"$work/pauses"
    for ((round = 0; round < BENCH_ROUNDS; round++)); do
        leader=$(leader_of 101)
        measure kill_leader "${node_pid[$leader]}" "${readers[@]}" >>"$work/pauses"
        node_again "$leader"
        wait_until 30 members_are_up || die "node $leader does not come back"
    done
    measure report_pauses "$@"
}
failover() { failover_with 7 50; }
many_mounts() {
    readers_are 99
    measure first_write "${readers[@]}"
    failover_with 99
}

old_cluster_begin
cluster_begin 1 a
mount_start none allow_other,cache=none || exit 1
readers_are 1
for part in ${ONLY:-writes first_write hot_file dead_mount tree failover many_mounts}; do "$part"; done
exit $status
