#!/bin/bash
# The recipes of rgkv-backup(7) neither delete nor restore the backups that others have in the same repository.
. "${top_srcdir:-.}/tests/lib/backup-lib.sh" || exit 1
limit 300
has restic "its backups" && has borg "its backups" || exit 77

tool() { rgkvfs backup --run -- "$@"; }
snapshots_of() { tool restic snapshots --host "$1" --json | grep -o '"short_id"' | wc -l; }
# takes_own_backup TOOL: a newer backup of another name, with a manifest of its own, is not chosen.
takes_own_backup() {
    echo theirs >/mnt/kv/docs/note
    check "$1: a backup with another name is made" logged env RGKVFS_BACKUP_NAME=rgkvfs-2 rgkvfs backup
    check "$1: a restore succeeds" logged rgkvfs restore docs
    check_same "$1: from the cluster's own backup" "$(cat /mnt/kv/docs/note)" ours
}

new_cluster
mkdir /mnt/kv/docs "$work/laptop" && echo ours >/mnt/kv/docs/note && echo photo >"$work/laptop/file"

types backup/with-restic-1 && types backup/with-restic-2 && types backup/with-restic-3 || die "no repository"
# The policy keeps one snapshot for each day.
for hour in 10 11; do must tool restic -q backup --host laptop --time "2020-01-01 $hour:00:00" "$work/laptop"; done
check "restic backs up, and forgets" backs_up alpha
check "by the recipe's policy" printed "keep 30 daily"
check_same "but not the snapshots of another host" "$(snapshots_of laptop)" 2
types backup/with-restic-1
takes_own_backup restic

types backup/with-borg-1
must tool borg init --encryption none
check "borg backs up" backs_up alpha
takes_own_backup borg
umount /mnt/kv
done_testing
