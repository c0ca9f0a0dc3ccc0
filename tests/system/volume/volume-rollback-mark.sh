#!/bin/bash
# The plug-in starts no volume whose rollback is unfinished, `status` names the command that finishes the rollback, and
# the volume can be deleted.
. "${top_srcdir:-.}/tests/lib/plugin-lib.sh" || exit 1
. "$top_srcdir/tests/lib/free-space-lib.sh" || exit 1
has strace "an interrupted rollback" || exit 77
limit 240
machines_make 1
on 1 mount -t tmpfs -o size=4g tmpfs /var/lib || skip "no tmpfs"
with_dictated_space plugins_start

is_marked() { run 1 volume list "$1" && grep -q "does not start" "$work/out"; }
evict() { run 1 evict "$1" /mnt/kv; } # That saves the wait for the lease.
# interrupt NAME: kills a rollback as it prints its line about the undo. By then the volume is marked as unfinished.
interrupt() {
    ASAN_OPTIONS=${ASAN_OPTIONS:-}:detect_leaks=0 on 1 sh -c 'strace -o /dev/null -P /run/marked -e trace=write \
        -e inject=write:signal=KILL:when=1 "$@" >/run/marked' - "$rgkvfs" volume rollback "$1@good" 2>/dev/null
    is_marked "$1" || die "the rollback of $1 was not interrupted"
}
status_has() { run 1 status; grep -qF "$1" "$work/out"; }

for name in db web; do
    run 1 volume create $name shared="$([ $name = web ] && echo true || echo false)" || die "no volume"
    on 1 sh -c "cd /mnt/kv/$name && for i in \$(seq 20); do echo good >\$i; done"
    run 1 volume snapshot $name@good || die "no snapshot"
    on 1 sh -c "cd /mnt/kv/$name && for i in \$(seq 20); do echo bad >\$i; done"
    interrupt $name
    evict $name
    check "$name does not start" refuses "rgkvfs volume rollback $name@good" 1 Mount "$(named $name one)"
    check "and has no mount point" is_gone 1 $name
    check "status names the command" wait_until 30 status_has "rgkvfs volume rollback $name@good"
done
says 0 "sound: the rollback of the volume" 1 check
check_errno EROFS "a mount of the cluster writes nothing there" on 1 touch /mnt/kv/web/1
check "a copy can be made" on 1 cp -a /mnt/kv/web /mnt/kv/copy
check "and has no mark" put 1 copy/1 changed

check "the volume gets a limit" run 1 volume set web size=1M
check "the command goes on" run 1 volume rollback web@good
check "which ends the warning" wait_until 30 eval '! status_has web@good'

# On a full disk the cluster cannot record that an owner is silent, so the killed command's lease still looks fresh in
# the store.
on 1 sh -c 'for file in /mnt/kv/web/*; do echo bad >$file; done'
interrupt web # The dead command stays the owner.
dictate_free 12 "$(data_of 1)"
is_full() { ! on 1 dd if=/dev/zero of=/mnt/kv/probe bs=100K count=1 oflag=sync 2>/dev/null; }
check "the disk is full" wait_until 30 is_full
check "status names the command then, too" wait_until 30 status_has "rgkvfs volume rollback web@good"
check "the dead owner ends, and files can be deleted" wait_until 30 on 1 sh -c 'rm /mnt/kv/web/1?'
restore_free "$(data_of 1)"
check "room returns" wait_until 60 put 1 probe room
check "and the command goes on" wait_until 30 run 1 volume rollback web@good
check "the volume starts then" container_start 1 web one
check_same "with the files of the snapshot" "$(inside one 'cat /mnt/data/* | uniq -c | xargs')" "20 good"
container_stop one

check "an unfinished volume is renamed" run 1 volume rename db old
check "and is still unfinished" is_marked old
check "it is removed" run 1 volume remove old
check "which ends the warning" wait_until 30 eval '! status_has rollback'
# The test edits the two deadlines in the record, since it cannot wait for seven days.
on 1 sh -c "sed -i -E 's/(\"(expires_s|delete_logged_s)\": )[0-9]+/\\10/g' /mnt/kv/.volumes/.removed-old-*"
plugin_stop 1
plugin_start 1
check "and the plug-in deletes it" wait_until 60 on 1 sh -c '! ls -d /mnt/kv/.removed-old-* 2>/dev/null >&2'
done_testing
