#!/bin/sh
# Prints the durations of the tests below a build directory, the longest first, the logs of those that failed, and then
# "N passed, N failed, N skipped".
# The exit status is 0 if tests ran and none failed. With CI=true a skipped test counts as failed.
#
#   tests/summary.sh BUILD_DIRECTORY STATUS      STATUS is that of make: a failure outside any test counts as one
set -eu
cd "$1"
status=$2
strict=${CI:-false}
results() { grep -lrsE "^:global-test-result: ($1)\$" --include='*.trs' . || true; }

bad='FAIL|XPASS|ERROR'
skipped=0
if [ "$strict" = true ]; then bad="$bad|SKIP"; else skipped=$(results SKIP | wc -l); fi
passed=$(results 'PASS|XFAIL' | wc -l)
failed=$(results "$bad" | wc -l)
[ "$status" = 0 ] || [ "$failed" != 0 ] || failed=1

results '.*' | sed 's/trs$/log/' | xargs -r grep -aH '^duration: ' | # from tests/timed.sh
    sed 's|^\./\(.*\)\.log:duration: \(.*\)|\2 \1|' | LC_ALL=C sort -rn
for result in $(results "$bad"); do
    log=${result%.trs}.log
    echo "==== ${result%.trs}"
    grep -aE -B 2 '^FAIL|FAILED|ERROR' "$log" | head -n 40 # The cause may be far from the end.
    echo "----"
    tail -n 60 "$log"
done
# A reader of only the end still sees which checks failed, with their values and the preceding line.
[ -z "$(results "$bad")" ] || echo "The failed checks:"
for result in $(results "$bad"); do
    grep -aE -m 8 -B 1 --no-group-separator '^(FAIL|FATAL|  is: |  wanted: )|FAILED|Error|, line [0-9]' \
        "${result%.trs}.log" | cut -c -300 | sed "s|^|${result%.trs}: |"
done
echo "$passed passed, $failed failed, $skipped skipped"
[ "$failed" = 0 ] && [ "$passed" != 0 ]
