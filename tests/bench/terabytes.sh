#!/bin/bash
# Cost follows the work: three nodes take the same steps with a tenth of the data, and with all of it. A table shows
# what each step cost them. The script fails if a cost that should be constant or linear is not; terabytes.py has the
# bounds.
#
#     terabytes.sh [--mib N] [--files N] [--minutes N]
#
#     --mib       in large files; 2048 by default, at most 20480
#     --files     small ones; 100000 by default, at most 3000000
#     --minutes   of mixed work; 60 by default
#
# Without options and without RGKVFS_FULL=1 it is a short test, which judges only the bytes sent.
. "${top_srcdir:-.}/tests/lib/own-net.sh"
. "${top_srcdir:-.}/tests/lib/cluster-lib.sh" || exit 1
over_tcp
ip link set lo up

if [ $# = 0 ] && [ -z "${RGKVFS_FULL:-}" ]; then
    long='' mib=20 files=300 seconds=1 memory_mib=64
else
    long=1 mib=2048 files=100000 seconds=3600 memory_mib=512
fi
arguments=("$@")
in_range() { [[ $2 =~ ^[1-9][0-9]{0,8}$ ]] && (($2 >= $3 && $2 <= $4)) || die "$1 takes a number from $3 to $4"; }
while [ $# != 0 ]; do
    case $1 in
    --mib) in_range "$1" "${2:-}" 20 20480 && mib=$2 ;;
    --files) in_range "$1" "${2:-}" 300 3000000 && files=$2 ;;
    --minutes) in_range "$1" "${2:-}" 1 10000 && seconds=$(($2 * 60)) ;;
    *) die "usage: terabytes.sh [--mib N] [--files N] [--minutes N]" ;;
    esac
    shift 2
done

patience=$((60 + mib + files / 100)) # Seconds for one step.
limit $((seconds * 2 + patience * 10))
missed_mib=$((mib / 10 < 100 ? mib / 10 : 100))
m=$work/a

load() { python3 -B "$top_srcdir/tests/bench/terabytes.py" "$@"; }
written() { cd /proc && grep -h ^write_bytes "${node_pid[@]/%//io}"; }
is_quiet() { [ "$(written)" = "$(sleep 2 && written)" ]; }

# measure NAME COMMAND…: a step's cost includes the followers' work, and in the long form the compactions after it.
measure() {
    load counters "${node_pid[@]}" >"$work/before"
    "${@:2}" && wait_until "$patience" none_is_behind || die "$1, with $size_mib MiB"
    [ -z "$long" ] || wait_until "$patience" is_quiet
    load cost "$1" "$work/before" "${node_pid[@]}" >>"$results.costs"
}

# ---- steps ----

members() { cat "$m/.ctrl/groups/101/members"; }
one_is_behind() { members | grep -q 'behind=[1-9]'; }
none_is_behind() { [ "$(members | grep -Ec 'state=(leader|follower) .*behind=0')" = 3 ]; }

nodes_stop() { for i in 1 2 3; do node_kill "$i" TERM; done; }
nodes_return() {
    for i in 1 2 3; do node_again "$i"; done
    wait_until "$patience" touch "$data"
}
restart_with() {
    nodes_stop
    node_options=(--memory-bytes "${memory_mib}M" "$@")
    nodes_return && wait_until "$patience" none_is_behind || die "the nodes do not return"
}

follower_leaves() {
    away=$(($(leader_of 101) % 3 + 1))
    node_kill "$away" TERM
}

catch_up_from_the_log() {
    follower_leaves
    load large "$data/missed" "$missed_mib" && wait_until 60 one_is_behind || die "node $away misses nothing"
    measure "catch up from the log" node_again "$away"
}

# The log is kept until it outgrows the table. This filler is large in the log, and small in the table.
write_filler() { yes | head -c $((size_mib / 8 + 4))M >"$filler"; }

catch_up_beyond_the_log() {
    [ -z "$long" ] || restart_with --snapshot-bytes "$((size_mib < 1024 ? size_mib * 64 : 65536))K"
    follower_leaves
    time_factor=$((time_factor * patience / 60)) outgrow_log "$away" write_filler || die "the log is kept for ever"
    wait_until 60 one_is_behind || die "node $away misses nothing"
    measure "catch up beyond the log" node_again "$away"
    [ -z "$long" ] || restart_with
}

verify() { "$rgkvfs" verify "$m" >"$work/verify" 2>&1 || { cat "$work/verify" && false; }; }

# space_returns GROUP: its tables lose 70 % of the data. That may take a minute, so only the long form waits.
tables_mib() { du -cm "$work"/node?/replicas/"$1"-*/table.* | tail -n 1 | cut -f 1; }
tables_are_small() { [ "$(tables_mib "$1")" -le $((3 * (size_mib + size_files / 2000) * 3 / 10 + 100)) ]; }
space_returns() { [ -z "$long" ] || wait_until $((120 + patience)) tables_are_small "$1"; }

move() {
    echo "$(load attribute shard "$data") 102" >"$m/.ctrl/move" &&
        [ "$(timeout "$patience" cat "$m/.ctrl/settled")" = ok ] && space_returns 101
}

remove_all() {
    find "$data/small" -mindepth 1 -maxdepth 1 -print0 | xargs -0 -n 1 -P 16 rm -r && rm -r "$data" && space_returns 102
}

small_writes_beside_a_copy() {
    local alone beside
    read -r alone beside < <(load beside "$data" $((mib < 256 ? mib : 256))) || die "the copy fails"
    echo "us for a small write, in the median: $alone alone, $beside beside a large copy"
    [ -z "$long" ] || check "it waits at most five times as long" test "$beside" -le $((5 * alone))
}

# Sets $data and $filler to names in two shards of group 101. Group 102 is for the move.
cluster_begin() {
    node_options=(--memory-bytes "${memory_mib}M")
    [ -n "$long" ] || node_options+=(--snapshot-bytes 1M) # The long form restarts the nodes for a short log.
    nodes_start 3
    mount_start a allow_other,cache=none 2>/dev/null || exit 1
    printf '%s\n' "101 ${node_addr[*]}" "102 ${node_addr[*]}" >"$work/groups"
    cat "$work/groups" >"$m/.ctrl/join" && settled a || die "the groups do not join"
    read -r data filler < <(load two_directories "$m" 101)
    filler+=/filler
}

# run PARTS: takes all steps, with the data and the time divided by PARTS.
run() {
    size_mib=$((mib / $1)) size_files=$((files / $1))
    cluster_begin
    measure "fill with large files" load large "$data/large" "$size_mib"
    measure "fill with small files" load small "$data/small" "$size_files"
    nodes_stop
    measure restart nodes_return
    catch_up_from_the_log
    measure verify verify
    catch_up_beyond_the_log
    measure move move
    [ "$1" != 1 ] || small_writes_beside_a_copy
    load read_back "$data" "$size_mib" "$missed_mib" "$size_files" || die "the files do not hold what was written"
    measure "mixed work" load mixed "$data" $((seconds * 1000 / $1)) "$results.memory" "${node_pid[@]}"
    measure "rm -r" remove_all
    exit 0 # The trap turns a failed check into status 1.
}

# Each run is a process with a network of its own, whose bytes are those that its cluster has sent.
run_apart() { RGKV_OWN_NET='' RGKV_PARTS=$1 RGKV_RESULTS=$work/$1 bash "$0" "${arguments[@]}"; }
results=${RGKV_RESULTS:-}
[ -z "$results" ] || run "$RGKV_PARTS"

# During the move each node has the shard twice. The rest is for logs, and for the garbage of the mixed work.
needed_mib=$((6 * (mib + files / 2000) + 16 * memory_mib))
free_mib=$(df --output=avail -BM "$work" | tr -dc 0-9)
[ "$free_mib" -ge "$needed_mib" ] || die "$work has $free_mib MiB free, and this size needs $needed_mib; see TMPDIR"

if [ -n "$long" ]; then
    run_apart 10 || die "the run with a tenth"
    check "the run with all data" run_apart 1
else # The short runs mostly wait, so they overlap.
    run_apart 10 &
    check "the run with all data" run_apart 1
    check "the run with a tenth" wait $!
fi

echo "N is $((mib / 10)) MiB and $((files / 10)) small files; a node that is away misses $missed_mib MiB"
judged=(${long:+long})
[ -z "$long" ] || sanitized || judged+=(memory)
check "the costs follow the work" load judge "$work/10" "$work/1" "$mib" "$missed_mib" "$memory_mib" "${judged[@]}"
done_testing
