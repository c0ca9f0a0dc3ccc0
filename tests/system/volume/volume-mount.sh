#!/bin/bash
# The life of a volume's mount: taking, waiting, calls that wait, upgrades, the end, and a loss.
. "${top_srcdir:-.}/tests/lib/volume-cases-lib.sh" || exit 1
limit 180
nodes_as_another_user
one_group
v=$work/v
mkdir "$work/second"
second() { "$rgkvfs" "$controllers" "$work/second" -o "$1"; }

# ---- one owner ----

volume_start v db
check_same "a new volume is an empty directory" "$(ls -A "$v")$(stat -c '%a %u' "$m/db")" "755 0"
check "it has no time-out" grep -qx "timeout hard" "$v/.ctrl/mount/options"
check "a second mount fails with the owner's host" says 32 "$(uname -n)" second volume=db,wait=0
: >"$m/plain"
check "a file is no volume" says 32 "a file has that name" second volume=plain
check "nor is the name of the snapshots" says 1 "would hide the snapshots" second volume=.snapshots
volume_start dash -x
check "evict takes any name after --" "$rgkvfs" evict -- -x "$m"
check "a mount that fails after taking" says 32 "could not be mounted" second volume=free,context=no-such-label
check "gives the volume back" volume_start free free wait=0
check "rgkvfs lock follows the volume's lease" "$rgkvfs" lock "$work/free/lock" true

mkdir "$work/next"
# ends_with COMMAND…: a mount that waits ends when the command that has started it is killed.
ends_with() {
    "$@" "$controllers" "$work/next" -o volume=db,wait=forever 2>"$work/cancelled.log" &
    local command=$! daemon
    wait_until 20 grep -q "waiting" "$work/cancelled.log" || return 1
    daemon=$(pgrep -n -f -- "rgkvfs $controllers $work/next ")
    mount_pids+=("$daemon")
    kill -TERM "$command"
    rm "$work/cancelled.log"
    wait_until 20 process_gone "$daemon"
}
check "a waiting mount ends with its command" ends_with "$rgkvfs"
ln -s "$rgkvfs" "$work/mount.rgkvfs"
check "and with mount(8)" ends_with bash -c '"$@"; exit' mount "$work/mount.rgkvfs"

"$rgkvfs" "$controllers" "$work/next" -o volume=db,wait=forever 2>"$work/next.log" &
waiter=$!
mounted[next]=1
check "a waiting mount says so" wait_until 20 grep -q "waiting" "$work/next.log"
echo queued >"$v/f"
umount "$v" && unset "mounted[v]"
check "umount(8) passes the volume on" wait "$waiter"
mount_pids+=("$(mount_pid next)")
check_same "with all changes" "$(cat "$work/next/f")" queued

echo signalled >"$work/next/f"
check "SIGTERM ends the mount" terminate "${mount_pids[-1]}"
volume_start v db wait=0
check_same "after it has stored and released the volume" "$(cat "$v/f")" signalled

# ---- credentials, remounts ----

mkdir "$m/web"
invite web web
volume_start web web "key=$work/keys/web"
echo "remove web" >"$m/.ctrl/keys"
wait_until 20 grep -q "key" "$work/web/.ctrl/health" || die "the credential is not revoked"
invite web web
echo invited >"$work/web/f" && sync "$work/web"
check_fails "a running mount exchanges a new invite" grep -q once "$work/keys/web"
check "a credential for the directory is enough" volume_stop web
check_same "to store its files" "$(cat "$m/web/f")" invited
check "but not for another one" says 32 "volume other" second "volume=other,key=$work/keys/web"

remount() { "$rgkvfs" "$controllers" "$work/free" -o "remount,$1"; }
check "a remount keeps the volume" says 32 "cannot change the option volume" remount volume=db
check "it may name it" remount volume=free,wait=forever,sync
check "and makes changes wait with sync" grep -qx "commit write" "$work/free/.ctrl/mount/options"

# ---- calls while the cluster is away ----

volume_start timed timed timeout=1,commit=write
stat "$work/timed/late" "$work/free/d" >/dev/null 2>&1
exec 7>>"$v/log" 8<"$v/f"
node_stop 1
check "a change is answered from memory" echo first >&7
mkdir "$work/free/d" &
maker=$!
check "but not with sync" wait_until 10 waits free mkdir
check_errno ETIMEDOUT "timeout= ends a call" mkdir "$work/timed/late"
sync "$v/log" &
killed=$!
check "fsync waits" wait_until 10 waits v fsync
kill -KILL "$killed"
check "and can be killed" wait_until 10 process_gone "$killed"
python3 -c 'import ctypes, signal, sys
signal.signal(signal.SIGTERM, lambda *_: None)
sys.exit(ctypes.CDLL(None).fsync(7))' &
handler=$!
wait_until 10 waits v fsync && kill -TERM "$handler" || fail "no fsync waits"
has_waited() { grep -qE ' op=fsync .* age_us=([4-9]|[0-9]{2})[0-9]{6} ' "$v/.ctrl/mount/inflight"; }
check "a signal with a handler does not end it" wait_until 20 has_waited
node_continue 1
check "it succeeds when the cluster is back" wait "$handler"
check "as the other call does" wait "$maker"
check "a change that timed out shows once it is stored" wait_until 20 test -d "$m/timed/late" -a -d "$work/timed/late"

# ---- an upgrade in place ----

exec 9<>"$v/removed"
echo nameless >&9
rm "$v/removed"
flock 8
node_stop 1
echo second >&7
check "an upgrade needs no cluster" says 0 "upgraded from" "$rgkvfs" upgrade "$v"
node_continue 1
echo third >&7
sync "$v"
check_same "it keeps the queue and open files" "$(xargs <"$m/db/log")" "first second third"
check_same "also removed ones" "$(dd if=/dev/fd/9 iflag=direct bs=4096 status=none)" nameless
check_fails "and locks" flock -n "$v/f" true
check "and the volume" says 32 "$(uname -n)" second volume=db,wait=0
exec 7>&- 9>&-

# ---- a loss ----

cat "$v/f" "$v/absent" >/dev/null 2>&1
echo "end db" >"$m/.ctrl/volumes"
check "the mount says that it is lost" wait_until 20 grep -q "volume db is lost" "$v/.ctrl/error"
check "cached pages are dropped" wait_until 10 python3 -c 'import os
try: os.pread(8, 1, 0)
except OSError: exit(0)
exit(1)'
check_errno EIO "stat fails" stat "$v/f"
check_errno EIO "a listing fails" ls "$v"
check_errno EIO "a change fails" mkdir "$v/d"
check "an upgrade" says 0 "upgraded from" "$rgkvfs" upgrade "$v"
check_errno EIO "does not bring it back" cat "$v/f"
check "other volumes go on" touch "$work/free/f"
exec 8<&-
check "rgkvfs umount reports the loss" says 1 "was lost" "$rgkvfs" umount "$v"

# ---- the embedded store ----

controllers=none
volume_start e db "data=$work/data"
echo synced >"$work/e/f" && sync "$work/e"
kill -KILL "${mount_pids[-1]}"
umount -l "$work/e"
volume_start e db "data=$work/data,wait=0"
check_same "the embedded store waits for no dead owner" "$(cat "$work/e/f")" synced
echo queued >"$work/e/f"
volume_stop e
mount_start e "data=$work/data"
check_same "its node ends after the queue" "$(cat "$work/e/db/f")" queued
done_testing
