#!/bin/sh
# Runs one script of a build with sanitizers. A report of any of its processes fails it, whatever the script checks.
# The reports go to files, because daemons and helper processes have no standard error, and nobody sees their status.
#
#   tests/sanitizers/run.sh COMMAND [ARGUMENT…]
reports=$(mktemp -d) || exit 1
trap 'rm -rf "$reports"' EXIT
trap 'exit 130' INT TERM
chmod 1777 "$reports" # Some nodes and mounts run as other users.

# With gcc, UBSan ignores log_path. So it aborts, and AddressSanitizer reports that, as it does for a failed ASSERT.
export ASAN_OPTIONS="log_path=$reports/report:log_exe_name=1:handle_abort=1${ASAN_OPTIONS:+:$ASAN_OPTIONS}"
export UBSAN_OPTIONS="log_path=$reports/report:log_exe_name=1:abort_on_error=1${UBSAN_OPTIONS:+:$UBSAN_OPTIONS}"
export RGKVFS_CHECK_LEAKS=1 RGKVFS_TIME_FACTOR="${RGKVFS_TIME_FACTOR:-3}" # See tests/lib/lib.sh.
"$@"
status=$?

for report in "$reports"/*; do
    # A process that is killed during its leak check leaves a file with mere warnings.
    # So may one that ignores SIGCHLD, because LeakSanitizer then cannot wait for the child with which it tests ptrace.
    grep -sv 'WARNING: ptrace appears to be blocked' "$report" | grep -qE 'Sanitizer|runtime error' || continue
    cat "$report"
    echo "FAIL: ${report##*/}: $(grep -m 1 -E 'SUMMARY|runtime error' "$report")"
    status=1
done
exit $status
