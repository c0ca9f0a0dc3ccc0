#!/bin/sh
# Runs one test for `make check`, and ends its log with its duration. tests/summary.sh lists these lines.
#
#   tests/timed.sh COMMAND [ARGUMENT…]
now_ms() { date +%s%3N; }
began=$(date +%T) began_ms=$(now_ms)
"$@"
status=$?
ms=$(($(now_ms) - began_ms))
printf '\nduration: %d.%d s from %s\n' $((ms / 1000)) $((ms % 1000 / 100)) "$began"
exit $status
