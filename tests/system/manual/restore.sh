#!/bin/bash
# The examples of rgkv-restore(7) and rgkv-settings(5), and the single commands of rgkv-backup(7). They use tar, which
# is fast, unless they name restic.
. "${top_srcdir:-.}/tests/lib/backup-lib.sh" || exit 1
limit 300
settings=/etc/default/rgkvfs-backup
new_cluster
rgkvfs volume create db && mkdir /mnt/kv/app || die "no volume"

files=(/mnt/kv/{db/rows,app/config,app/other})
write_all() { echo "$1" | tee "${files[@]}" >/dev/null; }
files_are() { same "$(cat "${files[@]}" | xargs)" "$1"; }
has_rehearsal() { grep -q '^rgkv_backup_rehearsal_timestamp_seconds [1-9]' /mnt/kv/.ctrl/metrics; }

# ---- tar ----

write_all first
must types backup/with-tar
check "a backup is made and rehearsed" types backup/intro
check_same "the archive has the files" "$(tar -xOf /var/backups/kv.tar.gz ./db/rows)" first
check "the cluster has recorded the rehearsal" has_rehearsal
cp /var/backups/{kv,older}.tar.gz
write_all second
must backs_up alpha

write_all live
check "a restore is rehearsed" types restore/rehearsing-restore
check "which changes no file" files_are "live live live"
mv /var/backups/{kv,whole}.tar.gz && head -c -40 /var/backups/whole.tar.gz >/var/backups/kv.tar.gz
check_fails "the rehearsal finds a damaged backup" types restore/rehearsing-restore
mv /var/backups/{whole,kv}.tar.gz

check "a volume is restored" types_line restore/intro "restore db"
check "and nothing else" files_are "second live live"
check "a file is restored" types_line restore/intro app/config
check "and nothing else" files_are "second second live"
check "all files are restored" types_line restore/intro --all
check "from the backup" files_are "second second second"

check "a backup is chosen" types restore/choosing-backup s,BACKUP,/var/backups/older.tar.gz,
check "the list has shown the regular one" printed '/var/backups/kv\.tar\.gz'
check "the volume comes from the chosen one" files_are "first second second"

# ---- settings ----

variable() { rgkvfs backup --run -- printenv "$1"; }
# has_period SECONDS: a backup with the settings tells the cluster this period.
has_period() { backs_up alpha && grep -qx "rgkv_backup_period_seconds $1" /mnt/kv/.ctrl/metrics; }
example settings/intro >>$settings
check "a line asks for a backup every twelve hours" has_period 43200
example settings/files-etcdefault | head -n -1 >>$settings
check "a comment may follow an exported value" has_period 86400
check_same "and a value in quotes" "$(variable RESTIC_PASSWORD)" 'with # and $'
example settings/files-etcdefault >>$settings
check_same "otherwise it is part of a password" "$(variable RESTIC_PASSWORD)" "all of this # is the password"

# ---- restic ----

if has restic "its examples"; then
    write_all third
    sed s/kv.tar.gz/usb.tar.gz/ $settings >/etc/rgkvfs/to-usb-disk
    types backup/with-restic-1 && types backup/with-restic-2 || die "no repository"
    RESTIC_REPOSITORY=/var/backups/restic RESTIC_PASSWORD_FILE=/etc/rgkvfs/restic-password \
        check "two additional copies are made" types backup/additional-copies
    check_same "the first follows its own settings" "$(tar -xOf /var/backups/usb.tar.gz ./db/rows)" third
    write_all live
    check "a file is extracted from the second" types restore/restore-file-directory
    check_same "alone, and into a local directory" "$(cd "$work/var/tmp/restored" && grep -r .)" app/config:third
    check "the cluster's files stay" files_are "live live live"
fi
umount /mnt/kv
done_testing
