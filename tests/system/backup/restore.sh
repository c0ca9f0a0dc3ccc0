#!/bin/bash
# Restores one volume, one directory and all files, into the same cluster and into a new one. Each tool has a script
# that sets $tool and sources this one, which runs with tar.
. "${top_srcdir:-.}/tests/lib/restore-lib.sh" || exit 1
limit 240
tool=${tool:-tar}
has "$tool" "its backups" || exit 77
odd=$'odd, [na*me]\xff'
names=(db over shared open plain "$odd" note link)

ttls() { echo "$(attribute note user.rgkv.ttl) $(attribute db/conf/deep/more user.rgkv.ttl)"; }
inode_of() { stat -c %i "$m/$1"; }
volumes() { "$rgkvfs" volume list --json "$m" | python3 -c '
import json, sys
for v in json.load(sys.stdin)["volumes"]:
    print(ascii([v.get(key) for key in ("name", "volume", "shared", "limit", "private", "snapshots")]))'; }

new_cluster
use_tool "$tool"
volume create db size=20M snapshots=off && volume create over && volume create shared shared=true &&
    volume create open private=false && volume create gone size=40M && mkdir "$m/plain" "$m/$odd" || die "no volumes"
mkdir -p "$m"/db/{conf/deep,data,.ctrl} "$m/plain/secret"
echo old | tee "$m"/{db/conf/{settings,deep/more},db/.ctrl/own,gone/file,plain/secret/file,note} "$m/$odd/f" >/dev/null
head -c 300K /dev/urandom >"$m/db/data/large" && ln "$m/db/data/large" "$m/db/data/second"
truncate -s 8M "$m/db/data/sparse" && echo end >>"$m/db/data/sparse"
ln -s conf/settings "$m/db/symlink" && ln -s db/conf "$m/link" && mkfifo "$m/db/fifo"
chown 7:8 "$m/db" "$m/db/conf/settings" "$m/note" && chmod 750 "$m/db" && chmod 640 "$m/note"
setfacl -m u:9:r "$m/db/conf/settings" "$m/note" && setfacl -m u:9:rx,d:u:9:r "$m/db" || die "no lists"
setfattr -n user.note -v kept "$m/db" "$m/db/conf/settings" "$m/note"
setfattr -n trusted.rgkv.private -v 1 "$m/plain/secret"
head -c 2M /dev/urandom >"$m/over/file" && volume set over size=1M && volume remove gone || die "no volumes"
setfattr -n user.rgkv.ttl -v 86400 "$m"/{note,db/conf/deep/more} || die "no TTL"
echo '{}' >"$m/.volumes/shared@far@0123"
describe "${names[@]}" >"$work/all" && describe db >"$work/db" && describe over >"$work/over"
volumes >"$work/volumes"
check "the list of volumes has a limit" grep -q "'db'.* 20971520" "$work/volumes"
check "$tool makes a backup" backs_up
rm "$m/.volumes/shared@far@0123"

# ---- one directory ----

echo new | tee "$m"/db/{conf/{settings,later},later} >/dev/null
ln "$m/db/conf/settings" "$m/db/outside" && rm -r "$m/db/conf/deep" && chmod 700 "$m/db"
setfacl -m u:10:rx,d:u:10:rwx "$m/db" "$m/db/conf" && setfattr -n user.later -v 1 "$m/db" && volume set db size=30M
describe db/data db/later >"$work/others"
check "a directory is restored" restores "$m/db/conf/"
check_same "with its files, and without later ones" "$(cd "$m/db/conf" && grep -r . | sort | xargs)" \
    "deep/more:old settings:old"
check "other files stay" is_as others db/data db/later
check_same "so do a hard link from outside, and the top directory" \
    "$(cat "$m/db/outside") $(stat -c %a "$m/db") $(settings_of db)" "new 750 31457280 1 off"

# ---- one volume ----

inode=$(inode_of db)
describe db >"$work/changed"
echo new >"$m/note"
check "a volume is restored" restores db
undo=$(sed -n 's/.*to undo: .*rgkvfs volume rollback //p' "$work/out")
check "exactly, and without inherited lists" is_as db db
check_same "in its own directory, with its limit" "$(inode_of db) $(settings_of db)" "$inode 20971520 1 off"
check_same "other names stay" "$(cat "$m/note")" new
check "the printed command undoes the restore" volume rollback "$undo"
check "exactly" is_as changed db

# ---- all files ----

rm -r "$m/over/file" "$m/plain" "$m/link" && mkdir "$m/later"
check "all files are restored" restores --all
check "exactly" is_as all "${names[@]}"
check "a name that the backup lacks is printed" printed "later is not in the backup, and stays"
check "and stays" rmdir "$m/later"
check_same "a snapshot has the replaced file of the root" "$(cat "$m"/.snapshots/undo-root-*/note)" new
check_same "expiring files have their TTL" "$(ttls)" "86400 86400"
check_same "the volumes have their options" "$(volumes)" "$(cat "$work/volumes")"

# ---- a new cluster ----

new_cluster
check "all files are restored into a new cluster" restores --all
check "exactly" is_as all "${names[@]}"
check_same "the volumes have their options there" "$(volumes)" "$(cat "$work/volumes")"
check_same "and expiring files their TTL" "$(ttls)" "86400 86400"
check_same "a deeper directory is private" "$(attribute plain/secret trusted.rgkv.private)" 1
check_same "nothing else is left" "$(hidden)$(find "$m" -maxdepth 1 -name '.rgkvfs*')" ""
if [ "$tool" != restic ] || restic restore --help | grep -q -- --sparse; then
    check "holes come back" test "$(stat -c %b "$m/db/data/sparse")" -lt 4096
fi
if [ "$tool" = restic ] && [ -z "${RGKVFS_FULL:-}" ]; then # Each run of restic derives its key for half a second.
    done_testing
    exit
fi
check "a restored volume is restored again" restores db
for name in db shared; do check "$name can be removed" volume remove "$name"; done
check "the removed volume comes back" volume restore gone
check_same "with its file and its limit" "$(cat "$m/gone/file") $(settings_of gone)" "old 41943040 1 none"
check "a volume that does not exist is restored" restores db
check "exactly" is_as db db
check "the new cluster may replace the backup" backs_up
done_testing
