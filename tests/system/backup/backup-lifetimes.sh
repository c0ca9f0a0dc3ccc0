#!/bin/bash
# Files that were to expire, or to end with their mount, do not return as permanent files from a backup or a rollback.
. "${top_srcdir:-.}/tests/lib/cluster-lib.sh" || exit 1
. "$top_srcdir/tests/lib/volume-lib.sh" || exit 1
limit 180
cluster_start 1
mount_start a && mount_start b && join_all 101 || exit 1
m=$work/a

ttl_of() { getfattr --absolute-names --only-values -n user.rgkv.ttl "$1" 2>/dev/null || echo none; }
ttls_in() { for name in day gone later permanent; do echo "$name=$(ttl_of "$1/$name")"; done | xargs; }
unpack() { tar -C "$1" --xattrs --xattrs-include='*' --strip-components=2 -xf "$work/backup.tar" ./web; }
wanted="day=86400 gone=3600 later=none permanent=none"

mkdir "$m/web" "$m/copy"
for name in day gone later permanent server; do echo "$name" >"$m/web/$name"; done
must setfattr -n user.rgkv.ttl -v 1d "$m/web/day"
must setfattr -n user.rgkv.ttl -v 1h "$m/web/gone"
must setfattr -n user.rgkv.owner -v mount "$work/b/web/server"
must "$rgkvfs" volume snapshot web@before "$m"

# The lifetimes change after the backup's snapshot is taken, and before tar reads the files.
# shellcheck disable=SC2016 # the inner shell expands them
must "$rgkvfs" backup "$m" -- sh -ec 'rm "$0/gone" "$0/server"; setfattr -n user.rgkv.ttl -v 500 "$0/later"
    tar --xattrs -cf "$1" .' "$m/web" "$work/backup.tar"

check "tar restores into a shared directory" unpack "$m/copy"
check_same "the files have the TTLs of the snapshot" "$(ttls_in "$m/copy")" "$wanted"
volume_on alpha v v
check "tar restores into a volume" unpack "$work/v"
check "the owner keeps the ephemeral file" test -e "$work/v/server"
mount_stop v
check_same "the volume's files have the TTLs" "$(ttls_in "$m/v")" "$wanted"
must "$rgkvfs" volume rollback web@before "$m"
check_same "a rollback restores the TTLs" "$(ttls_in "$m/web")" "$wanted"
for name in copy v web; do
    check "the ephemeral file of $name ends" wait_until 60 test ! -e "$m/$name/server"
done

must "$rgkvfs" volume clone web@before twin "$m"
check_same "the files of a clone are permanent" "$(ttl_of "$m/twin/day")" none
mkdir "$m/.ctrl/snapshots/last"
must cp -a "$m/.snapshots/last/web/day" "$m/copied"
check_same "so is a copy from a snapshot" "$(ttl_of "$m/copied")" none
done_testing
