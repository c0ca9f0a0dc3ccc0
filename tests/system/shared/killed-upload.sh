#!/bin/bash
# The upload of a killed mount makes no other writer fail, whether on a full disk, at a directory's limit or at a
# credential's limit (P27). The nodes evict neither the upload of a slow writer nor an upload whose space nobody needs.
. "${top_srcdir:-.}/tests/lib/cluster-lib.sh" || exit 1
. "$top_srcdir/tests/lib/uploads-lib.sh" || exit 1
limit 300

kill_mount() {
    must wait_until 60 has_no_pieces_in_flight "$1"
    kill -KILL "$(mount_pid "$1")"
}
store() { dd if="$work/data" of="$1" bs=1M count="$2" conv=fsync status=none; } # FILE MIB
check_stored() { check "$1" cmp -n "$(($3 << 20))" "$work/data" "$2"; }         # WHAT FILE MIB

hold_timers
mkdir "$work/node1"
mount -t tmpfs -o size=320M tmpfs "$work/node1" || skip "no tmpfs"
mounted[node1]=1
nodes_start 1
mount_start a hard && join_all 101 || exit 1
a=$work/a
head -c 100M /dev/urandom >"$work/data"

# ---- limits ----

mkdir -p "$a"/{limited,slow,free,deep/box}
for name in limited slow; do setfattr -n user.rgkv.max -v 8M "$a/$name"; done
echo "box write deep/box max=8M" >"$a/.ctrl/invite" && (umask 077 && cat "$a/.ctrl/invite" >"$work/box.key")
mount_start killed && mount_start slow && mount_start asleep hard || exit 1
mount_start box-killed "key=$work/box.key" && mount_start box "key=$work/box.key,hard" || exit 1

copy_begin limited "$work/killed/limited/lost"
copy_begin box "$work/box-killed/lost"
copy_begin slow "$work/slow/slow/file"
copy_begin asleep "$work/asleep/free/file"
for name in limited box slow asleep; do must copy_feed "$name" 7; done
must wait_until 20 has_no_pieces_in_flight asleep
kill -STOP "$(mount_pid asleep)"
kill_mount killed
kill_mount box-killed

store "$work/box/file" 6 &
writer=$!
check "a writer at a directory's limit gets the space" store "$a/limited/file" 6
check "a writer at a credential's limit gets the space" wait "$writer"
check_stored "the first file is whole" "$a/limited/file" 6
check_stored "the second file is whole" "$a/deep/box/file" 6

check_errno EDQUOT "a slow writer keeps its space" store "$a/slow/other" 6
kill -CONT "$(mount_pid asleep)"
for name in slow asleep; do check "the copy '$name' ends well" copy_end "$name"; done
check "the slow file is whole" cmp "$work/slow.fed" "$a/slow/file"
check "the sleeper's file is whole" cmp "$work/asleep.fed" "$a/free/file"

# ---- a full disk ----

# The short form has a shared mount as the writer. The long form has the owner of a volume, too.
for writer in a ${RGKVFS_FULL:+db}; do
    [ "$writer" = a ] || { rm "$a/large" && mount_start db volume=db,hard; } || exit 1
    mount_start "killed-$writer" hard || exit 1
    copy_begin "full-$writer" "$work/killed-$writer/lost"
    must copy_feed "full-$writer" 130
    kill_mount "killed-$writer"
    check "the writer '$writer' gets the space on a full disk" store "$work/$writer/large" 100
    check_stored "its file is whole" "$work/$writer/large" 100
done
done_testing
