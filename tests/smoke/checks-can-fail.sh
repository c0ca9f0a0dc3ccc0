#!/bin/bash
# The checks of tests/lib/lib.sh can fail. Each case is a tiny test, which must end with the expected status and output.
# This script does not use the checks that it tests. It starts no daemon.
# shellcheck disable=SC2016 # The tiny tests expand their variables.
bad=0

# ends STATUS TEXT BODY
ends() {
    local output status
    output=$(bash -c '. "${top_srcdir:-.}/tests/lib/lib.sh" || exit 1; '"$3"$'\ndone_testing' "$0" 2>&1)
    status=$?
    [[ $status != 77 || $1 == 1 ]] || { echo "$output" && exit 77; }
    [[ $status != "$1" || $output != *"$2"* ]] || return 0
    printf 'FAIL: %s\n  wanted: status %s and "%s"\n  is:     status %s and "%s"\n' "$3" "$1" "$2" "$status" "$output"
    bad=1
}

ends 0 "4 checks hold" 'check a true; check_fails b false; check_fails c sh -c "exit 32"; check_status 1,2 d ls /none'

# A failure counts, and is printed, wherever it happens.
ends 1 "FAIL: piped" 'echo | check piped false'
ends 1 "FAIL: captured" 'text=$(fail captured)'
ends 1 "FAIL: behind" 'fail behind >/dev/null & wait $!'
ends 1 "FATAL: inside" '(die inside) >/dev/null'
ends 1 "FAIL: early" 'fail early; exit 0'
ends 1 "FAIL: early" 'fail early; skip late'
ends 1 "may be missing" 'rm "$failures_file"'
ends 1 "may be missing" 'ln -sf /dev/full "$failures_file"; fail "on a full disk"'
ends 3 "undone" 'before_cleanup() { echo undone; }; exit 3'

# So does a misspelt command.
ends 1 "no_such: command not found" '! no_such'
ends 1 "no_such: command not found" 'is_gone() { ! no_such; }; wait_until 1 is_gone'
ends 1 "no_such: command not found" 'check_same empty "$(no_such 2>/dev/null)" ""'

# A command that cannot answer has not said no.
ends 1 "succeeded" 'check_fails a true'
ends 1 "status 127" 'check_fails a "$work/none"'
ends 1 "status 126" 'check_fails a "$work"'
ends 1 "status 2" 'check_fails a grep text "$work/none"'
ends 1 "status 2" 'check_fails a wait_until 0 grep text "$work/none"'
ends 1 "status 2" 'check_fails a test "" -gt 1'
ends 1 "status 124" 'check_fails a timeout 0.01 sleep 100'
ends 1 "status 137" 'check_fails a sh -c "kill -KILL \$\$"'
ends 1 "status 1, wanted 12,21" 'check_status 12,21 a false'

# What cannot be read is not absent.
ends 0 "3 checks hold" 'check a no_match x /dev/null; check b prints_no x echo y; check c prints_nothing :'
ends 1 "FAIL: a" 'check a no_match text "$work/none"'
ends 1 "FAIL: a" 'check a prints_no x echo x'
ends 1 "FAIL: a" 'check a prints_nothing cat "$work/none"'
ends 1 "wait_until 0 false" 'must wait_until 0 false'

# A failed case in Python counts, too. `one_case STATEMENT` runs a case that is written as a module.
one_case='one_case() {
    printf "import threading\nfrom cases import case\n@case\ndef one(a, b): %s\n" "$1" |
        python3 -B "$top_srcdir/tests/lib/cases.py" "$work" "$work"
};'
ends 0 "1 checks hold" "$one_case CASES='o*' check a one_case pass"
ends 1 "FAIL: a" "$one_case check a one_case 'assert False'"
ends 1 "ZeroDivision" "$one_case check a one_case '(t := threading.Thread(target=lambda: 1 / 0)).start(); t.join()'"
ends 1 "no case matches" "$one_case CASES=other check a one_case pass"
exit $bad
