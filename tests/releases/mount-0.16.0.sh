#!/bin/bash
# What programs hold on a mount of release 0.16.0 survives its upgrade in place: held and awaited locks, watches, unsent
# writes, and the rest of tests/lib/upgrade.py. Each case gets an old mount of its own.
#
# `make check-upgrades` builds the old release and runs this. RGKVFS_OLD names another directory with that build.
. "${top_srcdir:-.}/tests/lib/cases-lib.sh" || exit 1
old=$(realpath -m "${RGKVFS_OLD:-$builddir/releases/0.16.0}")
[ -x "$old/rgkvd" ] || skip "release 0.16.0 is not built in $old"
limit 400
. "$top_srcdir/tests/lib/upgrade-nodes-lib.sh" || exit 1
upgrade_py=$top_srcdir/tests/lib/upgrade.py

# run_case OPTIONS NAME
run_case() {
    rgkvfs=$old/rgkvfs mount_start old "$1" || exit 1
    local pid=${mount_pids[-1]}
    check "the mount is of the old release" grep -qF 0.16.0 "$work/old/.ctrl/version"
    CASES=$2 OPTIONS=$1 RGKVFS=$rgkvfs MOUNT_PID=$pid \
        check "$2, with $1, on $nodes nodes" cases "$work/old" "$work/a" <"$upgrade_py"
    umount -l "$work/old" && unset 'mounted[old]'
    check "the upgraded mount ends" wait_until 20 process_gone "$pid"
}

# run_cases OPTIONS REGEX
run_cases() {
    local name names
    names=$(sed -n '/^@case/{n; s/^def \(.*\)(.*/\1/p}' "$upgrade_py" | grep -E "$2") || fail "no case matches $2"
    for name in $names; do run_case "$1" "$name"; done
}

nodes=old
rgkvd=$old/rgkvd one_group
run_cases commit=auto 'unsent_|_locks_|a_watch_'

nodes=new
node_kill 1 TERM
node_start 1
check "the node gets the new format" wait_until 20 has_new_format 1
run_cases commit=auto .
run_cases commit=close 'unsent_|an_idle_'
run_cases cache=kernel 'no_read_|working_'
run_cases cache=1 a_shared_mapping
done_testing
