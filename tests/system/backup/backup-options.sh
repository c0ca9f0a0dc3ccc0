#!/bin/bash
# Types the recipes of rgkv-backup(7), and finds the volumes as they were: with limits and options, and removable.
# Each tool backs up the cluster that the previous tool has restored. Only RGKVFS_FULL=1 adds restic and borg, whose
# keys take seconds.
. "${top_srcdir:-.}/tests/lib/backup-lib.sh" || exit 1
limit 240
has rsync "a backup" && has curl "the plug-in's requests" && has setfattr "attributes" || exit 77
kv=/mnt/kv staging=.staging-0123456789abcdef-7

volume() { rgkvfs volume "$@" $kv >"$work/out" 2>&1; }
succeeds() { volume "$@" || { cat "$work/out"; return 1; }; }
refuses() { ! volume "${@:2}" && grep -q "$1" "$work/out" || { cat "$work/out"; return 1; }; }
limit_of() { getfattr --absolute-names --only-values -n user.rgkv.max "$kv/$1" 2>/dev/null; }
describe() {
    local name
    for name in adopted db open over replaced shared; do
        rgkvfs volume list --json $name $kv | grep -oE '"(name|owner|bytes|limit|private|volume|shared)": [^,]*' |
            head -n 7 | xargs
    done
    rgkvfs volume list --json $kv | grep -oE '"directory": "[^"]*"'
    echo "plain $(limit_of plain)"
    getfattr --absolute-names -n user.rgkv.snapshots $kv/{db,open} 2>/dev/null
}
is_restored() { describe | diff "$work/original" -; }
plugin() {
    curl -fsS --unix-socket /run/docker/plugins/rgkvfs.sock -d "${2:-"{}"}" "http://localhost/VolumeDriver.$1" \
        >"$work/reply"
}
plugin_start() {
    rgkvfs plugin >>"$work/plugin.log" 2>&1 &
    plugin_pid=$!
    echo $plugin_pid >>"$work/pids"
    wait_until 20 plugin Capabilities || die "the plug-in does not start"
}
plugin_stop() { kill $plugin_pid && wait $plugin_pid; }
# keeps TOOL: the volumes behave as in the first cluster.
keeps() {
    check "$1: the volumes have their limits and options" is_restored
    check_same "$1: no unfinished volume is restored, but a user's directory is" "$(cd $kv && echo .staging-*)" \
        .staging-mine
    check "$1: a restored directory lists no new attribute" prints_nothing getfattr -m - --absolute-names $kv/open
    check "$1: an adopted directory stays" refuses "did not make" remove adopted
    check "$1: so does one that took a volume's place" refuses "did not make" remove replaced
    cp -a $kv/.volumes "$work/records"
    for name in db open shared; do
        check "$1: $name is removed" succeeds remove $name
        check "$1: and comes back" succeeds restore $name
        cp "$work/records/$name" $kv/.volumes/ # The next backup has the first cluster's record again.
    done
    rm -r "$work/records"
}
# restores TOOL
restores() {
    new_cluster
    check "$1 restores into a new cluster" logged rgkvfs restore --all
    keeps "$1"
}

new_cluster
succeeds create replaced && rmdir $kv/replaced && mkdir $kv/{replaced,adopted,plain,$staging,.staging-mine} &&
    succeeds create adopted && succeeds create db size=20M && succeeds create open private=false &&
    succeeds create shared shared=true size=30M && succeeds create gone size=40M && succeeds create over ||
    die "no volumes"
sed -i -E 's/, "cluster": "[0-9a-f]+"//' $kv/.volumes/{open,replaced} # Records of release 0.12.0 name no cluster.
echo data | tee $kv/{db,gone}/file >/dev/null
head -c 2M /dev/urandom >$kv/over/file
setfattr -n user.rgkv.max -v 1M $kv/over $kv/plain
setfattr -n user.rgkv.snapshots -v off $kv/db || die "no snapshots=off"
succeeds remove gone
# As in a cluster that has run for long.
sed -i -E 's/("delete_logged_s": )[0-9]+/\1999999999/' $kv/.volumes/.removed-gone-*
describe >"$work/original"
check "the description has a limit and a mark" grep -q '^name: db .* limit: 20971520 private: true' "$work/original"

# ---- a machine shares a volume during the backup ----

plugin_start
plugin Mount '{"Name":"shared","ID":"one"}' || die "no shared volume"
check "a share prevents a removal" refuses "in use on" remove shared
types backup/with-rsync
check "rsync makes a backup" backs_up alpha
check "which has the share" compgen -G "/var/backups/kv/.volumes/shared@*" >/dev/null
check "an ordinary directory has no attribute" prints_nothing getfattr -m - --absolute-names /var/backups/kv/.volumes
mkdir "$work/ramfs" && mount -t ramfs ramfs "$work/ramfs" || die "no ramfs"
check "the manual's filter serves a target without attributes" rgkvfs backup $kv -- \
    rsync -aX --filter='-x trusted.*' --filter='-x system.*' ./ "$work/ramfs"
umount "$work/ramfs"
plugin Mount '{"Name":"db","ID":"two"}' || die "no volume"
setfattr -n trusted.rgkv.max -v 1T /run/rgkvfs-volumes/{db,shared}
check "a privileged container does not change its limit" test "$(limit_of db) $(limit_of shared)" = "20971520 31457280"
plugin Unmount '{"Name":"shared","ID":"one"}' && plugin Unmount '{"Name":"db","ID":"two"}' || die "no unmount"
plugin_stop

# ---- one volume, in the same cluster ----

restores_db() { logged rgkvfs restore db; }
setfattr -n user.rgkv.max -v 5M $kv/db
check "a volume is restored in place" restores_db
check "with its limit" is_restored
rm -r $kv/db
succeeds create db
check "a deleted volume is restored" restores_db
check "with its limit, too" is_restored
check "and can be removed" succeeds remove db
mkdir $kv/open/copy
check "a backup is unpacked in a deeper directory" rsync -aX /var/backups/kv/{db,shared} $kv/open/copy

# ---- new clusters ----

restores rsync
check "the seven days of a removed volume count in the new cluster" \
    grep -Eq '"delete_logged_s": 6[0-9]{5}\b' $kv/.volumes/.removed-gone-*
types backup/with-tar
check "tar makes a backup" backs_up alpha
new_cluster
check "tar alone unpacks it" tar -C $kv --numeric-owner --xattrs --xattrs-include='*' -xf /var/backups/kv.tar.gz
keeps "tar alone"
check "a backup hides the manifest that tar has left" \
    rgkvfs backup $kv -- sh -c "! cmp -s .rgkvfs-manifest $kv/.rgkvfs-manifest && ls -A | uniq -d | cmp - /dev/null"
restores tar
if [ -n "${RGKVFS_FULL:-}" ] && has restic "its recipe" && has borg "its recipe"; then
    types backup/with-restic-1 && types backup/with-restic-2
    check "restic makes a backup" backs_up alpha
    restores restic
    types backup/with-borg-1 && types backup/with-borg-2
    check "borg makes a backup" backs_up alpha
    restores borg
fi
check "the removed volume comes back" succeeds restore gone
check_same "with its file and its limit" "$(cat $kv/gone/file) $(limit_of gone)" "data 41943040"
check "and is removed again" succeeds remove gone
rm -r $kv/db && mkdir $kv/db
check "a directory in the place of a restored volume is adopted" refuses "did not make" remove db
umount $kv
done_testing
