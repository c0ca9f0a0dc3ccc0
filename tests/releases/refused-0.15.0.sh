#!/bin/bash
# A mount of release 0.15.0 acknowledges writes in place that a size limit then refuses. Its upgrade in place must store
# those writes or report their loss, before and after the switch to the new format. Each case of refused_writes.py gets
# an old mount of its own.
#
# `make check-upgrades` builds the old release and runs this. RGKVFS_OLD names another directory with that build.
. "${top_srcdir:-.}/tests/lib/cases-lib.sh" || exit 1
old=$(realpath -m "${RGKVFS_OLD:-$builddir/releases/0.15.0}")
[ -x "$old/rgkvd" ] || skip "release 0.15.0 is not built in $old"
limit 300
old_format=35
. "$top_srcdir/tests/lib/upgrade-nodes-lib.sh" || exit 1
refused_py=$top_srcdir/tests/releases/refused_writes.py

upgrade_mount() {
    check "the mount is upgraded in place" "$rgkvfs" upgrade "$work/old"
    check "it runs the new release" cmp "$work"/{old,a}/.ctrl/version
}

upgrade_node() {
    node_kill 1 TERM
    node_start 1
    check "the node gets the new format" wait_until 20 has_new_format 1
}

# run_case NAME: runs the case, and the upgrades that it requests. A child of the case would flush its open files.
run_case() {
    local pid part
    rgkvfs=${mount_program[old]} mount_start old timeout=60 || exit 1
    CASES=$1 cases "$work/old" "$work/a" <"$refused_py" 3>"$work/requests" 4<"$work/replies" &
    pid=$!
    while read -r part <&3; do
        "upgrade_$part" 3<&- 4>&-
        echo >&4
    done 3<"$work/requests" 4>"$work/replies"
    check "$1, with format $(format_of 1)" wait $pid
    umount -l "$work/old" && unset 'mounted[old]'
    check "$1: the mount ends" wait_until 20 process_gone "${mount_pids[-1]}"
}

# run_cases PREFIX
run_cases() {
    local name names
    names=$(grep -oP "^def \K$1\w+" "$refused_py") || fail "no case begins with $1"
    for name in $names; do run_case "$name"; done
}

mkfifo "$work"/{requests,replies}
hold_timers
rgkvd=${node_program[old]} one_group
for prefix in on_old_nodes on_any_nodes the_switch; do run_cases $prefix; done
has_new_format 1 || upgrade_node # The last case has failed early, or ONLY has skipped it.
for prefix in on_new_nodes on_any_nodes; do run_cases $prefix; done
done_testing
