#!/bin/bash
# The usage counters and limits of top-level directories, as programs see them on real mounts.
. "${top_srcdir:-.}/tests/lib/fault-lib.sh" || exit 1
limit 120
has setfattr "usage" || done_testing
nodes_start 1 1 1 # With one shard, directories can be renamed between all top-level ones.
mount_start a allow_other || exit 1
join_all 101 || exit 1
mount_start b || exit 1
a=$work/a b=$work/b

value() { getfattr --absolute-names --only-values -n "user.rgkv.$1" "$2"; }
set_max() { setfattr -n user.rgkv.max -v "$@"; }
is_counted() { [ "$(value counting "$1")" = 0 ]; }
usage_of() { wait_until 30 is_counted "$1" && echo "$(value files "$1") $(value bytes "$1")"; }
write_kib() { dd if=/dev/urandom of="$1" bs="$2K" count=1 iflag=fullblock conv="fsync${3:+,$3}" status=none; }
df_kib() { df -k --output=size,used "$1" | awk 'NR == 2 { print $1, $2 }'; }
as_nobody() { setpriv --reuid 65534 --regid 65534 --clear-groups "$@"; }

mkdir -p "$a/box/deep/er" "$a/other"
check_same "another mount sees the names" "$(usage_of "$b/box")" "2 0"
write_kib "$a/box/deep/er/f" 100
ln "$a/box/deep/er/f" "$a/box/deep/second"
check_same "and each change at once; a file counts once" "$(value files "$b/box") $(value bytes "$b/box")" "4 102400"
check_fails "a deeper directory has no counter" value bytes "$b/box/deep"
mv "$a/box/deep" "$a/other/"
check_same "a renamed directory takes its usage along" "$(usage_of "$b/box"), $(usage_of "$b/other")" "0 0, 4 102400"

# ---- the limit ----

chmod 755 "$work" && chown 65534 "$a/box"
check_errno EPERM "the directory's owner sets no limit" as_nobody setfattr -n user.rgkv.max -v 1G "$a/box"
check_errno EINVAL "a limit is a size" set_max much "$a/box"
check_errno EPERM "a deeper directory has none" set_max 1G "$a/other/deep"
check_errno EPERM "the counter cannot be set" setfattr -n user.rgkv.bytes -v 0 "$a/box"
check "root sets a limit" set_max 4M "$a/box"
check_same "another mount reads it" "$(value max "$b/box")" 4194304
check_errno EPERM "the owner does not remove it" as_nobody setfattr -x user.rgkv.max "$a/box"

mount_start box prefix=box || exit 1
check_same "df in a mount of the directory shows the limit" "$(df_kib "$work/box")" "4096 0"
write_kib "$b/box/f" 4095
check_same "and the usage, without a lag" "$(df_kib "$work/box")" "4096 4096"
check_errno EDQUOT "the limit binds root's mounts" mkdir "$b/box/more"
check_errno EDQUOT "and their large files" write_kib "$work/box/large" 3000
check "a file can be overwritten in place" write_kib "$b/box/f" 2000 notrunc
check "and replaced" write_kib "$b/box/f" 4095
check "and shrunk" truncate -s 1K "$b/box/f"
check "then there is room" write_kib "$b/box/large" 3000

check "cp -a copies the directory" cp -a "$a/box" "$a/copy"
check_fails "but not its limit" value max "$a/copy"
check "nothing is listed" prints_nothing getfattr -d -m - "$b/box"

echo "boss admin" >"$a/.ctrl/invite"
(umask 077 && cat "$a/.ctrl/invite" >"$work/boss.key")
mount_start boss "key=$work/boss.key" || exit 1
check_errno EPERM "no credential changes a limit" set_max 1G "$work/boss/box"
check "root removes it" setfattr -x user.rgkv.max "$a/box"
check "then more fits" write_kib "$b/box/more" 3000

# ---- a new count, and verify ----

before=$(usage_of "$b/other")
check "root has the shard counted anew" setfattr -n user.rgkv.counting -v 1 "$a/other"
check_same "the result is the same" "$(usage_of "$b/other")" "$before"
check "verify accepts the counters" timeout 100 "$rgkvfs" verify "$a"
done_testing
