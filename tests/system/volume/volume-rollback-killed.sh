#!/bin/bash
# Rollbacks and clones that are killed, stopped or interrupted, and their rivals.
# ONLY=TEXT runs the parts with that text in their name.
. "${top_srcdir:-.}/tests/lib/rollback-parts-lib.sh" || exit 1
stride=5
[ -z "${RGKVFS_FULL:-}" ] || stride=1

if part "interruptions"; then
    prepare s 50
    n=$((5 * stride - 5)) midway=
    while killed_at $((n += 4 * stride)) clone s copy && [ ! -e "$m/copy" ]; do
        for name in $(hidden); do
            [ "$(snapshots_of s)" = old ] || : "${midway:=$n}"
            check_same "write $n: an unfinished clone is private" "$(option "$name" $private)" 1
            evict "$name"
            rm -rf "${m:?}/$name"
        done
    done
    check "a clone appears whole" equals copy new
    echo "a clone has under $n writes, and its walk begins before write $midway"
    [ -n "$midway" ] || die "no clone was killed during its walk"
    signalled_at STOP $((midway + 5)) clone s rival &
    tracer=$!
    wait_until 30 grep -q "stopped by" "$work/trace" && mkdir "$m/rival" || die "the clone does not stop"
    kill -CONT "$(children_of "$(children_of $tracer | xargs)" | xargs)"
    check_fails "a clone whose name was taken meanwhile fails" wait $tracer
    check "the failed clone names the cause" grep -q "with the name rival already" "$work/out"
    check_same "the failed clone leaves nothing" "$(ls "$m/rival")$(hidden)$(snapshots_of s)" old
    killed_at $((midway + 5)) clone s left # Its lease ends while the rollbacks run.
    check "a killed clone leaves its snapshot at first" test "$(snapshots_of s)" != old

    prepare k 40
    if [ -z "${RGKVFS_FULL:-}" ]; then # The short form's stride could step over all writes under the mark.
        killed_at 20 rollback k@old && evict k
        check "an early kill leaves the volume as before" equals k new
        interrupt k@old && evict k
    fi
    n=$((2 * stride - 2)) kills=0 halves=0 first=
    while killed_at $((n += stride)) rollback k@old; do
        evict k
        if is_marked k; then
            kills=$((kills + 1))
            : "${first:=$(snapshots_of k)}"
            check_same "write $n: the first undo stays the only one" "$(snapshots_of k)" "$first"
            check "write $n: the volume does not start" refuses_start k
            [ -z "${RGKVFS_FULL:-}" ] || matches k old || matches k new || halves=$((halves + 1))
        elif [ -z "$first" ]; then
            [ "$(snapshots_of k)" = old ] || check "write $n: the volume is as before" equals k new
        else
            break
        fi
    done
    echo "$kills kills with the mark, within $n writes"
    check "several kills have met the mark" test "$kills" -ge 2
    [ -z "${RGKVFS_FULL:-}" ] || check "some kills have left half a tree" test $halves -ge 2
    check "the same command has gone on to the end" equals k old
    check "the first undo snapshot is restored" volume rollback "k@${first##* }"
    check "has the state before all attempts" equals k new

    mkdir "$m/.snapshots/source"
    volume rollback k@old
    interrupt k@source
    check "status names the command that goes on" wait_until 30 status_prints "rgkvfs volume rollback k@source"
    check_errno EROFS "other mounts change nothing" touch "$m/k/new"
    check "half a volume is not cloned" refused "rgkvfs volume rollback k@source" clone k half
    mkdir "$m/.snapshots/half" && rmdir "$m/.snapshots/source"
    check "nor is a snapshot of it" refused "during a rollback" clone k@half half
    check "that snapshot is no source of a rollback" refused "during a rollback" rollback k@half
    check "a dropped source ends the rollback" refused dropped rollback k@source
    check "the advice names the mount" refused "with the mount point $m" rollback k@source
    volume rollback k@source >/dev/null
    note_undo
    check "the undo is not dropped meanwhile" refused "unfinished rollback" remove "$undo"
    check "nor is the half imported" refused "unfinished" import "$m/k" half
    check "the undo works after the killed command's lease" volume rollback "$undo"
    check "the volume has the undo's tree" equals k old
    check "the volume starts" owning k true
    rmdir "$m/.snapshots/half"

    interrupt "k@${first##* }" && evict k
    check "an unfinished volume can be removed" volume remove k

    check "the next clone is made" volume clone s@old next
    check_same "has ended what the killed one has left" "$(hidden)$(snapshots_of s)" old
fi

if part "a stopped rollback"; then
    mkdir "$m/plain" && tree change "$m/plain" 45 80 && volume snapshot plain@old || die "no tree"
    rm -r "${m:?}/plain/"* && volume snapshot plain@empty
    wakes_saying() {
        signal_rollback CONT
        ! wait $tracer && cat "$work/marked" && grep -q "$1" "$work/marked" &&
            ! grep -q "goes on\|does not answer" <(tail -n +2 "$work/marked")
    }
    stop_midway plain@old && signal_rollback INT && signal_rollback CONT
    check_fails "Ctrl-C ends a rollback" wait $tracer
    check "Ctrl-C says that the volume does not start" grep -q "does not start: .*plain@old" "$work/marked"
    check "Ctrl-C leaves no owner" volume rename plain plain2
    volume rename plain2 plain
    stop_midway plain@old && evict plain
    check "another rollback takes over" volume rollback plain@empty
    [ -z "${RGKVFS_FULL:-}" ] || sleep 20 # That is longer than the command's timeout.
    check "the first one then advises no rollback" wakes_saying "no unfinished rollback"
    stop_midway plain@old && evict plain
    check "a plain directory with a mark is deleted" rm -r "${m:?}/plain"
    check "the rollback reports the deletion" wakes_saying "removed or renamed"
fi

# A stopped command would lose the volume to its rival. This one is only slow: it compares a file extent by extent.
if part "a rival"; then
    volume create slow && own slow
    python3 -c 'import os, sys
fd = os.open(sys.argv[1], os.O_CREAT | os.O_WRONLY)
for i in range(1000): os.pwrite(fd, b"x", i << 17)' "$v/extents" && sync "$v" && volume snapshot slow@old
    echo new | dd of="$v/extents" conv=notrunc status=none
    disown_volume
    ASAN_OPTIONS=${ASAN_OPTIONS:-}:detect_leaks=0 strace -o /dev/null -e trace=write -e inject=write:delay_exit=30000 \
        "$rgkvfs" volume rollback slow@old "$m" >"$work/slow" 2>&1 &
    tracer=$!
    wait_until 30 is_marked slow || die "the rollback does not begin: $(cat "$work/slow")"
    check "a rival rollback is named" refused "is rolling it back to old" rollback slow@old
    signal_rollback TERM
    wait $tracer
    check "the volume can be removed afterwards" volume remove slow
fi
parts_done
