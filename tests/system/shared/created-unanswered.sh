#!/bin/bash
# An open(2) that fails after it has created its file reports an unknown outcome, never "nothing was changed". The
# kernel checks the new file's mode with a request of its own, and here the cluster stops before that request.
. "${top_srcdir:-.}/tests/lib/lib.sh" || exit 1
limit 120
library=$(realpath -e "$builddir/tests/tools/late_reply.so") || die "make daemon-programs builds late_reply.so"
cluster_start 1
mount_start other || exit 1
join_all 101 || exit 1
echo old >"$work/other/old"
export RGKV_LATE_REPLY=$work/armed RGKV_LATE_CALL=create
mount_env=(env "LD_PRELOAD=$library" "ASAN_OPTIONS=${ASAN_OPTIONS:+$ASAN_OPTIONS:}verify_asan_link_order=0")
mount_start late cache=none,timeout=5 || exit 1
pid=$(mount_pid late)

is_stopped() { [[ $(ps -o state= -p "$pid") == T ]]; }

# open_fails NAME DD-OPTION…: creates the file, and kills the node between the creation and the check of the mode.
open_fails() {
    local opener
    : >"$RGKV_LATE_REPLY"
    LC_ALL=C dd if=/dev/null "of=$work/late/$1" "${@:2}" 2>"$work/$1.err" &
    opener=$!
    wait_until 20 is_stopped || die "the mount does not stop at its reply"
    node_kill 1
    kill -CONT "$pid"
    wait "$opener"
    check "$1: the open has an unknown outcome" grep -q "failed to open.*Connection timed out" "$work/$1.err"
    check "$1: the error file says why" grep -q " /$1 ETIMEDOUT .*may or may not exist" "$work/late/.ctrl/error"
}
restart() {
    node_start 1
    wait_until 30 test -e "$work/late/old" || die "the cluster does not come back"
}

open_fails exclusive conv=excl
restart
check "the exclusive file exists" wait_until 20 test -e "$work/other/exclusive"

open_fails buffered
restart

exec 3<"$work/late/old"
node_kill 1
check_errno EHOSTDOWN "the fstat of another file changes nothing, and says so" stat - <&3
exec 3<&-
done_testing
