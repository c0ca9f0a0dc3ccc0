#!/bin/bash
# Samba shows scheduled snapshots as previous versions, with the share of rgkv-backup(7). It needs Debian's samba,
# samba-vfs-modules and smbclient, and is part of `make check-long`.
. "${top_srcdir:-.}/tests/cluster/backup-lib.sh" || exit 1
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
    wait_until 20 is_newer "$before"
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

{
    printf '[global]\ninterfaces = 127.0.0.1\nbind interfaces only = yes\nlog file = %s\n' "$work/samba/log"
    for name in "private dir" "lock directory" "state directory" "cache directory" "pid directory" "ncalrpc dir"; do
        echo "$name = $work/samba"
    done
    block "Previous versions in Windows" 1
} >"$work/smb.conf"
printf 'secret\nsecret\n' | smbpasswd -c "$work/smb.conf" -s -a root >/dev/null || die "smbpasswd"
# The namespace ends all of Samba's processes with the first.
unshare --pid --fork --kill-child smbd --foreground -s "$work/smb.conf" </dev/null >"$work/samba/out" 2>&1 &
node_pid[samba]=$!
disown

smb() { smbclient -s "$work/smb.conf" -U root%secret -E //127.0.0.1/projects -c "$1" 2>"$work/smb.out"; }
content() { rm -f "$work/got" && smb "get $1 $work/got" && cat "$work/got"; }
wait_until 30 smb ls || die "Samba does not answer: $(cat "$work/smb.out" "$work/samba/out")"
check_same "Samba serves the live file" "$(content sub/file)" live
smb "allinfo sub/file"
check_same "it lists the scheduled snapshots as versions" "$(grep -o '^@GMT.*' "$work/smb.out" | sort)" \
    "$(scheduled)"
check_same "it serves the first version" "$(content "$first/sub/file")" first
check_same "and the second" "$(content "$second/sub/file")" second
check_same "and a file that was deleted" "$(content "$first/gone")" deleted
done_testing
