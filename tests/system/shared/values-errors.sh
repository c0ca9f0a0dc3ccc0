#!/bin/bash
# Success from write(2) is a promise, also for a new value: a limit or another mount's volume fails the write or the
# open, and accepted data outlasts an outage and a lack of space (values_errors.py).
. "${top_srcdir:-.}/tests/lib/cases-lib.sh" || exit 1
. "$top_srcdir/tests/lib/volume-lib.sh" || exit 1
limit 400
cluster_start 1
mount_start a hard && join_all 101 && mount_start b hard && mount_start impatient timeout=2 || exit 1
mount_start cached hard,cache=60 || exit 1
volume_on alpha volume app
hold_timers
mount_start untimed hard || exit 1

# The node belongs to this shell, so a case that has killed it asks for the restart.
publish_node() { echo "${node_pid[1]}" >"$work/node.new" && mv "$work/node.new" "$work/node.pid"; }
error_cases() {
    local pid
    cases "$work/a" "$work/b" "$work" <"$top_srcdir/tests/system/shared/values_errors.py" 3>"$work/requests" &
    pid=$!
    while read -r -u 3; do
        must wait_until 20 node_gone 1 && node_start 1 3<&- && publish_node
    done 3<"$work/requests"
    wait "$pid"
}

must mkfifo "$work/requests"
must publish_node
check "errors" error_cases
done_testing
