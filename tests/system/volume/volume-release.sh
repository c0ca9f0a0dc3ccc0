#!/bin/bash
# In an outage, rgkvfs umount waits for the release of a volume whose changes are all stored.
# A mount for which no command waits gives the release up.
. "${top_srcdir:-.}/tests/lib/volume-cases-lib.sh" || exit 1
limit 120
one_group
cd "$work" || exit 1

# start_unmount MOUNT: returns when the command, which is $! then, has waited for three seconds.
start_unmount() {
    "$rgkvfs" umount "$work/$1" 2>"$1.out" &
    wait_until 20 grep -q waiting "$1.out" || die "the unmount of $1 does not wait"
    unset "mounted[$1]"
}

declare -A pid
for name in awaited replaced interrupted plain; do
    volume_start $name $name
    pid[$name]=$(mount_pid $name)
done
volume_start limited limited timeout=3
node_kill 1

start_unmount awaited
awaited=$!
start_unmount replaced
replaced=$!
start_unmount interrupted
kill $!
umount -ic "$work/plain" && unset "mounted[plain]"
check "timeout= ends the wait with a failure" says 1 "the release is not confirmed" volume_stop limited
check "a mount ends if its command was interrupted" wait_until 40 process_gone "${pid[interrupted]}"
check "a mount ends after umount(8)" wait_until 40 process_gone "${pid[plain]}"
check "the first command still waits" kill -0 "$awaited"
check "its mount says why it refuses an upgrade" \
    says 1 "the mount is ending" "$rgkvfs" upgrade --same-path --program /bin/true

kill -STOP "${pid[replaced]}"
node_start 1
check "the command succeeds when the cluster is back" wait "$awaited"
check "a shared mount can write to the volume then" touch a/awaited/f

volume_start next replaced
kill -CONT "${pid[replaced]}"
check "the command also succeeds if another mount has taken the volume" wait "$replaced"
check "the late release leaves the new owner alone" dd if=/dev/zero of=next/f count=1 conv=fsync status=none
done_testing
