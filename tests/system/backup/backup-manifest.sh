#!/bin/bash
# The manifest tells a complete backup from a mixed or damaged one, whatever the names are, and tar's archive is
# replaced only by a complete one. RGKVFS_FULL=1 adds restic, whose keys take seconds.
. "${top_srcdir:-.}/tests/lib/backup-lib.sh" || exit 1
limit 300
has rsync "its backups" && has borg "its backups" || exit 77
kv=/mnt/kv odd=$'-o[d]d* \\n\\#012\n\xffü' archive=/var/backups/kv.tar.gz

checks_out() { logged rgkvfs restore --check "$@"; }
is_refused() { ! rgkvfs restore --check "${@:2}" >"$work/typed" 2>&1 && printed "$1" || { cat "$work/typed"; false; }; }
# rehearses TOOL
rehearses() {
    check "$1 makes a backup" backs_up alpha
    check "$1: it is complete" checks_out
    check "$1: also for a deeper path with an odd name" checks_out "$kv/$odd/$odd"
    check "$1: and for one whose file has another name elsewhere" checks_out app/one
    check "$1: and for the other name" checks_out app/two
}

new_cluster
mkdir -p $kv/app/{one,two} $kv/db "$kv/$odd/$odd"
echo text | tee $kv/app/one/file $kv/db/{1,2} "$kv/$odd/$odd/$odd" >/dev/null
ln $kv/app/one/file $kv/app/two/file && ln -s one $kv/app/link && mkfifo $kv/app/fifo || die "no special files"
python3 -c 'import socket; socket.socket(socket.AF_UNIX).bind("/mnt/kv/app/socket")'
touch -d 1960-01-01 $kv/app/old && touch -d 2200-01-01 $kv/app/future && touch -d 2020-01-01 $kv/db/1

# ---- rsync ----

# The host `far` is a shell on this machine, which reads its command as ssh's would.
printf '#!/bin/sh\nshift\nexec sh -c "$*"\n' >"$work/far" && chmod +x "$work/far"
printf '%s\n' RGKVFS_BACKUP_TOOL=rsync RGKVFS_BACKUP_REPOSITORY=far:/var/backups/kv "RSYNC_RSH=$work/far" \
    >/etc/default/rgkvfs-backup
rehearses rsync
check "status shows the rehearsal" grep -q '^backup .*; restore checked .* ago$' $kv/.ctrl/status
cp -a /var/backups/kv/db/1 "$work/older"
echo news >$kv/db/1
check "a file changes, but keeps its size" backs_up alpha
cp -a "$work/older" /var/backups/kv/db/1 # As if that run had failed before this file.
check "the mixture is no complete backup" is_refused "db mixes files from different backup runs"
check "but its other directories are complete" checks_out app
rm /var/backups/kv/app/old
check "a missing file is noticed, too" is_refused "it has 8 names instead of 9 in app" app/one

# ---- tar ----

types backup/with-tar
rehearses tar
cp $archive "$work/good"
mkdir "$work/bin"
printf '#!/bin/sh\n%s "$@" || exit\ncase "$*" in *--create*) exit 2 ;; esac\n' "$(command -v tar)" >"$work/bin/tar"
chmod +x "$work/bin/tar"
check_status 2 "a run of tar fails" env "PATH=$work/bin:$PATH" rgkvfs backup
check "the archive stays" cmp $archive "$work/good"
check_same "and no other is left" "$(ls -A /var/backups)" $'kv\nkv.tar.gz'
truncate -s -100 $archive
check "an archive that is cut short is refused" is_refused "tar has failed"
cp "$work/good" $archive

# ---- borg and restic ----

types backup/with-borg-1
rgkvfs backup --run -- borg init --encryption none || die "no repository"
rehearses borg
if [ -n "${RGKVFS_FULL:-}" ] && has restic "its backups"; then
    types backup/with-restic-1 && types backup/with-restic-2
    rehearses restic
fi

# ---- the file in the snapshot ----

mkdir $kv/app/moved && ln $kv/app/one/file $kv/app/moved/ && mv $kv/app/moved $kv/
types backup/with-tar
check "tar backs up hard links that cross top-level directories" backs_up alpha
check "and each directory is restored alone" checks_out app
check "the other one, too" checks_out moved
(cd $kv && seq -f "%0250g" 220 | xargs touch)
check "the cluster has many top-level names" rgkvfs backup $kv -- cp .rgkvfs-manifest "$work/manifest"
check "the manifest is larger than an attribute" test "$(wc -c <"$work/manifest")" -gt 65536
check_same "and has them all" "$(grep -c '^file 0' "$work/manifest")" 220
mount_start b allow_other
check "another user does not see it" prints_no manifest rgkvfs backup "$work/b" -- setpriv --reuid 7 ls -A
check_errno ENOENT "and cannot read it" rgkvfs backup "$work/b" -- setpriv --reuid 7 cat .rgkvfs-manifest
check_errno EROFS "nobody changes it" rgkvfs backup $kv -- setfattr -n system.rgkvfs.manifest.end -v x .
umount $kv
done_testing
