# What the tests of rollbacks and clones share. They run in a network of their own. Bash.
#
#     volume create db                          # the command `rgkvfs volume`, for the cluster of mount a
#     owning db tree change "$v" 1 100          # runs a command while a mount owns the volume, at $v
#     killed_at 20 rollback db@one              # true if the command was killed at its 20th write(2)
. "${top_srcdir:-.}/tests/lib/own-net.sh"
. "${top_srcdir:-.}/tests/lib/cluster-lib.sh" || exit 1
. "$top_srcdir/tests/lib/volume-lib.sh" || exit 1
has strace "interruptions" || exit 77
ip link set lo up
m=$work/a v=$work/v

volume() { "$rgkvfs" volume "$@" "$m" >"$work/out" 2>&1 || { cat "$work/out"; return 1; }; }
# refused TEXT ARGUMENT…
refused() { exits 1 "$1" "$rgkvfs" volume "${@:2}" "$m"; }
tree() { python3 "$top_srcdir/tests/system/volume/random_tree.py" "$@"; }

own() { volume_on alpha v "$1" nocreate,allow_other; }
disown_volume() { "$rgkvfs" umount "$v" && unset "mounted[v]"; }
owning() {
    own "$1"
    "${@:2}" || die "${*:2} fails"
    disown_volume
}

# remember NAME STATE: saves a top-level directory's tree as STATE. equals NAME STATE: compares the tree with STATE.
remember() { tree describe "$m/$1" >"$work/$2.tree" || die "$1 cannot be read"; }
matches() { tree describe "$m/$1" >"$work/now.tree" && cmp -s "$work/$2.tree" "$work/now.tree"; }
equals() { matches "$@" || { diff "$work/$2.tree" "$work/now.tree" | head -n 10; return 1; }; }

# signalled_at SIGNAL N ARGUMENT…: signals `rgkvfs volume` at its Nth write(2); each request is one write. Leak checks
# are off, because LeakSanitizer does not work under ptrace.
signalled_at() {
    ASAN_OPTIONS=${ASAN_OPTIONS:-}:detect_leaks=0 strace -o "$work/trace" -e trace=write \
        -e "inject=write:signal=$1:when=$2" "$rgkvfs" volume "${@:3}" "$m" >"$work/out" 2>&1
}
killed_at() {
    signalled_at KILL "$@" 2>/dev/null
    [ $? = 137 ]
}
evict() { "$rgkvfs" evict "$1" "$m" >/dev/null 2>&1 || true; } # Saves waiting for a killed command's lease.
is_marked() { "$rgkvfs" volume list "$1" "$m" | grep -q "does not start"; }
# signalled_at_mark SIGNAL NAME@SNAPSHOT: signals a rollback at its first output, which follows the rollback marker.
signalled_at_mark() {
    # shellcheck disable=SC2094 # strace only compares the path
    ASAN_OPTIONS=${ASAN_OPTIONS:-}:detect_leaks=0 exec strace -o "$work/trace" -P "$work/marked" -e trace=write \
        -e "inject=write:signal=$1:when=1" env --default-signal=INT "$rgkvfs" volume rollback "$2" "$m" \
        >"$work/marked" 2>&1
}
# interrupt NAME@SNAPSHOT: leaves a rollback unfinished.
interrupt() {
    { (signalled_at_mark KILL "$1"); } 2>/dev/null
    is_marked "${1%@*}" || die "the rollback to $1 was not interrupted: $(cat "$work/marked")"
}
# stop_midway NAME@SNAPSHOT: starts a rollback and stops it until `signal_rollback CONT`. Wait for $tracer's status.
stop_midway() {
    rm -f "$work/trace"
    signalled_at_mark STOP "$1" &
    tracer=$!
    wait_until 30 grep -qs "stopped by" "$work/trace" || die "the rollback does not stop: $(cat "$work/marked")"
    children_of $tracer >>"$work/pids"
}
signal_rollback() { kill "-$1" "$(children_of $tracer | xargs)"; }
# shellcheck disable=SC2034 # for the tests
note_undo() { undo=$(sed -n 's/.*rgkvfs volume rollback \([^ ]*\).*/\1/p' "$work/out"); }
snapshots_of() { "$rgkvfs" volume list "$1" "$m" | sed -n "s/^$1@\([^ ]*\) .* the volume$/\1/p" | xargs; }
