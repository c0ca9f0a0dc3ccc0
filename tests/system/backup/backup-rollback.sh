#!/bin/bash
# A backup never saves a volume that is half rolled back. It waits for a running rollback. After an interrupted rollback
# it saves all other files, and fails.
. "${top_srcdir:-.}/tests/lib/rollback-lib.sh" || exit 1
has rsync "a backup" || exit 77
limit 240
cluster_start 1
mount_start a acl && join_all 101 || exit 1
far=$work/far

copies() { "$rgkvfs" backup "$m" -- rsync -aAXHS --modify-window=-1 --delete ./ "$far/"; }
fill() { for i in {1..40}; do echo "$1" >"$v/$i" || return 1; done; }
states_in() { cat "$1"/* | sort -u | xargs; }

volume create db && mkdir "$m/docs" && owning db fill old && volume snapshot db@old && owning db fill new ||
    die "no volume"
check "a backup is made" copies

# ---- an interrupted rollback ----

interrupt db@old
evict db
echo text >"$m/docs/note"
check "an interrupted rollback fails the backup" exits 23 "the backup lacks db" copies
check_same "which has the other files" "$(cat "$far/docs/note")" text
check_same "and keeps its whole copy of the volume" "$(states_in "$far/db") $(find "$far/db" -type f | wc -l)" "new 40"
check "a command that notices nothing fails, too" exits 65 "the backup lacks db" "$rgkvfs" backup "$m" -- true
check "the cluster has recorded the failure" grep -q "status 65" "$m/.ctrl/status"

# ---- a running rollback ----

stop_midway db@old
copies >"$work/backup.log" 2>&1 &
backup=$!
echo $backup >>"$work/pids"
check "a backup waits for a running rollback" wait_until 60 grep -q "waiting for the rollback of db" "$work/backup.log"
signal_rollback CONT
check "which ends" wait $tracer
check "the backup then succeeds" wait $backup
check_same "with the whole volume" "$(states_in "$far/db")" old

# ---- a volume that is removed while its rollback is unfinished ----

owning db fill newer
interrupt db@old
evict db
volume remove db || die "no removal"
check "a removed half fails no backup" copies
check_same "and is empty there" "$(cd "$far" && find .removed-db-* | wc -l)" 1
done_testing
