#!/bin/bash
# One sick machine of three never stops the others. SQLite commits on a volume, a program appends on a shared mount, and
# both mounts read old files. Large files, which are extents, are read and written, too. Each case of the matrix, a
# cell, is named SICKNESS/ROLE/COMPANY, and has a cluster of its own (sick-lib.sh). COMPANY is one of:
#
#   alone   Programs see no error and no pause above 15 s. The state names the machine and the cause.
#   dead    Another machine is dead. Programs may wait or fail, but the state names both machines and the cause.
#
# Afterwards the cluster becomes sound by itself, its copies are whole and equal, and no acknowledged write is lost or
# doubled. RGKVFS_FULL=1 runs all cells, and CELLS='hang/leader/alone eio/*' those that match; JOBS run at a time.
all_cells=({table,extent,log,eio,hang,slow,full,lossy,starved}/{leader,follower,owner}/{alone,dead})
short_cells=table/leader/alone # The other scripts of this folder run one further cell each.

run_cell() {
    local output status
    output=$(sh "${top_srcdir:-.}/tests/isolate.sh" "$0" "$1" 2>&1)
    status=$?
    sed "s|^|$1: |" <<<"$output"
    return $status
}

run_table() {
    local cell pattern patterns cells=() running=0 status=0
    [ -z "${RGKVFS_FULL:-}" ] || short_cells='*'
    read -ra patterns <<<"${CELLS:-$short_cells}"
    for cell in "${all_cells[@]}"; do
        for pattern in "${patterns[@]}"; do
            # shellcheck disable=SC2053 # a pattern
            [[ $cell != $pattern ]] || { cells+=("$cell") && break; }
        done
    done
    [ ${#cells[@]} != 0 ] || { echo "FATAL: no cell matches $CELLS" && exit 1; }
    reap() {
        wait -n
        case $? in 0) ;; 77) [ $status != 0 ] || status=77 ;; *) status=1 ;; esac
        running=$((running - 1))
    }
    for cell in "${cells[@]}"; do
        [ $running -lt "${JOBS:-3}" ] || reap
        run_cell "$cell" &
        running=$((running + 1))
    done
    while [ $running != 0 ]; do reap; done
    exit $status
}

[ $# != 0 ] || run_table

# ---- one cell ----

. "${top_srcdir:-.}/tests/lib/own-net.sh"
. "${top_srcdir:-.}/tests/lib/sick-lib.sh" || exit 1
IFS=/ read -r sickness role company <<<"$1"
[ "$sickness" != lossy ] || hash nft || skip "nft is not installed"
limit 400

declare -A machine_of=([leader]=1 [owner]=2 [follower]=3) dead_beside=([leader]=3 [owner]=3 [follower]=1)
slow_machine='[0-9] is slow|lags|their network is slow'
declare -A cause_of=([table]=damaged [log]=damaged [eio]='input/output errors|reports errors' [extent]='bad block'
    [slow]='disk is slow' [hang]='disk hangs|disk has not finished' [full]='disk is full'
    [lossy]=$slow_machine [starved]=$slow_machine)
sick=${machine_of[$role]} dead=${dead_beside[$role]}
programs=(sqlite appends shared-reads volume-reads large-writes)
pause_ms_max=$((15000 * time_factor))
sick_seconds=8
[ -z "${RGKVFS_FULL:-}" ] || sick_seconds=25

successes() { grep -c ' ok$' "$work/$1.steps"; }
has_succeeded() { [ "$(successes "$1")" -ge "$2" ]; }

# go_on PROGRAM…: waits until each program has succeeded five more times.
go_on() {
    local program
    declare -A wanted
    for program; do wanted[$program]=$(($(successes "$program") + 5)); done
    for program; do
        await 40 has_succeeded "$program" "${wanted[$program]}" ||
            { echo "$program stands after: $(tail -n 1 "$work/$program.steps")" && return 1; }
    done
}

# The recorded lines of the cluster's state: all since the sickness began, and those of the latest sample.
states() { tail -n "+$((sound_lines + 1))" "$work/states"; }
present_state() { tac "$work/states" | sed '/^[0-9.]* first /q'; }

naming_cause() { grep -F "${node_addr[$sick]}" | grep -E "${cause_of[$sickness]}"; }
naming_dead() { grep -E "${node_addr[$dead]} has been silent|silent:[^;]* ${node_addr[$dead]}"; }

# Where no write can succeed, the cluster is down. A repair can begin and end between two samples of the state, but its
# warning stays.
state_names_cause() {
    case $sickness/$company in
    eio/dead | hang/dead | log/dead) present_state | grep ' first down: ' | naming_cause ;;
    */dead | table/* | extent/* | log/*) present_state | naming_cause ;;
    *) present_state | grep ' first degraded: ' | naming_cause ;;
    esac && { [ "$company" = alone ] || present_state | naming_dead; }
}

# Prints the first line of each recorded state with its time, unless only the numbers in that line have changed.
print_history() {
    states | sed -n 's/^\([0-9.]*\) first /\1 /p' |
        awk '{ text = $0; gsub(/[0-9.]+%? /, "", text) } text != last { print "at " $0 } { last = text }'
}

copies_agree() { timeout 60 "$rgkvfs" verify "$work/a"; }
longest_pause_ms() { cut -d ' ' -f 2 "$work"/*.steps | sort -n | tail -n 1; }
errors() { grep -v ' ok$' "$work"/*.steps | sed 's|.*/\(.*\)\.steps:|\1 |'; }

sick_cluster_start
for program in "${programs[@]}"; do : >"$work/$program.steps"; done
load run &
load_pid[run]=$!
go_on sqlite appends || die "the programs do not start"
await 60 roles_are_taken || die "machine 1 does not keep the lead"
sound_lines=$(wc -l <"$work/states")

if [ "$company" = dead ]; then
    machine_die "$dead"
    go_on sqlite appends || die "the programs do not survive a dead machine"
fi
"${sickness}_begin" || die "the machine does not fall sick"
: >"$work/sick"
cure_at=$((SECONDS + sick_seconds))
check "the node meets the sickness" await 30 "${sickness}_is_met"
check "the state names the cause" await 40 state_names_cause
[ $SECONDS -ge $cure_at ] || sleep $((cure_at - SECONDS))
[ "$company" = dead ] || check "the programs go on beside the sick machine" go_on "${programs[@]}"
check "the state still names the cause" await 20 state_names_cause
present_state | tac | sed 's/^[0-9.]* /sick: /'

"${sickness}_end" || die "the sickness does not end"
[ "$company" = alone ] || machine_return "$dead"
check "the cluster becomes sound by itself" await 90 may_lose_one
check "the programs go on afterwards" go_on "${programs[@]}"
: >"$work/stop"
await 40 process_gone "${load_pid[run]}" || die "a program hangs: $("$rgkvfs" status "$work/a")"
check "the state was recorded to the end" wait "${load_pid[run]}"

print_history
figure longest_pause_ms "$(longest_pause_ms)"
figure errors "$(errors | wc -l)"
if [ "$company" = alone ]; then
    check_same "programs see no error" "$(errors | head -n 3)" ""
    check "programs see no long pause" [ "$(longest_pause_ms)" -le $pause_ms_max ]
fi
check "programs read no wrong data" no_match WrongData "$work"/*.steps
check "the copies are whole and equal" copies_agree
mounts_stop
mounts_start
check "each acknowledged write is there, once" load audit
done_testing
