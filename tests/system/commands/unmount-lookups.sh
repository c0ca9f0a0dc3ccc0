#!/bin/bash
# When the kernel forgets the names of the control files, a child process of the mount looks them up again.
# An unmount during these lookups succeeds.
. "${top_srcdir:-.}/tests/lib/volume-cases-lib.sh" || exit 1
has strace "slow lookups" || exit 77
limit 120
mount_env=(env "ASAN_OPTIONS=${ASAN_OPTIONS:-}:detect_leaks=0") # The leak check fails under strace.
one_group
cd "$work" || exit 1

# slow_down MOUNT [STRACE_OPTION…]: delays each reply by 0.1 s, traces into MOUNT.trace, and sets `pid`.
slow_down() {
    pid=$(mount_pid "$1")
    strace -f -o "$1.trace" -p "$pid" -e trace=writev,open_tree,%%stat -e inject=writev:delay_enter=100000 "${@:2}" \
        2>"$1.strace" &
    wait_until 20 grep -q attached "$1.strace" || die "strace does not attach: $(cat "$1.strace")"
}

# start_lookups MOUNT [STRACE_OPTION…]: a remount makes the kernel forget names, as a shortage of memory does.
start_lookups() {
    slow_down "$@"
    mount -i -o remount,rw "$work/$1" || die "no remount"
    wait_until 20 grep -qF .ctrl/error "$1.trace" || die "the lookups do not start"
}

unmounts() { umount -ic "$work/$1" && unset "mounted[$1]" && wait_until 20 process_gone "$pid"; }

mount_start shared
start_lookups shared
check "a shared mount is unmounted, and ends" unmounts shared

volume_start v v
start_lookups v
check "rgkvfs umount releases a volume" volume_stop v

volume_start bound bound
mount --mkdir --bind bound bind && mounted[bind]=1
start_lookups bound
check "rgkvfs umount still reports a bind" says 1 "still mounted at" volume_stop bound
check "the mount's process ends when the bind is unmounted" unmounts bind

# The kernel refuses open_tree(2) to an ordinary user in this way.
unprivileged=(-e inject=open_tree:error=EPERM)

mount_start plain
start_lookups plain "${unprivileged[@]}"
check "an unprivileged mount looks up all names" wait_until 20 grep -qF .ctrl/mount/abort plain.trace

volume_start lost lost
echo "end lost" >a/.ctrl/volumes
wait_until 20 grep -q "is lost" lost/.ctrl/error || die "the volume is not lost"
slow_down lost "${unprivileged[@]}"
mount -i -o remount,rw "$work/lost" || die "no remount"
check "a lost volume keeps its control files" test -e lost/.ctrl/error
check "a lost volume is unmounted, even if its mount is unprivileged" unmounts lost
done_testing
