#!/bin/bash
# rgkvfs notify with a warning that flickers, a full disk and a command that hangs. Plain files stand in for the mount.
# With RGKVFS_FULL=1 the script also waits for the command's time limit of two minutes.
# shellcheck disable=SC2016 # The command's shell expands it.
. "${top_srcdir:-.}/tests/lib/lib.sh" || exit 1
limit 300
[ "$(id -u)" = 0 ] || skip "this needs root"
cd "$work" || exit 1
mkdir -p kv/.ctrl/json run disk
"$rgkvfs" --version >kv/.ctrl/version
state=kv/.ctrl/json/state
export STATE_DIRECTORY=$work/state RUNTIME_DIRECTORY=$work/run

calm() { echo '{"state": "sound", "summary": "sound: calm", "problems": [], "warnings": []}'; }
warned() { calm | sed 's/\[\]}/[{"kind": "volume_nearly_full", "subject": "db", "text": "db is nearly full"}]}/'; }
# run: prints the exit status, and the subject that was sent.
run() {
    : >sent
    "$rgkvfs" notify ./kv -- sh -c 'echo "$RGKVFS_SUMMARY" >sent' >said 2>&1
    echo "$?$(sed 's/^/ /' sent)"
}

# ---- a changed warning is read twice ----

calm >$state
check_same "the first run reports" "$(run)" "0 sound: calm"
mv $state later && mkfifo $state
{ warned && mv later $state; } >$state & # The read ends only after the rename.
check_same "a warning that one look sees is not reported" "$(run)" 0
warned >$state
check_same "one that stays is the subject" "$(run)" "0 sound: db is nearly full (1 warning)"

# ---- a command that hangs ----

hang() { exec "$rgkvfs" notify ./kv -- sh -c 'flock child sh -c "touch began; sleep 500"; :' >said 2>&1; }
rm state/sent
hang &
check "the command begins" wait_until 20 test -e began
kill $!
check "its children end with the run" wait_until 20 flock -n child true
if [ "${RGKVFS_FULL:-}" = 1 ]; then
    (hang)
    check_same "a command has two minutes" "$? $(grep -c 'killed after two minutes' said)" "1 1"
    check "and so have its children" wait_until 20 flock -n child true
fi
calm >$state
check_same "the next run reports" "$(run)" "0 sound: calm"

# ---- a full disk ----

for lack in size=8k nr_inodes=2; do
    mount -t tmpfs -o "$lack" tmpfs disk || die "no tmpfs"
    head -c 8k /dev/zero >disk/filler
    STATE_DIRECTORY=$work/disk/state
    check_same "$lack: a full disk gets one report" "$(run), $(run)" "0 sound: calm, 0"
    mount -o remount,size=1m,nr_inodes=9 disk
    check_same "$lack: and none when it has room again" "$(run), $(run), $(ls run)" "0, 0, "
    umount disk
done
mount -t tmpfs -o ro tmpfs disk || die "no tmpfs"
check_same "a disk that has become read-only gets one report" "$(run), $(run)" "0 sound: calm, 0"
umount disk
done_testing
