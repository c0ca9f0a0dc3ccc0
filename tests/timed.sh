#!/bin/sh
# Runs one test for `make check`, or one stage of CI, and then prints its wall time and its processor time.
# tests/summary.sh lists these lines. The processor time counts only descendants that were reaped.
#
#   tests/timed.sh COMMAND [ARGUMENT…]
now_ms() { date +%s%3N; }
began=$(date +%T) began_ms=$(now_ms)
"$@"
status=$?
ms=$(($(now_ms) - began_ms))
read -r _ _ _ _ _ _ _ _ _ _ _ _ _ _ _ user system _ </proc/$$/stat # of the children, in hundredths of a second
ticks=$((user + system))
printf '\nduration: %d.%d s, processor %d.%d s, from %s\n' $((ms / 1000)) $((ms % 1000 / 100)) \
    $((ticks / 100)) $((ticks % 100 / 10)) "$began"
exit $status
