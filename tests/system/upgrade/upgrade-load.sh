#!/bin/bash
# 50 upgrades under busy programs, which see the mount as a container does: by a bind mount in another namespace.
# A second mount contends for SQLite's locks. No call fails, and no line or row is lost or doubled.
#
# The script prints the pauses. tests/bench/timing.sh limits their median.
# OPTIONS are those of the upgraded mount, and UPGRADES is their number.
. "${top_srcdir:-.}/tests/lib/lib.sh" || exit 1
limit 300
upgrades=${UPGRADES:-50}
cluster_start 3
mount_start a "${OPTIONS:-}" && join_all 101 && mount_start b || exit 1
mkdir "$work/a/volume" "$work/a/other" "$work/inside"
: >"$work/a/volume/log"
sql() {
    python3 -c 'import sqlite3, sys; print(*sqlite3.connect(sys.argv[1]).execute(sys.argv[2]).fetchone() or [])' "$@"
}
sql "$work/a/volume/db" 'create table t (n integer)' >/dev/null
load=$(realpath "$top_srcdir/tests/system/upgrade/upgrade_load.py")
declare -A programs

# start NAME DIRECTORY COMMAND…: the command sees the directory as $work/inside, and not the mount point.
start() {
    local name=$1
    shift
    unshare -m sh -c 'mount --bind "$2" "$1/inside" && umount -l "$1/a" && shift 2 && exec "$@"' - "$work" "$@" \
        >"$work/$name.out" 2>"$work/$name.err" &
    programs[$name]=$!
    mount_pids+=($!)
}
start append "$work/a/volume" python3 "$load" append "$work/inside" "$work/stop"
start sqlite "$work/a/volume" python3 "$load" sqlite "$work/inside" "$work/stop"
start rival "$work/b/volume" python3 "$load" sqlite "$work/inside" "$work/stop"
start churn "$work/a/other" python3 "$load" churn "$work/inside" "$work/stop"
start tail "$work/a/volume" tail -n +1 -f "$work/inside/log"

count_of() { tail -n 1 "$work/$1.out"; }
has_passed() { [ "$(count_of "$1")" -gt "$2" ]; }
for name in "${!programs[@]}"; do check "$name begins" wait_until 60 has_passed "$name" 0; done

# A disk that stalls for 2 s is a fair reason to refuse, but not often.
refusals=0
upgrade() {
    until "$rgkvfs" upgrade "$work/a" >>"$work/upgrades" 2>"$work/refusal"; do
        grep "a call still waits" "$work/refusal" && [ $((++refusals)) -le 3 ] || { cat "$work/refusal"; return 1; }
    done
}
for ((i = 1; i <= upgrades; i++)); do
    lines=$(count_of append)
    check "upgrade $i" upgrade
    check "the appender goes on" wait_until 30 has_passed append "$lines"
    nothing_failed || break
done
for name in sqlite rival churn; do check "$name goes on" wait_until 60 has_passed "$name" "$(count_of "$name")"; done
touch "$work/stop"
for name in append sqlite rival churn; do check "$name succeeds" wait "${programs[$name]}"; done

lines=$(count_of append)
rows=$(($(count_of sqlite) + $(count_of rival)))
check "the log has each line once" cmp "$work/b/volume/log" <(seq "$lines")
tail_has_all() { seq "$lines" | cmp -s - "$work/tail.out"; }
check "and so has the output of tail -f" wait_until 30 tail_has_all
kill "${programs[tail]}"
check "no program has complained" prints_nothing cat "$work"/*.err
check_same "the database is whole" "$(sql "$work/b/volume/db" 'pragma integrity_check')" ok
check_same "it has each row once" "$(sql "$work/b/volume/db" 'select count(*), count(distinct n), max(n) from t')" \
    "$rows $rows $rows"
check "the mounts have no errors" prints_nothing cat "$work"/[ab]/.ctrl/error

mapfile -t pauses < <(sed -n 's/.* pause of \([0-9]*\) ms$/\1/p' "$work/upgrades" | sort -n)
check_same "each upgrade reports its pause" "${#pauses[@]}" "$upgrades"
nothing_failed || done_testing
median=${pauses[upgrades / 2]}
echo "$upgrades upgrades under $lines lines and $rows rows: median pause $median ms, longest ${pauses[-1]} ms"
figure median_pause_ms "$median"
done_testing
