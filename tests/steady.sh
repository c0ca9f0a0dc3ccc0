#!/bin/bash
# make check-steady: runs each new or changed test script ten times beside two busy loops, to find a flaky one before
# it lands. changed-scripts.sh says what counts as changed.
#
#   tests/steady.sh [SCRIPT…]      default: all changes since HEAD forked from SINCE, also uncommitted ones
#
# SINCE defaults to the upstream branch. RUNS sets the number of runs. The log of each failed run stays in the build
# directory, in steady/. A skipped run counts as failed.
set -euo pipefail
export top_srcdir=${top_srcdir:-.} top_builddir=${top_builddir:-.build/dev}
runs=${RUNS:-10}
logs=$top_builddir/steady
here=$(realpath "$(dirname "$0")")

changed_scripts() (
    cd "$top_srcdir"
    base=$(git merge-base HEAD "${SINCE:-@{upstream\}}") || exit
    sh "$here/changed-scripts.sh" "$base" tests/smoke tests/system tests/releases
)

scripts=${*:-$(changed_scripts)}
[ -n "$scripts" ] || { echo "no script is new or changed"; exit 0; }
rm -rf "$logs"
mkdir -p "$logs"

busy=()
trap 'kill "${busy[@]}"' EXIT
trap 'exit 130' INT TERM
for _ in 1 2; do
    sh -c 'while :; do :; done' &
    busy+=($!)
done

status=0
for script in $scripts; do
    passed=0
    for run in $(seq "$runs"); do
        log=$logs/${script//\//-}.$run.log
        if sh "$here/isolate.sh" "$top_srcdir/$script" >"$log" 2>&1 </dev/null; then
            passed=$((passed + 1))
            rm "$log"
        else
            echo "FAIL: see $log"
            status=1
        fi
    done
    echo "$script: $passed of $runs runs passed"
done
exit $status
