#!/bin/bash
# Root never runs fusermount3, which Ubuntu's AppArmor profile confines to a few directories. Here it always refuses.
[ -n "${RGKVFS_OWN_MOUNTS:-}" ] || [ "$(id -u)" != 0 ] || RGKVFS_OWN_MOUNTS=1 exec unshare --mount bash "$0"
. "${top_srcdir:-.}/tests/lib/lib.sh" || exit 1
limit 120
real=$(command -v fusermount3) || skip "there is no fusermount3"
printf '#!/bin/sh\necho "$*" >>%s/calls; exit 1\n' "$work" | install /dev/stdin "$work/refuse"
must mount --bind "$work/refuse" "$real" # libfuse uses the absolute path.
rgkvfs=$(realpath "$rgkvfs")
is_unmounted() { no_match -F " $work/$1 " /proc/self/mounts; }
ends_by() {
    local process
    process=$(mount_pid "$2")
    kill "-$1" "$process" && wait_until 30 process_gone "$process"
}

cluster_start 1
mount_start a
join_all 101
mount_start v volume=v,auto_unmount
check "rgkvfs umount of a volume, by a relative path" env -C "$work" "$rgkvfs" umount v
check "unmounts it" is_unmounted v
mount_start b auto_unmount
check "a mount is killed" ends_by KILL b
check "a new mount replaces the dead one" "$rgkvfs" "$controllers" "$work/b" -o auto_unmount
check "SIGTERM ends it" ends_by TERM b
check "and unmounts it" is_unmounted b
mount_start c
check "another mount is killed" ends_by KILL c
check "rgkvfs umount of the dead mount" "$rgkvfs" umount "$work/c"
mount_start play "fsname=$work/.rgkvfs-playground"
check "the playground ends" env HOME="$work" sh "$top_srcdir/fuse/playground.sh" --end
check "with its mount" is_unmounted play
check "fusermount3 has never run" test ! -e "$work/calls"
done_testing
