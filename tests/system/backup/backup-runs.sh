#!/bin/bash
# `rgkvfs backup` on three mounts: one backup for each period, failures, a frozen machine, and what all machines show.
# With RGKVFS_FULL=1 a backup also outlasts its first lease, and the controller's leader.
# shellcheck disable=SC2016 # the commands of the backups expand their own variables
. "${top_srcdir:-.}/tests/lib/http-lib.sh" || exit 1
. "${top_srcdir:-.}/tests/lib/volume-lib.sh" || exit 1
limit 300
unset TRIGGER_UNIT
rgkvfs=$(realpath "$rgkvfs")
nodes_start 3
for name in a b c; do mount_start $name || exit 1; done
join_all 101 || exit 1
m=$work/a
serves_http 1
mkdir "$m/docs" && echo old >"$m/docs/note"

backup() { "$rgkvfs" backup "$@"; }
record_has() { grep -qE -- "$1" "$m/.ctrl/backup"; }
has_no_snapshot() { same "$(ls "$m/.ctrl/snapshots")" ""; }
state_is() { [[ $("$rgkvfs" check "$m") == "$1"* ]]; }
json() {
    "$rgkvfs" status --json "$work/$1" | python3 -c "import json, sys; print(json.load(sys.stdin)['backup']$2)"
}
backup_alerts() {
    get 1 /metrics | python3 "$top_srcdir/tests/lib/alerts.py" "$top_srcdir/fuse/data/alerts.yml" |
        grep Backup | xargs
}
alerts_are() { [ "$(backup_alerts)" = "$1" ]; }
# holds MOUNT [OPTION…]: starts a backup whose command runs until $work/go exists. Sets $runner and $command.
holds() {
    rm -f "$work/go" "$work/command"
    "$rgkvfs" backup "${@:2}" "$work/$1" -- \
        sh -c 'echo $$ >"$0/command"; until [ -e "$0/go" ]; do sleep 0.1; done
            tail -n 1 .rgkvfs-manifest | grep -q ^end' "$work" 2>"$work/said" &
    runner=$!
    echo $runner >>"$work/pids"
    wait_until 30 test -s "$work/command" || die "the backup does not begin: $(cat "$work/said")"
    command=$(cat "$work/command")
}
ends_with() { wait "$runner"; same $? "$1"; }

check "a cluster without backups is sound" wait_until 30 state_is sound
check_same "and has no record" "$(cat "$m/.ctrl/backup") $(json a '')" "off None"

# ---- refusals ----

check "a plain directory is refused" exits 78 "is not the top of an rgkvfs mount" backup "$work" -- true
mount_start part prefix=docs
check "so is a mount of one directory" exits 78 "shows only one directory" backup "$work/part" -- true
volume_on bravo volume db
check "and that of a volume" exits 78 "shows only one directory" backup "$work/volume" -- true
mount_start reader ctrl=ro
check "a mount with ctrl=ro may not" exits 77 "ctrl=ro" backup "$work/reader" -- true
check "the usage is explained" exits 64 "COMMAND must follow" backup "$m"
check_errno EINVAL "another word switches nothing off" bash -c "echo stop >'$m/.ctrl/backup'"
check "none of that is a run" record_has '^off$'

# ---- failures ----

check "the command's status is passed on" exits 3 "failed with status 3" backup --every 1s "$m" -- sh -c 'exit 3'
check "the failure degrades the cluster" state_is "degraded: the last backup failed on "
check "its snapshot is dropped" has_no_snapshot
check "backups that never succeed raise both alerts" wait_until 30 alerts_are "RgkvfsBackupOverdue RgkvfsBackupFailed"
check "a missing program is a failure" exits 69 "rgkvfs backup: cannot run" backup "$m" -- "$work/missing"
check "so is a dropped snapshot" exits 75 "missing or incomplete" backup "$m" -- sh -c 'rmdir "$PWD"'
check "and the record says so" record_has '^failure .* cause=snapshot$'
holds a
kill -TERM "$runner"
check "SIGTERM ends a backup" ends_with 143
check "and is recorded at once" record_has '^failure .* cause=command exit_status=143$'

# ---- one backup for each period ----

runners=()
for name in a b c; do
    backup --every 366d "$work/$name" -- \
        sh -c 'echo new >"$0/a/docs/note"; cat docs/note >>"$0/copies"' "$work" >/dev/null &
    runners+=($!)
done
for runner in "${runners[@]}"; do check "each of three machines is content" ends_with 0; done
check_same "one has made the backup, of the files as they were" "$(cat "$work/copies")" old
check "a later one is not due" exits 0 "has made the backup of this period" backup --every 366d "$work/c" -- false
check "no snapshot is left" has_no_snapshot
check "the cluster is sound again" wait_until 30 state_is sound
check "the alerts end" wait_until 30 alerts_are ""
check "status has the age" grep -qE '^backup  [0-9]+ s old, made by .*; every 366d$' "$work/b/.ctrl/status"
success_s=$(json a '["success"]["time_s"]')
check_same "all mounts have the same success" "$(json b '["success"]["time_s"]')" "$success_s"
check "and so have the metrics" grep -qx "rgkv_backup_success_timestamp_seconds $success_s" <(get 1 /metrics)

holds c
check "a mount is upgraded during its backup" exits 0 "" "$rgkvfs" upgrade "$work/c"
touch "$work/go"
check "which succeeds, with its manifest" ends_with 0

# ---- a machine stops in the middle ----

holds b
check "a second backup is refused" exits 75 "a backup is running on" backup "$m" -- true
check "a timer's is not due" exits 0 "a backup is running on" backup --every 366d "$m" -- false
frozen=$(mount_pid b)
kill -STOP "$frozen"
check "the cluster ends the run of a frozen mount" wait_until 90 record_has '^failure .* cause=silent$'
check "after its command was ended" process_gone "$command"
check "and drops its snapshot" has_no_snapshot
check "another machine makes the backup" backup --every 366d "$work/c" -- test -e docs/note
kill -CONT "$frozen"
check "the first one fails" ends_with 75
check_fails "and changes the record no more" record_has '^failure'

if [ -n "${RGKVFS_FULL:-}" ]; then
    holds b
    leader=$(leader_of ctl)
    node_kill "$leader"
    check "a backup goes on without the leader, and beyond a lease" \
        wait_until 120 grep -qE '^backup .*running on .* for ([4-9].|1..) s$' "$m/.ctrl/status"
    touch "$work/go"
    check "and succeeds" ends_with 0
    node_again "$leader"
fi

# ---- overdue, and off ----

check "a run shortens the period" exits 0 "" backup --every 1s "$m" -- true
check "without a next one the backup is overdue" wait_until 30 state_is "degraded: the last good backup is "
check "which raises its alert" wait_until 30 alerts_are RgkvfsBackupOverdue
holds c
echo off >"$m/.ctrl/backup"
check "off ends a running backup" ends_with 75
check "which says why" grep -q "the cluster has ended this run" "$work/said"
check "and leaves no snapshot" has_no_snapshot
check "the cluster asks for backups no more" wait_until 30 state_is sound
check "nor do the alerts" wait_until 30 alerts_are ""
done_testing
