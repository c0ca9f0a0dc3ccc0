#!/bin/bash
# The mount that a command uses if none is named, and the cluster that `rgkvfs volume mount` reaches.
. "${top_srcdir:-.}/tests/lib/own-net.sh"
. "${top_srcdir:-.}/tests/lib/lib.sh" || exit 1
. "$top_srcdir/tests/lib/volume-lib.sh" || exit 1
limit 150
ip link set lo up
no_match ' - fuse.rgkvfs ' /proc/self/mountinfo || skip "this machine has other mounts: use tests/isolate.sh"
chmod 755 "$work"
cd "$work" || exit 1
one_group

says() { check "$1" exits "$2" "$3" "$rgkvfs" "${@:4}"; }
# mounts NAME COMMAND…: the command mounts $work/NAME. The mount's process ends with the unmount.
mounts() { mkdir -p "$work/$1" && "${@:2}" && mounted[$1]=1; }
unmount() { must "$rgkvfs" umount "$work/$1" && unset "mounted[$1]"; }
asks_cluster() {
    says "status $1" 0 "all files can be read and written" status
    says "check $1" 0 "sound: " check
    says "machines $1" 0 "role=voter" machines
    says "snapshots $1" 0 "monday" snapshots
    says "heal $1" 0 "" heal "$2"
    check_same "heal has set the time $1" "$("$rgkvfs" heal)" "$2"
}
must wait_until 30 mkdir "$m/.snapshots/monday"
must wait_until 30 is_sound

# ---- mounts of one cluster with one key ----

mount_start db volume=db
asks_cluster "beside a volume" 2h
says "umount does not choose" 3 "several mounts" umount
says "nor does txn" 3 "several mounts" txn </dev/null
check "both are still mounted" eval 'mountpoint -q a && mountpoint -q db'

mkdir "$m/web"
mount_stop a
mount_start web prefix=web
asks_cluster "with only a volume and a prefix" 3h
says "but the locks of one directory do not pass for all" 3 "only one directory" locks
mount_start reader ro
mount_start viewer ctrl=ro
asks_cluster "beside read-only mounts" 4h
mount_start a
mkdir "$m/jobs"
check "a later mount of all files lists all locks" exits 0 jobs/lock "$rgkvfs" lock "$m/jobs/lock" -- "$rgkvfs" locks
rmdir "$m/web"
must wait_until 20 exits 2 "has been removed" "$rgkvfs" check "$work/web"
says "and its state is not that of a removed prefix" 0 "sound: " check
for name in web reader viewer; do mount_stop $name; done

mount_start bare ctrl=none
must "$rgkvfs" volume snapshot db@first
must mounts past "$rgkvfs" "$controllers" "$work/past" -o snapshot=db@first
ln -s key "$work/link"
mount_env=(env "RGKVFS_KEY=$work/link")
mount_start linked
mount_env=()
asks_cluster "beside ctrl=none, a snapshot and a link to the key" 5h
check "inside a mount without control files no other is chosen" exits 3 ctrl=none env -C bare "$rgkvfs" heal 6h
unmount past
for name in bare linked; do mount_stop $name; done

# ---- mounts that differ, or that do not answer ----

echo "guest write jobs" >"$m/.ctrl/invite" && (umask 077 && cat "$m/.ctrl/invite" >"$work/guest.key")
mount_start guest "key=$work/guest.key"
says "an invite's key is another key" 3 "different key files" heal 6h
mount_stop guest

must mounts private "$rgkvfs" "$work/private" -o "data=$work/store"
says "a private store is another cluster" 3 "different clusters" heal 6h
unmount private

# The kernel lets only the user of a mount enter it, so this one needs no process.
foreign_mount() { mount -i -t fuse.rgkvfs -o fd=3,rootmode=40000,user_id=65534,group_id=65534 other "$1" 3<>/dev/fuse; }
must mounts foreign foreign_mount "$work/foreign"
says "the mount of another user does not count" 0 "sound: " check
must umount -i "$work/foreign" && unset "mounted[foreign]"

mount_start doomed
kill -STOP "$(mount_pid doomed)"
says "check reports a mount that hangs" 2 "stopped or hangs" check
kill -KILL "$(mount_pid doomed)"
check "a dead mount is named" wait_until 10 exits 3 "doomed is a mount whose process has ended" "$rgkvfs" heal 6h
must umount "$work/doomed" && unset "mounted[doomed]"
check_same "no refused command has changed anything" "$("$rgkvfs" heal)" 5h

node_stop 1
check "an outage is reported as such" wait_until 30 exits 2 "down: " "$rgkvfs" status
node_continue 1
must wait_until 30 is_sound
mount_stop db

# ---- the verbs of Docker and ZFS ----

option_of() { sed -n "s/^$2 //p" "$work/$1/.ctrl/mount/options"; }
mount_stop a
cp "$work/key" "$work/own.key"
mount_start a "key=$work/own.key"
export RGKVFS_KEY=$work/missing
must "$rgkvfs" volume create mail
check_same "ls is list" "$("$rgkvfs" volume ls | cut -d ' ' -f 1 | xargs)" "NAME db jobs mail"
says "inspect prints JSON" 0 '"volumes": [{"name": "mail",' volume inspect mail
check "volume mount takes the mount's cluster and key" mounts mail "$rgkvfs" volume mount mail "$work/mail" -o timeout=7
check_same "it mounts the volume with the options" "$(option_of mail volume) $(option_of mail timeout)" "mail 7"
echo letter >mail/inbox && sync mail/inbox
check_same "the cluster has its files" "$(cat "$m/mail/inbox")" letter
mkdir second
says "it has the exit status of a mount" 32 "owned by" volume mount mail second -o wait=0
unmount mail

must mounts private "$rgkvfs" "$work/private" -o "data=$work/store"
says "it does not choose between two stores" 3 "different clusters" volume mount mail second
check "it takes a named private store, with a warning" \
    mounts mail exits 0 "whose node ends with" "$rgkvfs" volume mount mail mail ./private
check_same "and reaches that store" "$(option_of mail cluster)" "$(option_of private cluster)"
unmount mail
unmount private

mount_stop a
export RGKVFS_KEY=$work/key
check "without a mount it takes this machine's cluster" \
    mounts mail env "RGKVFS_CONTROLLERS=$controllers" "$rgkvfs" volume mount mail mail
check_same "which has the files" "$(cat mail/inbox)" letter
unmount mail
mount_start a
says "rm is remove" 0 "" volume rm mail
says "so the volume can be restored" 0 ".removed-mail-" volume ls
done_testing
