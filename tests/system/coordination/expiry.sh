#!/bin/bash
# Files with user.rgkv.ttl and user.rgkv.owner on real daemons, while a leader dies, shards move and mounts end.
# The simulator checks how late a file may go; this script checks only that none goes early.
. "${top_srcdir:-.}/tests/lib/cluster-lib.sh" || exit 1
limit 240
has setfattr "expiry" || done_testing
nodes_start 3
for name in a b frozen killed ended; do mount_start $name timeout=30,allow_other || exit 1; done
a=$work/a b=$work/b
join() { echo "$1 ${controllers//,/ }" >"$a/.ctrl/join"; }
join 101 && settled a || exit 1

ttl() { setfattr -n user.rgkv.ttl -v "$@"; }
own() { echo up >"$1" && setfattr -n user.rgkv.owner -v mount "$1"; }
value() { getfattr --absolute-names --only-values -n "user.rgkv.$1" "$2"; }
is_gone() { [ ! -e "$1" ]; }
goes() { wait_until 60 is_gone "$1"; }
services() (cd "$b/svc" && echo *)
error_says() { grep -qF -- "$2" "$work/$1/.ctrl/error"; }
as_nobody() { setpriv --reuid 65534 --regid 65534 --clear-groups "$@"; }
now_ms() { awk '{ printf "%d\n", $1 * 1000 }' /proc/uptime; }
has_passed() { [ $(($(now_ms) - $2)) -ge $(($1 - 10)) ]; } # That clock counts hundredths.
mkdir "$a/svc" "$a/dir"

# These two mounts fall silent now, so that their leases run out during the other checks.
own "$work/frozen/svc/frozen" && own "$work/killed/svc/killed" && own "$a/svc/alive" || die "no ephemeral files"
check "the living mount is upgraded" "$rgkvfs" upgrade "$a"
frozen=$(mount_pid frozen)
kill -STOP "$frozen"
kill -KILL "$(mount_pid killed)"

# ---- the attributes ----

echo x >"$a/dir/f"
check_errno ENODATA "a file has no TTL at first" python3 -c "import os; os.getxattr('$a/dir/f', 'user.rgkv.ttl')"
for bad in 0 -1 1.5 30x "" 500ms 315360001 99999999999999999999999; do
    check_errno EINVAL "the TTL '$bad'" ttl "$bad" "$a/dir/f"
done
check "the mount says what a TTL is" error_says a "whole number of seconds"
check_errno EINVAL "another owner" setfattr -n user.rgkv.owner -v "mount x" "$a/dir/f"
check_errno EISDIR "a directory" ttl 1 "$a/dir"
check "a TTL is set" ttl 3600 "$a/dir/f"
check "it is not listed" prints_nothing getfattr -d -m - "$b/dir/f"
check_same "another mount reads it" "$(value ttl "$b/dir/f") $(value owner "$b/svc/alive")" "3600 mount"
echo y >"$b/dir/f"
check_same "overwriting keeps it" "$(value ttl "$a/dir/f")" 3600
etag=$(value etag "$a/dir/f")
check "it is renewed" ttl renew "$b/dir/f"
check_same "which changes neither the file nor the TTL" "$(value etag "$a/dir/f") $(value ttl "$a/dir/f")" "$etag 3600"
check "the remaining time can be read" grep -qxE '3600|3[3-5][0-9][0-9]' <(value remaining "$a/dir/f")
check_errno EINVAL "but not set" setfattr -n user.rgkv.remaining -v 5 "$a/dir/f"
check_errno EPERM "or removed" setfattr -x user.rgkv.remaining "$a/dir/f"
check_errno ENODATA "a file without a TTL cannot be renewed" \
    python3 -c "import os; os.setxattr('$a/svc/alive', 'user.rgkv.ttl', b'renew')"
cp -a "$a/dir/f" "$a/dir/copy"
check_fails "a copy has none" value ttl "$a/dir/copy"
check "it is removed" setfattr -x user.rgkv.ttl "$a/dir/f"
check_fails "and is gone then" value ttl "$b/dir/f"
chmod 755 "$work"
chmod 666 "$a/dir/f"
check_errno EACCES "a user who may only write the file" as_nobody setfattr -n user.rgkv.ttl -v 1 "$a/dir/f"
chmod 1777 "$a/dir"
check_errno EPERM "another's file in a sticky directory" as_nobody setfattr -n user.rgkv.ttl -v 1 "$a/dir/f"
chmod 777 "$a/dir"
check "a user who may remove the file" as_nobody setfattr -n user.rgkv.ttl -v 3600 "$a/dir/f"
mkdir "$a/dir/closed"
ln "$a/dir/f" "$a/dir/closed/f"
check_errno EACCES "but not one of its other names" as_nobody setfattr -n user.rgkv.ttl -v 1 "$a/dir/f"
check "the mount says that" error_says a "remove all names"
exec 3<"$a/dir/f"
rm "$b/dir/f"
check_fails "nor through a descriptor of the removed name" \
    as_nobody python3 -c "import os; os.setxattr(3, 'user.rgkv.ttl', b'1')" 2>/dev/null
exec 3<&-
check_same "and the file keeps its TTL" "$(value ttl "$b/dir/closed/f")" 3600

# ---- a removal is like rm ----

exec 4<"$b/.ctrl/watch/dir"
echo kept >"$a/dir/linked"
ln "$a/dir/linked" "$a/dir/second"
ttl 3600 "$a/dir/linked"
mkdir "$a/.snapshots/before"
exec 3<"$b/dir/linked"
check "another mount has it cached, open and locked" flock -n 3
check_same "and reads it" "$(cat "$b/dir/second")" kept
ttl 1 "$a/dir/linked"
check "the first name goes" goes "$b/dir/linked"
check "the second name goes" goes "$b/dir/second"
check_same "a watch has both removals" "$(timeout 60 grep -m 2 ^remove <&4 | cut -d' ' -f3 | sort | xargs)" \
    "dir/linked dir/second"
exec 3<&- 4<&-
check_same "the snapshot keeps the file" "$(cat "$b/.snapshots/before/dir/linked")" kept
cp -a "$a/.snapshots/before/dir/linked" "$a/dir/restored"
check_fails "a restored file has no TTL" value ttl "$a/dir/restored"

echo x >"$a/name0"
ttl 3600 "$a/name0"
for i in 1 2 3 4 5 6; do mv "$a/name$((i - 1))" "$a/name$i"; done
check_same "renames between shards keep the TTL" "$(value ttl "$b/name6")" 3600

# A busy machine may miss the TTL between two touches. The last touch that found the file counts.
echo x >"$a/dir/touched"
began_ms=$(now_ms) touched_ms=$began_ms
ttl 2 "$a/dir/touched"
touch_once() {
    local before
    before=$(now_ms)
    touch -c "$b/dir/touched"
    is_gone "$b/dir/touched" || { touched_ms=$before && has_passed 3000 "$began_ms"; }
}
must wait_until 30 touch_once
check "a file goes when nobody touches it any more" goes "$a/dir/touched"
check_errno ENOENT "and cannot be renewed then" ttl renew "$b/dir/touched"
check "and not before its TTL has passed since the last touch" has_passed 2000 "$touched_ms"

# ---- silent mounts ----

check "the file of a killed mount goes" goes "$b/svc/killed"
check "the file of a frozen mount goes" goes "$b/svc/frozen"
kill -CONT "$frozen"
check "that mount says so when it is back" wait_until 30 error_says frozen "files with user.rgkv.owner were removed"
check "and registers again" own "$work/frozen/svc/frozen"

# ---- a new leader and moves ----

echo x >"$a/dir/timed"
set_ms=$(now_ms)
ttl 3 "$a/dir/timed"
victim=$(leader_of 101)
node_kill "$victim"
node_again "$victim"
join 102 && echo 101 >"$a/.ctrl/leave"
check "a TTL survives them" goes "$b/dir/timed"
check "and is not cut short" has_passed 3000 "$set_ms"
settled a
[ -z "${RGKVFS_FULL:-}" ] || wait_until 30 has_passed 12000 "$(now_ms)"
check_same "living mounts keep their files" "$(services)" "alive frozen"
check_fails "and report no loss" error_says a "were removed"

# ---- the operator, and an unmount ----

own "$work/ended/svc/ended"
line=$(grep '^/svc/ended ' "$b/.ctrl/locks")
check "an ephemeral file is listed" grep -qE "type=ephemeral +state=owned +host=$HOSTNAME " <<<"$line"
echo "end $(grep -o 'mount=[0-9a-f]*' <<<"$line")" >"$b/.ctrl/locks"
check "the operator removes it" goes "$b/svc/ended"
check "its mount says so" wait_until 30 error_says ended "were removed"

own "$work/ended/svc/taken" && setfattr -n user.rgkv.owner -v mount "$b/svc/taken"
own "$work/ended/svc/freed" && setfattr -x user.rgkv.owner "$b/svc/freed"
own "$work/ended/root-file"
mount_stop ended
mount_stop a
check "an unmount removes the files" goes "$b/root-file"
check "also after an upgrade" goes "$b/svc/alive"
check_same "files with another owner or none stay" "$(services)" "freed frozen taken"
silent=$(grep -ho 'mount [0-9a-f]* on .* ephemeral files' "$work"/node?.log "$work"/logs/* | cut -d' ' -f2 | sort -u)
check_same "only two mounts had to expire" "$(wc -l <<<"$silent")" 2
done_testing
