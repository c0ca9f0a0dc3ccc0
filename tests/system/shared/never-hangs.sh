#!/bin/bash
# A hung cluster hangs nobody who cannot be interrupted: with every node stopped, and with a network that swallows everything (in a network
# namespace of the test's own), waits end by signals, by the control tree and by umount; what waits in a `hard` mount goes on by itself.
if [ -z "${RGKV_OWN_NETWORK:-}" ] && [ "$(id -u)" = 0 ] && unshare -n true 2>/dev/null && command -v ip >/dev/null; then
    RGKV_OWN_NETWORK=1 exec unshare -n -- bash "$0" "$@"
fi
[ -z "${RGKV_OWN_NETWORK:-}" ] || ip link set lo up || exit 1
. "${top_srcdir:-.}/tests/lib/cluster-lib.sh" || exit 1
limit "$([ -n "${RGKVFS_FULL:-}" ] && echo 600 || echo 110)"
node_options=(--insecure) # With a secret the mounts would use local sockets, which nft cannot cut.
nodes_start 3
mount_start a || exit 1
mount_start hard hard || exit 1
mount_start held hard || exit 1
join_all 101 || exit 1
c=$work/a/.ctrl
echo value >"$work/a/x"
mkdir "$work/a/dir"

now_ms() { date +%s%3N; }
# within MS WHAT COMMAND…: the command ends, with whatever status, before so many milliseconds.
# A busy machine that runs all tests has its own delays: three times as long is not "hangs" yet (RGKVFS_FULL=1: as promised).
slack=$([ -n "${RGKVFS_FULL:-}" ] && echo 1 || echo 3)
within() {
    local ms=$(($1 * slack)) what=$2 start took
    shift 2
    start=$(now_ms)
    "$@" >/dev/null 2>&1
    took=$(($(now_ms) - start))
    checks=$((checks + 1))
    [ "$took" -le "$ms" ] || fail "$what: $took ms, at most $ms are allowed ($*)"
}

# quick FILE: read by one process, ten times; the best must be below 20 ms (the process itself is not counted, and others use this machine).
quick() {
    python3 - "$1" <<'PY'
import os, sys, time
best = 1e9
for _ in range(10):
    t = time.monotonic()
    fd = os.open(sys.argv[1], os.O_RDONLY)
    while os.read(fd, 1 << 16): pass
    os.close(fd)
    best = min(best, time.monotonic() - t)
print(f"{sys.argv[1].split('/.ctrl/')[1]}: {best * 1000:.2f} ms")
sys.exit(best > 0.020)
PY
}

waiting() { grep -q "op=$1" "$c/mount/inflight"; }
hard_waiting() { [ "$(grep -c "path=/${2:-[^.]}" "$work/hard/.ctrl/mount/inflight")" -ge "$1" ]; }

# what must hold while nobody answers
dead() {
    within 1500 "KILL after 1 s ends cat" timeout -s KILL 1 cat "$work/a/x"
    within 1500 "KILL after 1 s ends ls of a directory" timeout -s KILL 1 ls "$work/a/dir"
    within 1500 "KILL after 1 s ends a listing of the root" timeout -s KILL 1 ls "$work/a"
    within 1500 "KILL after 1 s ends a write" timeout -s KILL 1 bash -c "echo y > '$work/a/y'"
    within 1500 "KILL after 1 s ends stat on the hard mount" timeout -s KILL 1 stat "$work/hard/x"
    local reader start
    for signal in INT TERM HUP; do
        # in the background of a shell INT is ignored, under nohup HUP is
        python3 -c 'import os, signal, sys
for s in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP): signal.signal(s, signal.SIG_DFL)
os.execvp(sys.argv[1], sys.argv[1:])' cat "$work/a/x" >/dev/null 2>&1 &
        reader=$!
        wait_until 5 waiting "[a-z]* path=/x" || fail "cat does not wait"
        start=$(now_ms)
        kill -"$signal" "$reader"
        wait "$reader" 2>/dev/null
        check "$signal ends a waiting cat at once ($(($(now_ms) - start)) ms)" test $(($(now_ms) - start)) -le $((300 * slack))
    done
    check "health answers at once" quick "$c/health"
    check "inflight answers at once" quick "$c/mount/inflight"
    check "error answers at once" quick "$c/error"
    check "stats answer at once" quick "$c/mount/stats"
    within 300 "listing of the control tree" ls "$c"
    # abort, one by its number and all
    cat "$work/a/x" >/dev/null 2>"$work/one.err" &
    reader=$!
    wait_until 5 waiting "[a-z]* path=/x" || fail "cat does not wait"
    start=$(now_ms)
    awk '/path=\/x/ { print $1; exit }' "$c/mount/inflight" >"$work/id"
    check "abort by number" bash -c "cat '$work/id' > '$c/mount/abort'"
    wait "$reader"
    check "ended by abort ($(($(now_ms) - start)) ms)" grep -q "Operation canceled" "$work/one.err"
    for i in 1 2 3 4 5; do stat "$work/hard/x$i" >/dev/null 2>"$work/all.err$i" & echo $! >>"$work/all.pids"; done
    wait_until 5 hard_waiting 5 'x[1-5] ' || fail "five calls do not wait on the hard mount"
    check "abort all" bash -c "echo all > '$work/hard/.ctrl/mount/abort'"
    # shellcheck disable=SC2046
    wait $(cat "$work/all.pids")
    check_same "five were ended" "$(cat "$work"/all.err? | grep -c "Operation canceled")" 5
    rm -f "$work"/all.err? "$work/all.pids"
    # The mount keeps reading the root's attributes in the background, for no program.
    check_same "nothing waits any more" "$(grep -vcE 'path=/.ctrl|op=getattr path=/ ' "$work/hard/.ctrl/mount/inflight")" 0
}

# While a name is made the kernel holds its directory, and a first lookup beside that waits with it: the control files must not.
hold_root() {
    bash -c "echo x > '$work/$1/new'" 2>/dev/null &
    local writer=$! start
    start=$(now_ms)
    wait_until 5 grep -q 'path=/new' "$work/$1/.ctrl/mount/inflight" || fail "the creation does not wait"
    check "the control files are reached beside a creation that waits" test $(($(now_ms) - start)) -le $((1000 * slack))
    check "health, too" quick "$work/$1/.ctrl/health"
    mount -i -o remount,rw "$work/$1" # then the kernel forgets names, as when memory is short
    within 6000 "also after the kernel forgot their names" cat "$work/$1/.ctrl/health"
    check "abort ends it" bash -c "echo all > '$work/$1/.ctrl/mount/abort'"
    wait "$writer"
    within 2000 "umount" umount "$work/$1"
    unset "mounted[$1]"
}

# The kernel may forget the control files again while the mount looks them up. That takes some 40 rounds to happen.
forget_repeatedly() {
    local round writer reader
    for ((round = 1; round <= $2; round++)); do
        bash -c "echo x > '$work/$1/new'" 2>/dev/null &
        writer=$!
        wait_until 5 grep -q 'path=/new' "$work/$1/.ctrl/mount/inflight" || fail "the creation does not wait"
        cat "$work/$1/.ctrl/health" >/dev/null
        mount -i -o remount,rw "$work/$1"
        cat "$work/$1/.ctrl/health" >/dev/null &
        reader=$!
        wait_until 20 process_gone "$reader" || { abort_mounts; die "round $round: the control files stay unreachable"; }
        echo all >"$work/$1/.ctrl/mount/abort"
        wait "$writer"
    done
}

# hard_begin: calls that wait for the cluster to come back (one in the mount, one perhaps in the kernel behind it); hard_end MS: they went on within so long after it did.
hard_begin() {
    ( echo again >"$work/hard/later$1" && echo done >"$work/hard.write" ) &
    ( cat "$work/hard/x" >"$work/hard.read" ) &
    wait_until 10 hard_waiting 1 || fail "the hard mount's calls do not wait"
}
hard_over() { [ -s "$work/hard.write" ] && [ -s "$work/hard.read" ]; }
hard_end() {
    local start
    start=$(now_ms)
    wait_until 10 hard_over || fail "hard calls do not go on"
    echo "hard calls went on after $(($(now_ms) - start)) ms"
    check "hard calls go on within $((2 * slack)) s" test $(($(now_ms) - start)) -le $((2000 * slack))
    check_same "what was read" "$(cat "$work/hard.read")" value
    check_same "what was written" "$(cat "$work/a/later$1")" again
    rm -f "$work/hard.read" "$work/hard.write"
}

# what begins a mount does not keep it busy
mkdir "$work/brief"
for i in 1 2 3; do
    "$rgkvfs" "$controllers" "$work/brief" && check "umount at once ($i)" umount "$work/brief"
done

# ---- every node stopped ----
echo value >"$work/hard/cut"
mkfifo "$work/close"
(exec 7>"$work/hard/cut"; : >"$work/opened"; read -r _ <"$work/close") &
closer=$!
wait_until 5 test -e "$work/opened" || fail "it is not opened"
is_cut() { [ ! -s "$work/hard/cut" ]; }
for i in 1 2 3; do node_stop "$i"; done
dead
# who gives up waiting for what others wrote does not take it back
echo >"$work/close"
wait_until 5 hard_waiting 1 cut || fail "the close does not wait"
timeout -s KILL 0.5 stat "$work/hard/cut" >/dev/null 2>&1
hard_begin 1
[ -z "${RGKVFS_FULL:-}" ] || forget_repeatedly held 150
hold_root held
mkdir "$work/fresh"
within 4000 "a new mount gives up when its timeout is over" timeout 20 "$rgkvfs" "$controllers" "$work/fresh" -o timeout=2
check_fails "and is not mounted" mountpoint -q "$work/fresh"
for i in 1 2 3; do node_continue "$i"; done
hard_end 1
check "what was closed is there, though who asked for it was killed" wait_until 5 is_cut
wait "$closer"

# umount while nobody answers, with a file open for writing and something staged
mount_start u || exit 1
for i in 1 2 3; do node_stop "$i"; done
within 2000 "umount" umount "$work/u"
unset "mounted[u]"
check_fails "is unmounted" mountpoint -q "$work/u"
for i in 1 2 3; do node_continue "$i"; done
alive() { timeout 2 cat "$work/a/x"; }
wait_until 20 alive || fail "the cluster does not come back"

# ---- every packet swallowed ----
if ! has ip "packets that are swallowed" || ! has nft "packets that are swallowed"; then
    : # it has been said
elif [ -n "${RGKV_OWN_NETWORK:-}" ] && nft list tables >/dev/null 2>&1; then
    ports=$(printf '%s, ' "${node_addr[@]#*:}")
    nft add table inet hole || die "nft"
    nft 'add chain inet hole in { type filter hook input priority 0; }'
    nft "add rule inet hole in tcp dport { ${ports%, } } drop"
    nft "add rule inet hole in tcp sport { ${ports%, } } drop"
    dead
    hard_begin 2
    nft delete table inet hole
    hard_end 2
else
    not_tried "packets that are swallowed: no network namespace, or no tables in it"
fi
mount_stop a; mount_stop hard
done_testing
