#!/bin/sh
# tests/sanitizers/run.sh fails for each kind of bug in a process whose output and exit status nobody sees.
set -eu
unset ASAN_OPTIONS UBSAN_OPTIONS # Those of the run.sh around this script would take the reports.

# expect BUG STATUS TEXT
expect() {
    status=0
    output=$("${top_srcdir:-.}/tests/sanitizers/run.sh" "${top_builddir:-.}/tests/sanitizers/planted-bug" "$1") ||
        status=$?
    [ $status = "$2" ] && echo "$output" | grep -qE "$3" && return
    echo "FAIL: $1: expected status $2 and \"$3\", got status $status after: $output"
    exit 1
}

expect none 0 '^$'
expect use-after-free 1 heap-use-after-free
expect overflow 1 'add_overflow|signed integer overflow'
expect abort 1 ABRT
expect leak 1 'detected memory leaks'
