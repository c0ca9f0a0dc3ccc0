#!/bin/bash
# A data directory of release 0.12.0 (commit 6760b08a) can be opened. It has all that release-0.8.0.sh checks, and a
# volume whose owner has died. make-release-data.sh made release-0.12.0.tar.gz.
. "${top_srcdir:-.}/tests/lib/own-net.sh" # The node needs the address that it had.
. "${top_srcdir:-.}/tests/lib/cases-lib.sh" || exit 1
. "$top_srcdir/tests/lib/release-lib.sh"
limit 200
v=$work/v

# check_volume WHERE DIRECTORY
check_volume() {
    check_same "$1: the names" "$(cd "$2" && echo *)" "allocated link sparse table usage"
    check "$1: a patched file" cmp "$work/table" "$2/link"
    check "$1: an allocated file" cmp <(head -c 16M /dev/zero) "$2/allocated"
    check_same "$1: a sparse file" "$(stat -c %s "$2/sparse") $(tail -c 3 "$2/sparse")" "$(((5 << 30) + 3)) far"
}
has_usage() { [ "$(xattr "$m/db" user.rgkv.bytes)" -eq "$1" ]; }

open_release 0.12.0
yes 0123456789abcde | head -c 300000 >"$work/table"
patch_at "$work/table" 70000 patched
check_volume "a shared mount" "$m/db"
check_errno EROFS "the dead mount still owns the volume" touch "$m/db/new"
check "the directory gets the new format" wait_until 20 has_new_format
mount_start v volume=db,wait=60 || exit 1
check_volume "the next owner" "$v"
check "an access control list" grep -qx user:7:rw- <(getfacl -np "$v/table")
check "the usage is as before, without the removed file" wait_until 60 has_usage "$(cat "$v/usage")"
check_errno EDQUOT "the limit holds in a range that the old release has not counted" \
    dd if=/dev/zero of="$v/allocated" bs=1M count=16 conv=notrunc,fsync
check "the files can be removed" rm "$v"/*
check "the volume is released" "$rgkvfs" umount "$v"
check "and has no usage left" wait_until 60 has_usage 0
check "and can be removed" rmdir "$m/db"
check_volume "the snapshot" "$m/.snapshots/first/db"

check_later_release
done_testing
