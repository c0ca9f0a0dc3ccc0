#!/bin/bash
# umount(8) waits until a volume's changes are stored, and unmounts everything else at once.
# The helpers are installed in a mount namespace of the test's own.
[ -n "${OWN_MOUNTS:-}" ] || ! unshare --mount true 2>/dev/null || OWN_MOUNTS=1 exec unshare --mount bash "$0"
. "${top_srcdir:-.}/tests/lib/volume-cases-lib.sh" || exit 1
[ -n "${OWN_MOUNTS:-}" ] || skip "there are no mount namespaces"
limit 150
mkdir "$work/sbin"
install -m 755 "$rgkvfs" "$work/rgkvfs" # Another user runs it, too.
rgkvfs=$work/rgkvfs
for helper in mount.rgkvfs umount.fuse.rgkvfs; do ln -s "$rgkvfs" "$work/sbin/$helper"; done
mount --bind "$work/sbin" /sbin && mount -t tmpfs -o mode=755 none /run || die "the helpers cannot be installed"
one_group
cd "$work" || exit 1

is_mounted() { grep -qF " $work/${1// /\\040} " /proc/self/mountinfo; }
is_unmounted() { ! is_mounted "$1"; }
unmounts() { umount "${@:2}" "$work/$1" && is_unmounted "$1"; }
is_unlisted() { ! grep -F "TARGET=$work/$1 " /run/mount/utab; }
helper_is_connected() { ss -xp | grep -q "pid=$(pgrep -P "$1"),"; }

# ---- a sound cluster ----

volume_start v v
check "a busy volume fails as any mount does" says 32 "target is busy" env -C v umount "$work/v"
echo last >v/f
check "a volume is unmounted" unmounts v
check_same "its last change is stored then" "$(cat a/v/f)" last
volume_start v v
check_fails "utab lists a volume" is_unlisted v
volume_stop v
check "but not after its end" is_unlisted v

volume_start lost lost
echo "end lost" >a/.ctrl/volumes
wait_until 20 grep -q "is lost" lost/.ctrl/error || die "the volume is not lost"
check "a lost volume is unmounted" unmounts lost

mkdir fstab
mount -t rgkvfs -o volume=fstab,_netdev "$controllers" "$work/fstab" || die "mount(8) fails"
mounted[fstab]=1
mount_pids+=("$(pgrep -n -f -- "rgkvfs $controllers $work/fstab ")")
check "mount(8) keeps the options that systemd reads" says 0 _netdev findmnt --mtab "$work/fstab"
check_fails "another user cannot unmount it with the helper" as 4242 /sbin/umount.fuse.rgkvfs "$work/fstab"

# This namespace gets a /dev/fuse that all users can open, whatever the mode of the machine's own device is.
mknod -m 666 /run/fuse c 10 229 && mount --bind /run/fuse /dev/fuse || die "no device for another user"
user=65534
install -d -o $user own home
install -o $user -m 600 "$RGKVFS_KEY" home/key
mount_by own "volume=own,key=$work/home/key" as $user env HOME="$work/home"
as $user sh -c 'echo last >own/f'
check "an ordinary user unmounts a volume" as $user umount own
check_same "with its last change" "$(cat a/own/f)" last

# ---- an outage ----

queued=("with blank" relative upgraded bound late killed dead lazy forced)
for name in "${queued[@]}" idle; do volume_start "$name" "${name// /-}"; done
mount_start shared
"$rgkvfs" upgrade "$work/upgraded" >/dev/null || die "no upgrade"
for name in bind kept-bind; do mount --mkdir --bind bound $name && mounted[$name]=1; done
for name in "${queued[@]}" fstab; do : >"$name/f" && sync "$name"; done
node_stop 1
for name in "${queued[@]}" fstab; do echo queued >>"$name/f"; done

check "a volume without changes is unmounted" unmounts idle
check "so is a shared mount" unmounts shared -c
check "and a bind" unmounts bind -c
check "-l does not wait" unmounts lazy -l
check "nor does -f" unmounts forced -f
pid=$(mount_pid dead)
kill -KILL "$pid" && wait_until 20 process_gone "$pid"
check "a dead mount is unmounted" unmounts dead

umount "$work/killed" 2>/dev/null &
wait_until 20 helper_is_connected $! && kill -KILL "$(mount_pid killed)" || fail "the helper does not connect"
wait $!
check_same "umount fails if the mount dies while it waits" $? 32

check "the wait has an end" says 32 "has not confirmed" umount "$work/late"
check "the volume stays mounted then" is_mounted late

declare -A waiting
for path in "$work"/{"with blank",upgraded,bound,late,fstab} relative; do
    umount "$path" &
    waiting[${path##*/}]=$!
    check "umount $path waits" wait_until 20 helper_is_connected $!
done
node_continue 1
for name in "${!waiting[@]}"; do
    check "umount $name succeeds when the cluster is back" wait "${waiting[$name]}"
    check "$name is unmounted" is_unmounted "$name"
    check_same "$name is stored" "$(cat "a/${name// /-}/f")" queued
done
check "a bind outlives the first mount" touch kept-bind/f
check "no line of mount(8) stays in utab" wait_until 20 is_unlisted fstab
done_testing
