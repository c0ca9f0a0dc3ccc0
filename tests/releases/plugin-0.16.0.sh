#!/bin/bash
# The plug-in of release 0.16.0 is upgraded under running containers, and then the node. Machine 2 stays old, and the
# two machines take turns using the volumes that each release has created.
#
# `make check-upgrades` builds the old release and runs this. RGKVFS_OLD names another directory with that build.
. "${top_srcdir:-.}/tests/lib/plugin-lib.sh" || exit 1
old=$(realpath -m "${RGKVFS_OLD:-$builddir/releases/0.16.0}")
[ -x "$old/rgkvd" ] || skip "release 0.16.0 is not built in $old"
limit 240
. "$top_srcdir/tests/lib/format-lib.sh" || exit 1
mkdir "$work/new" "$work/old"
mv "$rgkvd" "$rgkvfs" "$work/new"
cp "$old"/{rgkvd,rgkvfs} "$work/old"
ln "$work"/old/* "$work"

has_new_format() {
    [ "$(od -An -tu1 -j29 -N1 "$(find "$work/1/lib" -name manifest -print -quit)")" -eq "$(newest_format)" ]
}
writes() { check "the containers write $1" eval "inside db 'echo $1 >>log; sync log' && inside web 'echo $1 >>log'"; }
user() { on 1 setpriv --reuid 7 --regid 7 --clear-groups "$@"; }
# turn MACHINE VOLUME CONTAINER
turn() { container_start "$@" && inside "$3" "echo $3 >>log" && container_stop "$3"; }

machines_make 2
plugins_start
plugin_stop 2
rgkvfs=$work/old/rgkvfs plugin_start 2
check "the old plug-in creates a volume" succeeds 1 Create "$(with_options db '{"size":"4M"}')"
check "and a shared one" succeeds 1 Create "$(with_options web '{"shared":"true"}')"
for name in db web; do check "a container has $name" container_start 1 $name $name; done
writes old
mount_before=$(mount_of 1 db)

mv "$work"/new/* "$work"
plugin_stop 1
plugin_start 1
check_same "the new plug-in lists the volumes" "$(listed 1)" "db web"
check "it gives a second container the old mount" turn 1 db second
check "it creates a volume on the old node" succeeds 1 Create "$(named early)"
check "and mounts it" turn 1 early one
check "the mounts are upgraded in place" run 1 upgrade
check "also that of the volume" printed "$volumes/db: upgraded from 0.16.0"
writes upgraded

mapfile -d '' node_command <"/proc/$(processes 1 rgkvd)/cmdline"
end 1 rgkvd TERM
on 1 "$rgkvd" "${node_command[@]:1}" >>"$work/node1.log" 2>&1 &
disown
check "the node gets the new format" wait_until 60 has_new_format
writes switched
check_same "one process has served the volume" "$(mount_of 1 db)" "$mount_before"
check_errno EDQUOT "its limit holds" inside db 'head -c 5M /dev/zero >large'
inside db 'rm large'
for name in db web; do
    check "the container of $name stops" container_stop $name
    check "and its mount ends" wait_until 30 is_gone 1 $name
done

check "the new plug-in creates another volume" succeeds 1 Create "$(named late)"
check "and so does the old one" succeeds 2 Create "$(named by-old)"
for name in db web early late by-old; do
    check "the old plug-in mounts $name" turn 2 $name there
    check "and then the new one" turn 1 $name here
done
for name in db late by-old; do check_errno EACCES "the volume $name is private" user cat /mnt/kv/$name/log; done
check_same "the volume has each line" "$(get 1 db/log | xargs)" "old second upgraded switched there here"
check_same "so has the shared one" "$(get 1 web/log | xargs)" "old upgraded switched there here"
check "an engine cannot remove a volume that the other machine has used" refuses "may still need" 1 Remove "$(named db)"
check "the new command removes it" run 1 volume remove db
check "and the old one a new volume" succeeds 2 Remove "$(named late)"
check_same "both list the rest" "$(listed 1), $(listed 2)" "by-old early web, by-old early web"
done_testing
