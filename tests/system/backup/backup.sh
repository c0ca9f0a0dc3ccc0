#!/bin/bash
# Runs the examples of rgkv-snapshots(7) and rgkv-backup(7): snapshots, a schedule, undoing rm -r, and backups that are
# restored into new clusters.
. "${top_srcdir:-.}/tests/lib/backup-lib.sh" || exit 1
limit 180

# describe DIRECTORY: all that a restore must bring back.
describe() {
    (cd "$1" && find . -mindepth 1 ! -name .volumes -printf '%p %y %m %U:%G %Ts %l\n' | sort &&
        find . -type f | sort | xargs sha256sum && getfacl -n docs docs/* && getcap app/data &&
        python3 -c 'import os; print(os.getxattr("app/conf/settings", "user.note"))')
}
is_restored() { describe /mnt/kv | diff "$work/original" -; }
with_settings() { rgkvfs backup --run -- "$@"; }
has_scheduled() { ls -d /mnt/kv/.snapshots/@GMT-*; }
# name_ids OWNER READER: gives two names these numbers, as users and as groups. They differ between machines.
name_ids() {
    sed -i '/^backup-/d' /etc/passwd /etc/group
    printf 'backup-%s:x:%s:0::/:\n' owner "$1" reader "$2" >>/etc/passwd
    printf 'backup-%s:x:%s:\n' owner "$1" reader "$2" >>/etc/group
}
# restores TOOL SETTINGS_EXAMPLE: into a new cluster, on another machine.
restores() {
    new_cluster
    name_ids 4403 4404
    check "$1 gets its settings again" types "$2"
    check "$1 restores into a new cluster" types restore/restore-into-new-2
    check "all that was there" is_restored
}

name_ids 4401 4402
new_cluster
mkdir -p /mnt/kv/app/conf /mnt/kv/docs
echo old >/mnt/kv/app/conf/settings
python3 -c 'import os; os.setxattr("/mnt/kv/app/conf/settings", "user.note", b"kept")'
head -c 3M /dev/urandom >/mnt/kv/app/data
setcap cap_net_raw+p /mnt/kv/app/data
ln /mnt/kv/app/data /mnt/kv/app/link
ln -s conf/settings /mnt/kv/app/symlink
echo text >/mnt/kv/docs/note && chown 4401:4402 /mnt/kv/docs/note && chmod 640 /mnt/kv/docs/note
echo text >/mnt/kv/docs/plain
setfacl -m u:4402:rw /mnt/kv/docs/note && setfacl -m g:4401:rx,d:u:4402:r /mnt/kv/docs || die "no lists"

check "a snapshot is taken and dropped" types snapshots/snapshots-cluster
check "it was listed" printed '^before-upgrade +20[0-9-]+ [0-9:]+ +0 B$'
check "a schedule is set" types snapshots/snapshots-schedule
check "and read" printed '^every 1h keep 24, every 1d keep 30$'
check "its first snapshot comes at once" wait_until 20 has_scheduled
echo off >/mnt/kv/.ctrl/schedule

echo new >/mnt/kv/app/conf/settings
describe /mnt/kv >"$work/original"
mkdir /mnt/kv/.snapshots/before-upgrade
rm -r /mnt/kv/app
check "a deleted directory is copied back" types snapshots/getting-deleted-file-1
check "as it was last" is_restored
check "its snapshot was listed" printed ' /mnt/kv/.snapshots/before-upgrade/app$'

install -m 644 /dev/null /var/backups/kv.tar.gz
check "tar gets its settings" types backup/with-tar
check "and makes a backup" backs_up alpha
check_errno EACCES "which no other user reads" setpriv --reuid 7 head -c 0 /var/backups/kv.tar.gz
if has borg "the recipe for borg"; then
    check "borg gets its settings" types backup/with-borg-1
    check "and makes a repository" types backup/with-borg-2
    check "and a backup" backs_up alpha
    check_same "which has the files" "$(with_settings borg extract --stdout \
        "::$(with_settings borg list --short)" app/conf/settings)" new
fi
if has restic "the recipe for restic"; then
    check "restic gets its settings" types backup/with-restic-1
    check "and makes a repository" types backup/with-restic-2
    check "and a backup" backs_up alpha
    mkdir /mnt/kv/.snapshots/rgkvfs-backup
    mount_start b allow_other,noacl && mount --bind "$work/b" /mnt/kv
    check "and another one on another machine, although a snapshot has the name" backs_up bravo
    check_same "a mount with -o noacl gives the backup all lists" \
        "$("$rgkvfs" backup /mnt/kv -- getfacl -n docs docs/note)" "$(cd "$work/a" && getfacl -n docs docs/note)"
    check_errno EACCES "and lets no other user in" "$rgkvfs" backup /mnt/kv -- \
        setpriv --reuid 7 ls /mnt/kv/.snapshots/rgkvfs-backup
    umount /mnt/kv && mount_stop b
    check "in which only the manifest has changed" printed '^Files: +0 new, +1 changed, +[1-9][0-9]* unmodified'
    restores restic backup/with-restic-1
fi
restores tar backup/with-tar
! command -v borg >/dev/null || restores borg backup/with-borg-1
umount /mnt/kv # A mount that ends under a bind leaves a string of libfuse to its exit, which counts as a leak.
done_testing
