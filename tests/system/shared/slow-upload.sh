#!/bin/bash
# A large file that stays open keeps its upload, although its writer fills no further piece (P27).
# The short form hurries the renewals. RGKVFS_FULL=1 leaves them at their real pace.
. "${top_srcdir:-.}/tests/lib/cluster-lib.sh" || exit 1
limit 600

# The shell itself must not hold the file, because each child that closes a copy of the descriptor could commit it.
open_log() {
    mkfifo "$work/lines"
    dd if="$work/lines" of="$work/a/log" bs=64k status=none &
    writer=$!
    exec 3>"$work/lines"
}
log() { tee -a "$work/expected" >&3; }
pieces() { awk '/^rgkv_node_requests_total.*stage_write/ { n = $2 } END { print n + 0 }' "$work/b/.ctrl/metrics"; }
has_pieces() { [ "$(pieces)" -ge "$1" ]; }

hold_timers
patience_s=100
[ -n "${RGKVFS_FULL:-}" ] || { : >"$RGKV_HELD/hurry" && patience_s=30; }
nodes_start 1
mount_start a commit=close && mount_start b && join_all 101 || exit 1

open_log
head -c 3333333 /dev/urandom | log
check "the mount renews the upload" wait_until "$patience_s" has_pieces 15

# A renewal times out, and the node applies it afterwards.
echo timeout=1 >"$work/a/.ctrl/mount/options"
node_stop 1
for name in first second; do check_fails "the $name call in an outage fails" mkdir "$work/a/$name"; done
echo timeout=30 >"$work/a/.ctrl/mount/options"
node_continue 1
check "the outage ends" wait_until 30 mkdir -p "$work/a/third"
check_fails "no renewal shows the unfinished file" test -s "$work/b/log"
echo "one more line" | log # This late write makes the file visible (rgkv-calls(7)), so it follows the check.
exec 3>&-
check "close succeeds" wait "$writer"
check "the file is whole" cmp "$work/expected" "$work/b/log"
done_testing
