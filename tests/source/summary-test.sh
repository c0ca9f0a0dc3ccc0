#!/bin/sh
# tests/summary.sh decides whether CI passes, so it is tested on results that are made up.
set -eu
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

result() {
    echo ":global-test-result: $2" >"$work/$1.trs"
    echo "the log of $1" >"$work/$1.log"
}
# expect CI MAKE_STATUS LAST_LINE EXIT_STATUS
expect() {
    status=0
    CI=$1 sh "${top_srcdir:-.}/tests/summary.sh" "$work" "$2" >"$work/out" || status=$?
    [ "$(tail -n 1 "$work/out") $status" = "$3 $4" ] && return
    echo "FAIL: expected \"$3\" and status $4, got status $status after:"
    cat "$work/out"
    exit 1
}

expect true 0 "0 passed, 0 failed, 0 skipped" 1
mkdir "$work/below"
result first PASS
result below/second PASS
expect true 0 "2 passed, 0 failed, 0 skipped" 0
expect true 2 "2 passed, 1 failed, 0 skipped" 1
result third SKIP
expect false 0 "2 passed, 0 failed, 1 skipped" 0
expect true 0 "2 passed, 1 failed, 0 skipped" 1
result below/fourth FAIL
expect false 2 "2 passed, 1 failed, 1 skipped" 1
grep -q "the log of below/fourth" "$work/out"
printf 'the cause\nFAIL: a check\n' >>"$work/below/fourth.log"
expect false 2 "2 passed, 1 failed, 1 skipped" 1
grep -qx "./below/fourth: the cause" "$work/out"

status=0
"${top_srcdir:-.}/tests/timed.sh" sh -c 'printf unfinished; exit 77' >"$work/third.log" || status=$?
[ $status = 77 ]
echo "duration: 1000.0 s, processor 1.0 s, from 12:00:00" >>"$work/below/second.log"
expect false 2 "2 passed, 1 failed, 1 skipped" 1
[ "$(head -n 2 "$work/out" | sed 's/^[0-9.]* s, processor [0-9.]* s, from [0-9:]* //' | xargs)" = "below/second third" ]
