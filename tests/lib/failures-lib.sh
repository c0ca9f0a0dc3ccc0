# The record of a test's failures. It is a file, so that a failure counts wherever it happens: in a pipeline, a
# subshell, a command substitution or a background job. lib.sh and machines-lib.sh include this. Bash.
#
#     failures_begin "$work"                    # before the first check
#     nothing_failed || status=1                # in the EXIT trap

failures_file=

failures_begin() { failures_file=$(realpath "$1")/.failures && : >"$failures_file"; }

# failure_record LINE: prints the line and records it. If the append fails, as on a full disk, the file is deleted.
# nothing_failed treats a missing file as a failure.
failure_record() {
    [ -z "$failures_file" ] || echo "${1//$'\n'/ }" >>"$failures_file" || /bin/rm -f "$failures_file"
    echo "$1"
}

# fail TEXT: the test goes on, and will fail. die TEXT: also ends the shell or subshell.
fail() { failure_record "FAIL: $*"; }
die() { failure_record "FATAL: $*"; exit 1; }

# Bash calls this for a name without a slash that is no command, also where the script ignores or negates the status.
command_not_found_handle() {
    fail "${BASH_SOURCE[1]:-$0}:${BASH_LINENO[0]}: $1: command not found" >&2
    return 127
}

nothing_failed() { [ -w "$failures_file" ] && [ ! -s "$failures_file" ]; }
count_failures() { wc -l <"$failures_file"; }

# Prints the failures again, because the script may have captured or discarded their output.
failures_print() {
    ! nothing_failed || return 0
    echo "The failures of this test:"
    [ -w "$failures_file" ] || echo "FAIL: $failures_file is gone or read-only, so a failure may be missing"
    cut -c -1000 "$failures_file" 2>/dev/null || true
}
