#!/bin/sh
# Switches on each known bug of src/base/mutant.h. The run that tests/sim/mutants names for the bug must catch it with
# one of 200 seeds, and must pass with that seed and no mutant.
#     check-mutants.sh [NAME...]      MUTANT_JOBS=N
# With SINCE=COMMIT it tries only the bugs whose line in tests/sim/mutants is new or changed since that commit.
# RGKVFS_FULL=1 demands 5 catches among 50 seeds. Whatever a run's true share of catches is, the chance that it passes
# this test and misses with 200 seeds after a change of the product is below 1 in 10,000.
set -eu
sim=${top_builddir:-.}/rgkv-sim-mutants
runs=$(dirname "$0")/mutants
catches_wanted=1 last_seed=200
[ -z "${RGKVFS_FULL:-}" ] || catches_wanted=5 last_seed=50
out=$(mktemp)
trap 'rm -f "$out"' EXIT
[ -x "$sim" ] || { echo "there is no $sim"; exit 2; }

# An endless loop is caught by its processor time, because a busy machine is no bug.
run() (
    # shellcheck disable=SC3045 # dash and bash have these options.
    ulimit -S -t 1500 && exec "$sim" --first --mutant "$@" >"$out" 2>&1
)

# Only a failed seed is a catch: a run that ends in another way says nothing about the bug. An ASSERT names its seed.
catch() {
    options=$(sed -n "s/^$1  *//p" "$runs")
    [ -n "$options" ] || { echo "$1 has no line in $runs"; return 1; }
    catches=0 seed=0
    while [ $catches -lt $catches_wanted ] && [ "$seed" -lt $last_seed ]; do
        # shellcheck disable=SC2086 # The options are several words.
        run "$1" $options --seeds $((seed + 1))..$last_seed && break
        seed=$(sed -n 's/^replay: .*--seeds \([0-9]*\) .*/\1/p' "$out" | head -n 1)
        [ -n "$seed" ] || { tail -n 5 "$out"; echo "$1 BROKEN: the simulator fails, but names no seed"; return 1; }
        how=$(grep -m 1 'bug:' "$out" || sed -n 's/^.*seed [0-9]* .*at [0-9.]* s: //p' "$out" | head -n 1)
        echo "$1 caught by $options --seeds $seed: $how" | cut -c 1-220
        catches=$((catches + 1))
    done
    [ $catches != $catches_wanted ] || return 0
    echo "$1 TOO RARE: $options catches it with $catches of $last_seed seeds. Write a scenario for it."
    return 1
}

replay_without_mutant() {
    run none "$@" || { tail -n 5 "$out"; echo "BROKEN: $* fails without a mutant, too"; return 1; }
}

in_parallel() { xargs -r -L 1 -P "${MUTANT_JOBS:-$(nproc)}" sh "$0" "$1"; }

case ${1:-} in
--catch) catch "$2"; exit ;;
--replay) shift; replay_without_mutant "$@"; exit ;;
esac
if [ $# = 0 ] && [ -n "${SINCE:-}" ]; then
    git -C "$(dirname "$0")" diff "$SINCE" -- mutants >"$out"
    set -- "$(sed -n 's/^+\([a-z0-9_]\{1,\}\) .*/\1/p' "$out")"
    [ -n "$1" ] || { echo "no mutant is new or changed"; exit 0; }
fi
[ $# != 0 ] || set -- "$("$sim" --mutants | cut -f 1 | cat - "$runs" | sed '/^#/d; s/ .*//' | sort -u)"
all=$(echo "$@" | wc -w)
status=0
printf '%s\n' "$@" | in_parallel --catch >"$out" || status=1
cat "$out"
sed -n 's/^[a-z0-9_]* caught by \([^:]*\):.*/\1/p' "$out" | sort -u | in_parallel --replay || status=1
caught=$(awk -v n=$catches_wanted '$2 == "caught" && ++catches[$1] == n' "$out" | wc -l)
echo "$caught of $all mutants caught"
[ $status = 0 ] && [ "$caught" = "$all" ]
