#!/bin/bash
# A new cluster that gets the settings of a lost one does not replace its backup, and an additional copy does not take
# the timer's turn. It runs with rsync, which keeps only one backup.
. "${top_srcdir:-.}/tests/lib/backup-lib.sh" || exit 1
limit 240
has rsync "its backups" || exit 77
settings=/etc/default/rgkvfs-backup copy=/var/backups/kv

service() { rgkvfs backup --config $settings; }
timer() { TRIGGER_UNIT=rgkvfs-backup.timer service; }
copy_has() { same "$(cd $copy && echo *)" "$1"; }
is_held_back() {
    check_status 79 "$1" "${@:2}"
    check "and the backup stays" copy_has "db docs"
}
save_copy() { cp -a $copy "$work/saved"; }
reset_copy() { rm -r $copy && cp -a "$work/saved" $copy; }

new_cluster
rgkvfs volume create db /mnt/kv && mkdir /mnt/kv/docs && echo text | tee /mnt/kv/{db,docs}/file >/dev/null || exit 1
types backup/with-rsync
mkdir -m 755 $copy
check "an additional copy is made" logged rgkvfs backup /mnt/kv -- true
sed "s|$copy|/var/backups/usb|" $settings >"$work/usb"
check "and one with other settings" logged rgkvfs backup --now --config "$work/usb"
check "the timer makes the first backup nevertheless" logged timer
check "which has the files" copy_has "db docs"
check "it makes no second one" logged timer
check "and says so" printed "no backup is due"
check_errno EACCES "no other user reads a private volume on the target" setpriv --reuid 7 cat $copy/db/file
save_copy

# ---- the settings name the tool ----

new_cluster
is_held_back "the timer of an empty cluster writes nothing" timer
check "status says why" grep -q "might replace that of another cluster" /mnt/kv/.ctrl/status
echo text >/mnt/kv/early
check "an additional copy is still possible" logged rgkvfs backup /mnt/kv -- true
is_held_back "a few files change nothing" timer
is_held_back "nor does a run by hand" rgkvfs backup
check "one directory is restored" logged rgkvfs restore docs
is_held_back "nor does half a restore" timer
check "all files are restored" logged rgkvfs restore --all
mkdir /mnt/kv/.staging-0000000000000000-restore
check_status 75 "no backup begins during a restore" timer
check_fails "and the cluster counts as degraded" rgkvfs check /mnt/kv
rmdir /mnt/kv/.staging-0000000000000000-restore
echo text >/mnt/kv/late
check "after it, the timer makes backups" logged timer
check "of the new cluster" copy_has "db docs late"

new_cluster
reset_copy
rm $copy/.rgkvfs-manifest
echo text >/mnt/kv/early
is_held_back "a backup without a manifest is protected, too" timer
check "an additional copy is replaced" logged rgkvfs backup --replace --config "$work/usb"
is_held_back "that does not concern the timer's destination" rgkvfs backup
check "a person can replace it" types backup/new-cluster
check "which happens" copy_has early
rm $copy/.rgkvfs-manifest
check "a cluster replaces its own backup of an older release" logged rgkvfs backup

# ---- only a free command, as in the recipe of release 0.16.0 ----

new_cluster
reset_copy
echo "RGKVFS_BACKUP_COMMAND='rsync -aAXHS --numeric-ids --modify-window=-1 --delete ./ $copy/'" >$settings
rgkvfs volume create unused /mnt/kv
is_held_back "the service makes no first backup of an empty cluster" service
is_held_back "nor does cron" rgkvfs backup --every 1d /mnt/kv -- rsync -a --delete ./ $copy/
echo text >/mnt/kv/early
is_held_back "the refusal lasts when files arrive" service
echo off >/mnt/kv/.ctrl/backup
is_held_back "the timer makes no first backup even of files" timer
echo off >/mnt/kv/.ctrl/backup
check "a person makes the first backup" logged service
echo text >/mnt/kv/later
check_fails "a failure makes the next one due" rgkvfs backup /mnt/kv -- false
check "the timer makes it" logged timer
check "with all files" copy_has "early later unused"
umount /mnt/kv
done_testing
