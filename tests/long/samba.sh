#!/bin/bash
# Samba shows scheduled snapshots as previous versions, with the share of rgkv-samba(7), and keeps the permissions of
# Windows, with another share of that page. It needs samba, samba-vfs-modules and smbclient, and is part of
# `make check-long`.
. "${top_srcdir:-.}/tests/lib/backup-lib.sh" || exit 1
PATH=$PATH:/usr/sbin
command -v smbd >/dev/null && command -v smbclient >/dev/null || skip "samba and smbclient are not installed"
limit 120

new_cluster
mkdir -p /mnt/kv/projects/sub "$work/samba"
scheduled() { find /mnt/kv/.snapshots -maxdepth 1 -name "@*" -printf "%f\n" | sort; }
is_newer() { [ "$(scheduled | tail -n 1)" != "$1" ]; }
# Prints the name of a snapshot that the schedule takes now.
scheduled_snapshot() {
    local before
    before=$(scheduled | tail -n 1)
    echo "every 1s keep 100" >/mnt/kv/.ctrl/schedule
    must wait_until 20 is_newer "$before"
    echo off >/mnt/kv/.ctrl/schedule
    mkdir /mnt/kv/.snapshots/wait && rmdir /mnt/kv/.snapshots/wait # It waits for a snapshot that is pending.
    scheduled | tail -n 1
}
echo first >/mnt/kv/projects/sub/file
echo deleted >/mnt/kv/projects/gone
first=$(scheduled_snapshot)
echo second >/mnt/kv/projects/sub/file
rm /mnt/kv/projects/gone
second=$(scheduled_snapshot)
echo live >/mnt/kv/projects/sub/file
mkdir /mnt/kv/.snapshots/by-hand

chmod 755 "$work"
mount_start lists acl,allow_other && mount_start volume volume=db,allow_other || exit 1
mkdir "$work/lists/share" "$work/volume/share"
# acl_share MOUNT: the share of rgkv-samba(7), under the name of that mount.
acl_share() { example samba/windows-permissions | sed "s/^\[share\]/[$1]/; s,/mnt/kv,$work/$1,"; }

{
    printf '[global]\ninterfaces = 127.0.0.1\nbind interfaces only = yes\nlog file = %s\n' "$work/samba/log"
    for name in "private dir" "lock directory" "state directory" "cache directory" "pid directory" "ncalrpc dir"; do
        echo "$name = $work/samba"
    done
    example samba/previous-versions-windows
    acl_share lists
    acl_share volume
} >"$work/smb.conf"
for user in root daemon; do
    printf 'secret\nsecret\n' | smbpasswd -c "$work/smb.conf" -s -a $user >/dev/null || die "smbpasswd"
done
# The namespace ends all of Samba's processes with the first.
unshare --pid --fork --kill-child smbd --foreground -s "$work/smb.conf" </dev/null >"$work/samba/out" 2>&1 &
node_pid[samba]=$!
disown

share=projects user=root
smb() { smbclient -s "$work/smb.conf" -U "$user%secret" -E "//127.0.0.1/$share" -c "$1" 2>"$work/smb.out"; }
content() { rm -f "$work/got" && smb "get $1 $work/got" && cat "$work/got"; }
wait_until 30 smb ls || die "Samba does not answer: $(cat "$work/smb.out" "$work/samba/out")"
check_same "Samba serves the live file" "$(content sub/file)" live
smb "allinfo sub/file"
check_same "it lists the scheduled snapshots as versions" "$(grep -o '^@GMT.*' "$work/smb.out" | sort)" \
    "$(scheduled)"
check_same "it serves the first version" "$(content "$first/sub/file")" first
check_same "and the second" "$(content "$second/sub/file")" second
check_same "and a file that was deleted" "$(content "$first/gone")" deleted

permissions() { smbcacls -s "$work/smb.conf" -U root%secret "//127.0.0.1/$share" "$@"; }
echo text >"$work/text"
for share in lists volume; do
    user=root
    check "$share: Windows makes a directory" smb "mkdir d"
    check "$share: and gives it to two users" permissions d --set \
        "ACL:root:ALLOWED/OI|CI/FULL,ACL:daemon:ALLOWED/OI|CI/READ"
    check "$share: a file is stored in it" smb "put $work/text d/f"
    check "$share: Samba has kept its own list" grep -q NTACL <(getfattr -m- "$work/$share/share/d/f" 2>&1)
    check "$share: Windows sees the inherited entry" grep -q 'daemon:ALLOWED/.*READ' <(permissions d/f)
    check "$share: and so does Linux" grep -q '^user:daemon:r-x' <(getfacl -p "$work/$share/share/d/f")
    user=daemon
    check_same "$share: the second user reads" "$(content d/f)" text
    check_fails "$share: but does not write" smb "put $work/text d/f"
done
done_testing
