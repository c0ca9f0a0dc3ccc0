#!/bin/bash
# -o ctrl=ro and -o ctrl=none: root gets neither control over the cluster nor a secret through such a mount.
# The control files that everybody may read show no name that modes hide.
. "${top_srcdir:-.}/tests/lib/lib.sh" || exit 1
limit 90
one_group
mkdir "$m/volume"
# Only -o nfs has file handles on every kernel.
mount_start ro ctrl=ro,allow_other,nfs && mount_start none ctrl=none,prefix=volume,nfs && mount_start full nfs || exit 1
ro=$work/ro none=$work/none full=$work/full

# by_handle FROM TO: takes a handle of the file FROM, and opens it for writing on the mount TO.
by_handle() {
    python3 - "$@" <<'PY'
import ctypes, os, sys
libc = ctypes.CDLL(None, use_errno=True)
handle = ctypes.create_string_buffer((128).to_bytes(4, sys.byteorder), 136)
if libc.name_to_handle_at(-100, sys.argv[1].encode(), handle, ctypes.byref(ctypes.c_int()), 0) < 0:
    sys.exit("no handle")
if libc.open_by_handle_at(os.open(sys.argv[2], os.O_RDONLY), handle, os.O_WRONLY) < 0:
    sys.exit(os.strerror(ctypes.get_errno()))
PY
}
writes() { echo "$2" >>"$1"; }
says() { "${@:2}" 2>&1 | grep -qF -- "$1"; }
remount() { "$rgkvfs" "$controllers" "$1" -o "remount,$2"; }

# ---- ctrl=ro ----

check "files work" writes "$ro/volume/file" one
n=0
while read -r file; do
    n=$((n + 1))
    check_errno EROFS "writing $file" writes "$ro/.ctrl/$file" "x admin"
    check_errno EROFS "truncating $file" python3 -Sc 'import os, sys; os.truncate(sys.argv[1], 0)' "$ro/.ctrl/$file"
done < <(find "$m/.ctrl" -type f -perm -u+w -printf '%P\n')
check "every writable file was tried" test "$n" -ge 15
check "no mode promises a write" prints_nothing find "$ro/.ctrl" -perm /222
check_errno EROFS "a reader cannot truncate the log" \
    python3 -Sc 'import os, sys; os.open(sys.argv[1], os.O_RDONLY | os.O_TRUNC)' "$ro/.ctrl/error"
check "the log says why" grep -q "ctrl=ro" "$ro/.ctrl/error"
for file in invite keys locks volumes; do check_errno EACCES "reading $file" cat "$ro/.ctrl/$file"; done
check_errno EPERM "chmod" chmod 600 "$ro/.ctrl/invite"
check_errno EROFS "a handle is no way around" by_handle "$ro/.ctrl/invite" "$ro"
check "the same handle opens on an ordinary mount" by_handle "$full/.ctrl/invite" "$full"
check "health can be read" says ok "$rgkvfs" health "$ro"
check "the options show it" grep -qx "ctrl ro" "$ro/.ctrl/mount/options"
check_fails "a command that writes is refused" "$rgkvfs" leave 101 "$ro"

# ---- ctrl=none ----

check_same "files work" "$(cat "$none/file")" one
check_errno ENOENT "there is no .ctrl" stat "$none/.ctrl"
check_errno EPERM "the name cannot be a directory" mkdir "$none/.ctrl"
check_errno EPERM "nor a file" writes "$none/.ctrl" x
check_errno EPERM "nor the target of a rename" mv "$none/file" "$none/.ctrl"
check_errno ESTALE "a handle from another mount opens nothing" by_handle "$full/.ctrl/invite" "$none"
mkdir "$m/other" "$m/volume/deep" && touch "$m/other/file" "$m/volume/deep/file"
check_errno ESTALE "nor does that of a file outside the prefix" by_handle "$full/other/file" "$none"
check "but that of a file inside does" by_handle "$full/volume/deep/file" "$none"
check "a command names the option" says ctrl=none "$rgkvfs" status "$none"
check "also inside the mount" says ctrl=none env -C "$none" "$rgkvfs" status
alone() { unshare -m sh -c 'umount "$1" && shift && exec "$@"' - "$ro" "$@"; }
only_ours() { ! grep ' - fuse.rgkvfs ' /proc/self/mountinfo | grep -qv " $work/"; }
if only_ours; then
    check "a command finds the only mount with control files" says ok alone "$rgkvfs" health
    check "but umount does not guess" says "several mounts" alone "$rgkvfs" umount
else
    not_tried "finding the mount: this machine has others"
fi
check "locks work" "$rgkvfs" lock -n "$none/lock" -- true

# ---- snapshots and upgrades ----

check "an ordinary mount takes a snapshot" wait_until 30 mkdir "$m/.snapshots/kept"
for snapshots in "$ro/.snapshots" "$ro/.ctrl/snapshots" "$none/.snapshots"; do
    check_errno EROFS "taking one in $snapshots" mkdir "$snapshots/new"
    check_errno EROFS "dropping one" rmdir "$snapshots/kept"
done
check_same "a volume reads its own directory in it" "$(cat "$none/.snapshots/kept/file")" one
mount_start bare ctrl=none,snapdir=none
for name in .snapshots .ctrl/snapshots; do check_errno ENOENT "snapdir=none hides $name" ls "$work/bare/$name"; done
mount_stop bare
for mount in "$ro" "$none"; do check "the host upgrades $mount" "$rgkvfs" upgrade "$mount"; done
check_errno EROFS "ctrl=ro outlasts that" writes "$ro/.ctrl/invite" "x admin"
check_errno ENOENT "and so does ctrl=none" stat "$none/.ctrl"
check_fails "another mount namespace cannot upgrade" unshare -m "$rgkvfs" upgrade "$none"

# ---- the names in `error` and `mount/inflight` ----

mount_start shared allow_other || exit 1
s=$work/shared
chmod 755 "$work"
# user UID COMMAND…: the user 1003 is in the group 1001.
user() { setpriv --reuid "$1" --regid "$1" --groups $(($1 == 1003 ? 1001 : $1)) "${@:2}"; }
# readers FILE TEXT: prints the users who find the text there.
readers() { for id in 0 1001 1002 1003; do user $id grep -qF -- "$2" "$s/.ctrl/$1" && echo $id; done | xargs; }
for mode in 700 750 711 755; do
    install -d -m $mode -o 1001 -g 1001 "$s/d$mode" && user 1001 touch "$s/d$mode/name$mode"
    user 1001 setfattr -n user.rgkv.ttl -v soon "$s/d$mode/name$mode" 2>/dev/null
done
check_same "a private name" "$(readers error name700)" "0 1001"
check_same "a name of a group" "$(readers error name750)" "0 1001 1003"
check_same "a name that cannot be listed" "$(readers error name711)" "0 1001"
check_same "a public name" "$(readers error name755)" "0 1001 1002 1003"
check_same "others see that a call has failed" "$(user 1002 grep -c ' setxattr - EINVAL ' "$s/.ctrl/error")" 3
printf 'if d700/name700 absent\ncommit\n' | user 1001 tee "$s/.ctrl/txn" &>/dev/null
check_same "the line of a transaction" "$(readers error "if d700/name700 absent")" "0 1001"
check "an upgrade" "$rgkvfs" upgrade "$s"
check_same "keeps who may read a line" "$(readers error name750)" "0 1001 1003"
exec {held}<"$s/d700/name700" && flock "$held"
user 1001 flock "$s/d700/name700" true {held}<&- &
check "a call waits" wait_until 20 grep -q name700 "$s/.ctrl/mount/inflight"
check_same "and its path is private, too" "$(readers mount/inflight name700)" "0 1001"
exec {held}<&-
must wait $!

# ---- remounts ----

for mount in "$ro" "$none"; do
    check "ctrl stays" says "cannot change the option ctrl" remount "$mount" ctrl=rw
    check "so do the other options" says "only ro, rw" remount "$mount" timeout=5
    check "flags can change, and the option may be repeated" remount "$mount" "ro,ctrl=${mount##*/}"
    check_errno EROFS "the mount is read only" writes "$mount/new" x
done
check "an ordinary mount cannot get the option" says "cannot change the option ctrl" remount "$m" ctrl=none
check "a wrong value is refused" says "rw, ro or none" "$rgkvfs" "$controllers" "$work/x" -o ctrl=off

check "no credential was made" prints_nothing cat "$m/.ctrl/keys"
check "rgkvfs umount needs no control files" "$rgkvfs" umount "$none"
check_fails "the mount is gone" mountpoint -q "$none"
done_testing
