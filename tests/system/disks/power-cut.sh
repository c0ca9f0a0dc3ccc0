#!/bin/bash
# Power cuts (B8, B14, B15, B18): every node has a file system of its own on a loop device; it is shut down under the running
# process, which drops everything that is not durable, renames and new files too; the process is killed, the file system mounted again
# (its journal replayed) and the node started. One node in turn, and all three at once, under load: everything acknowledged is there.
# Then the power goes while a node links, punches or removes extent files (P115): no byte is lost, and none leaks.
#
#     power-cut.sh [ROUNDS]     RGKVFS_FULL=1: 24
# In namespaces of its own: whoever makes one meanwhile would keep a copy of a file system that is to be shut down and gone.
. "${top_srcdir:-.}/tests/lib/own-net.sh"
ip link set lo up || exit 1
. "${top_srcdir:-.}/tests/lib/fault-lib.sh" || exit 1
. "$top_srcdir/tests/lib/extents-lib.sh"
. "$top_srcdir/tests/lib/free-space-lib.sh"
limit "$([ -n "$full" ] && echo 1200 || echo 400)"
rounds=${1:-${full:+24}}
rounds=${rounds:-3}
node_options=(--snapshot-bytes 200000)

disk_mount() { mount -o loop "$work/disk$1" "$work/node$1"; }
disk_make() {
    truncate -s 600M "$work/disk$1"
    mkfs.ext4 -q -F "$work/disk$1" && mkdir -p "$work/node$1" && disk_mount "$1"
}
unmount_all() { for i in 1 2 3; do umount -l "$work/node$i" 2>/dev/null; done; }

# power_off DIR…: the ioctl FS_IOC_SHUTDOWN without flushing the journal, on each.
power_off() {
    python3 - "$@" <<'PY'
import fcntl, os, struct, sys
fds = [os.open(d, os.O_RDONLY) for d in sys.argv[1:]]
for fd in fds: fcntl.ioctl(fd, 0x8004587d, struct.pack("I", 2))
PY
}

# cut I…: the power of these nodes goes at one moment; then it comes back.
cut() {
    local i dirs=()
    for i in "$@"; do dirs+=("$work/node$i"); done
    power_off "${dirs[@]}" || { fail "no power cut"; return 1; }
    for i in "$@"; do
        kill -KILL "${node_pid[$i]}" 2>/dev/null
        wait_until 20 node_gone "$i" || fail "node $i does not end"
        wait_until 20 umount "$work/node$i" || fail "unmounting the disk of node $i"
        disk_mount "$i" || fail "the disk of node $i cannot be mounted again"
        node_again "$i"
    done
}

mkdir "$work/try" && truncate -s 20M "$work/try.img" && mkfs.ext4 -q -F "$work/try.img" 2>/dev/null &&
    mount -o loop "$work/try.img" "$work/try" 2>/dev/null || skip "no loop devices here, or no mkfs.ext4"
umount "$work/try"

before_cleanup() { kill -KILL "${node_pid[@]}" 2>/dev/null; unmount_all; }
for i in 1 2 3; do disk_make "$i" || skip "no loop devices for three disks"; done
nodes_start 3
join_nodes 101 1 2 3 || exit 1
ledger_start load --workers 8 --value-bytes 3000 --timeout 60
for ((round = 1; round <= rounds; round++)); do
    ledger_progress load 150 || break
    case $((round % 3)) in
    0) cut 1 2 3 ;;
    1) cut "$(leader_number 101)" ;;
    2) cut $((round / 3 % 3 + 1)) ;;
    esac
    nothing_failed || break
done
ledger_progress load 150
ledger_stop load
ledger_check load --value-bytes 3000
for i in 1 2 3; do node_kill "$i"; done
for i in 1 2 3; do node_again "$i"; done
ledger_check load --value-bytes 3000
echo "$rounds power cuts, every third of all three nodes: $(ledger_said load); $(cat "$work/load.check")"

# ---- extents ----

revive() { with_dictated_space cut 1 2 3; }
node_options=("${extent_options[@]}")
revive
mount_start a timeout=60 && mount_start v volume=v,timeout=60 || exit 1
hurry_garbage 1 2 3
sync -f "$work"/node[123]
churn || die "the volume takes no file"
for n in 2 ${full:+1 3}; do
    for call in h ${full:+l s t u}; do
        check "the power goes at call $n of $call" meet_extent_fault 1 "$n" RGKV_FAULT_CALLS="$call" RGKV_FAULT_KILL="$n"
        check "all members come back" wait_until 60 members_are_up 3
        check "all extents are whole" copies_agree
    done
done
check "dead extents go" eventually has_no_dead_extents 1
revive # The index has forgotten those extents, so their holes must last.
check_nothing_leaks 1 2 3
done_testing
