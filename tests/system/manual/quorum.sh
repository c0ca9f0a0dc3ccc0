#!/bin/bash
# The steps of rgkv-quorum(7) in their order, and the first commands of rgkv-recovery(7). Machine 3 is lost with a
# change that the others lack: machine 2 was down, and machine 1 has lost its disk.
. "${top_srcdir:-.}/tests/lib/manual-lib.sh" || exit 1
limit 400
three_machines
cd "$work" || exit 1

# on_machine I: the commands from now on find this node's data in /var/lib/rgkv.
on_machine() { ln -sfn "$work/node$1" /var/lib/rgkv; }
copies_of() { find "node$1/replicas" -maxdepth 1 -name '101-*' | wc -l; }
has_stored() { grep -rqa "$2" "node$1"/replicas/101-*; } # I TEXT
is_healthy() { [ "$(grep -v change= "$m/.ctrl/groups/101/members" | grep -c role=voter)" = 3 ] && is_sound; }

mkdir /mnt/kv/etc && echo early-marker >/mnt/kv/etc/note
for i in 1 2 3; do wait_until 20 has_stored $i early-marker || die "node $i lacks the file"; done
node_kill 2
echo late-marker >/mnt/kv/etc/late
node_kill 3
node_kill 1
rm -r node1/replicas/101-*/wal
node_again 2
on_machine 2

# ---- the outage ----

LC_ALL=C mkdir /mnt/kv/etc/waiting 2>said &
caller=$!
must wait_until 30 grep -q path=/etc /mnt/kv/.ctrl/mount/inflight
must wait_until 60 grep -x '101 down' /mnt/kv/.ctrl/health
check "the control files answer during the outage" types recovery/something-hangs
check "they name the group" printed '^101 down$'
check "and the call that waits" printed '^[0-9]+ op=[a-z]+ path=/etc.* age_us=[0-9]+'
echo all >/mnt/kv/.ctrl/mount/abort
wait $caller
check "which can be ended" grep -q "Operation canceled" said
run_example recovery/intro >typed
check "status says that the cluster is down" printed '^down: '
check "it numbers the remedies" printed '^ +1\. '
check "and marks the one that can lose data" printed 'MAY LOSE DATA'

check "files are read without a quorum" types quorum/reading-files-without
check_same "as this machine has them" "$(cd root/rescued && grep -r .)" note:early-marker
check "the stale copy is unmounted" no_match ' /mnt/stale ' /proc/self/mounts

# ---- the recovery ----

node_again 1
check_status 1 "recover does not act without a confirmation" eval 'run_example quorum/group-down-1 >typed </dev/null'
check "it leaves the controller alone" printed '^The controller works, and is left alone\.$'
check "it names the best copy" printed '^Group 101 is down, and can continue on .*10\.0\.0\.2:7400'
check "and the unreachable machine" printed '10\.0\.0\.3:7400\)?: unreachable$'
check "it warns of a loss" printed 'MAY BE LOST: changes of files that .*10\.0\.0\.2:7400.* has missed'
check "the recovery is confirmed" types quorum/group-down-2
check "it has worked" printed 'All groups work again'
check_same "with the files of machine 2" "$(cd /mnt/kv/etc && grep -r .)" note:early-marker

check "status has a notice" wait_until 30 status_prints 'echo recovery >'
check "which is acknowledged" types quorum/group-down-3
has_no_notice() { status_prints 'echo recovery >'; [ $? = 1 ]; }
check "and disappears" wait_until 30 has_no_notice

# ---- the old copy ----

node_again 3
on_machine 3
check "the machines get new copies" wait_until 90 is_healthy
check "machine 3 keeps its old one" wait_until 30 status_prints '10\.0\.0\.3(:7400)? keeps an old copy of group 101'
check "the old copy is exported" types quorum/reading-old-copy-1
check "the command prints the manual's line" \
    grep -qF "$(example quorum/reading-old-copy-2 | sed "$own_paths")" typed
check "which mounts the duplicate" types quorum/reading-old-copy-2
before_cleanup() { umount -l /mnt/old 2>/dev/null; }
check "it has the lost change" wait_until 30 grep -qx late-marker /mnt/old/etc/late
check "which can be copied back" cp /mnt/old/etc/late /mnt/kv/etc
check "the duplicate is unmounted and deleted" types quorum/reading-old-copy-3
check "nothing is left of it" prints_nothing find srv/old -mindepth 1

check_same "the machine has two copies" "$(copies_of 3)" 2
# The command asks on a terminal.
touch confirmed
check "the old one is discarded" logged python3 "$top_srcdir/tests/lib/confirm_later.py" confirmed \
    "$(command -v bash)" -ec "$(example quorum/old-copy-kept)"
check_same "it is deleted" "$(copies_of 3)" 1
is_forgotten() { status_prints '10\.0\.0\.3(:7400)? keeps an old copy'; [ $? = 1 ]; }
check "its line disappears from status" wait_until 30 is_forgotten
check "status ends the procedure" types recovery/intro
check "with the word for a healthy cluster" printed '^sound: '
umount /mnt/kv
done_testing
