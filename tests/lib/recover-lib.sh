# Fixtures for the tests of `rgkvfs recover`.
. "${top_srcdir:-.}/tests/lib/cluster-lib.sh" || exit 1
m=$work/a

# recover_exits STATUS ARGUMENT...: the command's output is kept for `reported`.
recover_exits() {
    "$rgkvfs" recover --cluster="$controllers" "${@:2}" </dev/null >"$work/report" 2>&1
    local status=$?
    sed 's/^/# /' "$work/report"
    [ $status = "$1" ]
}
reported() { grep -e "$1" "$work/report"; }

# recover_ask NAME ARGUMENT...: starts the command on a terminal, where it waits at its question for `recover_confirm`.
# Its output goes to $work/NAME.report.
declare -A asker_pid
recover_ask() {
    : >"$work/$1.report"
    python3 "$top_srcdir/tests/lib/confirm_later.py" "$work/$1.yes" "$rgkvfs" recover "${@:2}" >"$work/$1.report" &
    asker_pid[$1]=$!
    mount_pids+=($!)
}
has_asked() { grep -q "enter yes" "$work/$1.report"; }
recover_confirm() { (cd "$work" && touch "${@/%/.yes}"); } # NAME...
# recover_ends NAME STATUS
recover_ends() {
    wait "${asker_pid[$1]}"
    local status=$?
    sed 's/^/# /' "$work/$1.report"
    [ $status = "$2" ]
}

copies_of() { echo "$work/node$1"/replicas/101-*; }
append() { for n in $(seq "$1" "$2"); do echo "line-$n-" >>"$m/log" || die "append $n fails"; done; }
has_lines() { seq -f 'line-%g-' "$1" | cmp - "$m/log"; }
segment_of() { grep -l "line-$2-" "$(copies_of "$1")"/wal/*.wal; } # I LINE
offset_of() { grep -abo "line-$2-" "$(segment_of "$@")" | head -n 1 | cut -d : -f 1 | grep .; }
# The third number of a slot is the durable length of the segment (store/wal/seal.h).
is_sealed() { [ "$(od -An -tu8 -j 16 -N 8 "$(copies_of "$1")/wal/seal")" -gt "$(offset_of "$1" "$2")" ]; }
# crash_after I LINE: kills the node once that line is sealed. A stop would flush the table.
crash_after() { wait_until 20 is_sealed "$1" "$2" && node_kill "$1" || die "node $1 does not seal line $2"; }
damage_line() {
    printf X | dd of="$(segment_of "$@")" bs=1 seek="$(offset_of "$1" "$2")" conv=notrunc status=none ||
        die "no line $2"
}

has_voters() { [ "$(grep -v change= "$m/.ctrl/groups/101/members" | grep -c role=voter)" = "$1" ]; }
is_healthy() { has_voters "$1" && "$rgkvfs" check "$m"; }
has_copies() { [ "$(copies_of "$1" | wc -w)" = "$2" ]; }
