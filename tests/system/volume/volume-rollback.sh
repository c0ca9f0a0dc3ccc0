#!/bin/bash
# Rollbacks and clones of random trees: plain, killed, during moves, at the limit and on full disks; and their costs.
# ONLY=TEXT runs the parts with that text in their name.
. "${top_srcdir:-.}/tests/lib/rollback-lib.sh" || exit 1
. "$top_srcdir/tests/lib/free-space-lib.sh" || exit 1
if [ -n "${RGKVFS_FULL:-}" ]; then
    seeds=20 moves=6 clones=30 stride=1 files=20000 changes=400
    limit 3000
else
    seeds=0 moves=1 clones=3 stride=5 files=1000 changes=20
    limit 400
fi
mkdir "$work/disk"
mount -t tmpfs -o size=4g tmpfs "$work/disk" || skip "no tmpfs"
for i in 1 2 3; do mkdir "$work/disk/$i" && ln -s "disk/$i" "$work/node$i"; done
with_dictated_space nodes_start 3
mount_start a acl && join_all 101 || exit 1
mounted[disk]=1
part() { [[ $1 == *${ONLY:-}* ]] && echo "$SECONDS s: $1"; }

# prepare NAME SEED [OPTION…]: the volume's snapshot `old` has the state old, and the volume the state new.
prepare() {
    volume create "$1" "${@:3}" || die "no volume"
    own "$1"
    tree change "$v" "$2" 80 && sync "$v" && volume snapshot "$1@old" || die "no tree"
    remember "$1" old
    tree change "$v" "$(($2 + 1000))" 50 || die "no changes"
    disown_volume
    remember "$1" new
}
option() { getfattr --only-values -n "$2" "$m/$1" 2>/dev/null; }
options() { echo "$(option "$1" user.rgkv.max) $(option "$1" user.rgkv.snapshots) $(option "$1" $private)"; }
private=trusted.rgkv.private
refuses_start() { mkdir -p "$v" && exits 32 "rgkvfs volume rollback $1@" "$rgkvfs" "$controllers" "$v" -o "volume=$1"; }
hidden() { find "$m" -maxdepth 1 -name '.staging-*' -printf '%f\n'; }

sent_bytes() { awk -F '[: ]+' '$2 == "lo" { print $3 }' /proc/net/dev; }
gid=101
move_all() { join_all $((gid + 1)) && echo $((gid++)) >"$m/.ctrl/leave" && settled a; }

# Each clone that shares a file's bytes leaves them below the file's later changes.
if part "repeated clones"; then
    volume create source && own source
    sharing=0
    for i in $(seq $clones); do
        dd if=/dev/urandom of="$v/data" bs=1M count=1 conv=notrunc,fsync status=none
        before=$(sent_bytes)
        check "clone $i is made" volume clone source "copy$i"
        sharing=$((sharing + ($(sent_bytes) - before < 1000000)))
        check "clone $i has the bytes of its source" cmp "$v/data" "$m/copy$i/data"
        rm -r "${m:?}/copy$i"
    done
    disown_volume
    check_same "only the first clone of a changing file shares its bytes" $sharing 1
    if [ -n "${RGKVFS_FULL:-}" ]; then
        sleep 150 # The old versions end.
        before=$(sent_bytes)
        move_all
        moved=$((($(sent_bytes) - before) / 3))
        figure bytes_after_thirty_clones $moved
        check "a move finds the file and one further copy" test $moved -lt 3000000
    fi
fi

if part "random trees"; then
    for seed in $(seq "$seeds"); do
        prepare "r$seed" "$seed"
        check "seed $seed: a clone" volume clone "r$seed@old" "c$seed"
        check "seed $seed: equals the snapshot" equals "c$seed" old
        check "seed $seed: a rollback" volume rollback "r$seed@old"
        note_undo
        check "seed $seed: equals the snapshot" equals "r$seed" old
        check "seed $seed: its undo" volume rollback "$undo"
        check "seed $seed: equals the state before" equals "r$seed" new
    done
fi

if part "options and refusals"; then
    prepare db 30 size=100M snapshots=off
    before=$(options db) number=$(stat -c %i "$m/db")
    check_same "the volume has three options" "$before" "104857600 off 1"
    own db
    check "an owner prevents a rollback" refused alpha rollback db@old
    check "a wrong name is reported before that" refused "did you mean db@old" rollback db@olf
    check "a volume in use is cloned" volume clone db live
    check "that clone has the volume's present tree" equals live new
    disown_volume
    check_same "neither has left a snapshot" "$(snapshots_of db)" old
    check_same "the clone has the options" "$(options live)" "$before"
    check "the clone shares the source's shard" exits 0 live "$rgkvfs" volume snapshot db@beside "$m"
    check "a name in use is refused" refused "with the name live already" clone db@old live
    check "a clone is removed like any volume" volume remove live
    check "its rollback names the way back" refused "rgkvfs volume restore live" rollback live@old
    exec 3<"$m/db/$(cd "$m/db" && find . -maxdepth 1 -type f -name '[a-f]' -print -quit)" && flock 3
    check "a lock prevents a rollback" refused "the volume db: another mount holds a lock" rollback db@old
    exec 3<&-
    check "the refused rollback has changed nothing" equals db new

    mkdir "$m/.snapshots/all"
    check "a rollback succeeds once the lock is free" wait_until 20 volume rollback db@old
    check_same "keeps the options and the directory" "$(options db) $(stat -c %i "$m/db")" "$before $number"
    check "a snapshot of the cluster is a source" volume rollback db@all
    check "the volume has that snapshot's tree" equals db new
    check "the volume is removed" volume remove db
    check "a removed volume is cloned" volume clone db@old back
    check "that clone has the snapshot's tree" equals back old
    check_same "that clone has the removed volume's options" "$(options back)" "$before"

    volume create web shared=true private=false
    echo one >"$m/web/page" && volume snapshot web@one
    echo '{}' >"$m/.volumes/web@bravo@1"
    check "a machine that shares a volume prevents a rollback" refused "in use on bravo" rollback web@one
    check "a shared volume is cloned" volume clone web@one web2
    check "that clone is shared, too" grep -q '"shared": *true' "$m/.volumes/web2"
    check_same "that clone is not private" "$(options web2)" "  "

    odd=$'it\'s \e[1m'
    mkdir "$m/$odd" && echo one >"$m/$odd/file" && volume snapshot "$odd@a b" && echo two >"$m/$odd/file"
    check "any top-level directory is rolled back" volume rollback "$odd@a b"
    check_same "the directory has the snapshot's file" "$(cat "$m/$odd/file")" one
    check_fails "its name does not steer the terminal" grep -q $'\e' "$work/out"
    PATH=$(dirname "$rgkvfs"):$PATH bash -c "$(sed -n 's/.*to undo: //p' "$work/out")" >/dev/null
    check_same "the printed command undoes the rollback" "$(cat "$m/$odd/file")" two
    check "a snapshot without the directory is no empty one" refused "does not have" rollback web@all

    volume create cam snapshots=off && echo film >"$m/cam/film"
    echo "every 1d keep 1" >"$m/.ctrl/schedule"
    scheduled() (cd "$m/.snapshots" && ls -d @GMT*)
    must wait_until 30 scheduled
    echo off >"$m/.ctrl/schedule"
    check "nor is one that has left it out" refused "left the volume out" rollback "cam@$(scheduled)"
    check "such a snapshot is no source of a clone" refused "left the volume out" clone "cam@$(scheduled)" cam2
    rmdir "$m/.snapshots/all" "$m/.snapshots/$(scheduled)"
fi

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

has_less_than() { [ "$(df --output=avail -m "$m" | tail -n 1)" -lt "$1" ]; }
is_full() { ! head -c 100K /dev/zero >"$m/probe"; }

if part "full disks"; then
    # The copies share their bytes. So the estimate is far above the need, and the test writes little.
    prepare big 70
    mkdir "$m/big/copies" && head -c 4M /dev/urandom >"$m/big/copies/0"
    for i in $(seq 40); do cp "$m/big/copies/0" "$m/big/copies/$i"; done
    volume snapshot big@copies && rm -r "$m/big/copies"
    dictate_free 130 "$work"/node[123]
    check "the cluster sees the disk" wait_until 30 has_less_than 160
    check "the disks must have room" refused "the disks have room for" rollback big@copies
    check "the volume starts after that" owning big true
    check "--force skips that check" volume rollback --force big@copies
    check "the forced rollback restores the files" test -s "$m/big/copies/40"
    interrupt big@old && evict big
    dictate_free 12 "$work"/node[123]
    check "the disks are full" wait_until 30 is_full
    check "a rollback fails then" refused "does not start" rollback --force big@old
    check "the volume stays refused" refuses_start big
    must wait_until 30 is_full
    check "a clone fails, too" refused "full" clone big@old big2
    check "the failed clone does not appear" test ! -e "$m/big2"
    restore_free "$work"/node[123]
    check "room returns" wait_until 60 eval '! is_full && ! has_less_than 1000'
    check "the same command goes on" volume rollback big@old
    check "the volume has the snapshot's tree" equals big old
fi

if part "moves"; then
    prepare moved 60
    for _ in $(seq $moves); do move_all || exit 1; done &
    mover=$! round=0
    while [ "$round" = 0 ] || ! process_gone $mover; do
        check "a rollback while all shards move" volume rollback moved@old
        note_undo
        check "a clone succeeds during a move" volume clone moved "moved$((++round))"
        check "an undo succeeds during a move" volume rollback "$undo"
    done
    check "the shards have moved" wait $mover
    for i in $(seq "$round"); do check "round $i has given the snapshot" equals "moved$i" old; done
    check "the volume is as before the rounds" equals moved new
fi

if part "the limit"; then
    volume create tight size=3M && mkdir "$m/tight/"{a,z}
    random() { head -c "$1" /dev/urandom >"$2"; }
    random 2M "$m/tight/a/data" && volume snapshot tight@a && remember tight a
    rm "$m/tight/a/data" && random 2M "$m/tight/z/data" && volume snapshot tight@z && remember tight z
    volume set tight size=1M
    check "a snapshot must fit the limit" refused "the limit is 1 MiB" rollback tight@a
    check "a clone must fit the limit" refused "rgkvfs volume set tight size=" clone tight@a tight2
    check_same "the refusals leave nothing" "$(snapshots_of tight) $(cd "$m" && echo tight*)$(hidden)" "a z tight"
    volume set tight size=$((2 * 1024 * 1024 + 3 * 1024))
    for state in a z; do
        check "a rollback fills the limit exactly" volume rollback "tight@$state"
        check "the full volume has the snapshot's tree" equals tight $state
    done
    check "a clone fills the limit exactly" volume clone tight@a tight2

    uses() { [ "$(option tight user.rgkv.bytes)" = "$1" ]; }
    mount_start b && exec 3<"$work/b/tight/z/data" && rm "$m/tight/z/data"
    check "a removed file that another mount has open counts" wait_until 30 uses 2097152
    check "but does not stop a rollback" volume rollback tight@a
    check "that rollback gives the snapshot's tree" equals tight a
    check_same "the reader keeps its file" "$(wc -c <&3)" 2097152
    exec 3<&-
    mount_stop b
    volume set tight size=9M && owning tight fallocate --keep-size -l 4M "$v/a/data"
    check "a rollback after a reservation" volume rollback tight@a
    check "frees the reserved range" wait_until 30 uses 2097152
fi

if part "traffic"; then
    # costs MB ARGUMENT…: all processes together send less.
    costs() {
        local before bytes
        before=$(sent_bytes)
        volume "${@:2}" || return 1
        bytes=$(($(sent_bytes) - before))
        figure "bytes_of_${2}_${3%@*}" $bytes
        [ $bytes -lt $(($1 * 1000000)) ]
    }
    volume create many && owning many tree fill "$v" $files && volume snapshot many@old
    owning many tree churn "$v" $files $changes
    check "$changes changed among $files files cost under 1 kB for each file" costs $((files / 1000)) rollback many@old
    same_bytes() { (cd "$work" && tree fill "$work/many" $files && diff -r -x '.ctrl' many "$v"); }
    check "the changed files are restored" owning many same_bytes
    volume create large && head -c 8M /dev/urandom >"$m/large/data" && volume snapshot large@old
    check "a clone shares an unchanged large file" costs 2 clone large@old large2
    check "the shared file has its bytes" cmp "$m/large/data" "$m/large2/data"
fi

if [ -n "${RGKVFS_FULL:-}" ] && part "a lost group"; then
    mkdir "$m/lost" "$m/.snapshots/all"
    node_addr[4]=127.0.0.1:$(free_ports 1)
    node_again 4
    join_group 900 4 && node_kill 4
    wait_until 60 sh -c "echo 900 900 >'$m/.ctrl/abandon'" && settled a || die "the group is not abandoned"
    mkdir -p "$m/lost" # Its shard may have been lost.
    check "an incomplete snapshot is no source of a rollback" refused incomplete rollback lost@all
    check "an incomplete snapshot is no source of a clone" refused incomplete clone lost@all found
fi

# This part leaves one node, so it is the last one.
if part "a lost majority"; then
    node_kill 3 # So node 1 stores every change.
    prepare saved 90
    volume snapshot saved@other || die "no snapshot"
    cp -a "$m/saved" "$m/undone" && volume snapshot undone@new && rm -r "${m:?}"/undone/* || die "no second volume"
    interrupt undone@new
    undo=undone@$(snapshots_of undone | grep -o 'undo-.*')
    interrupt saved@old
    for i in 1 2; do node_kill $i; done
    "$rgkvd" --data "$work/node1" --lost "${node_addr[2]},${node_addr[3]}" --yes >/dev/null || die "--lost fails"
    node_again 1
    check "after --lost, another snapshot is incomplete" wait_until 60 refused incomplete rollback saved@other
    check "but an unfinished rollback goes on" volume rollback saved@old
    check "that rollback restores its snapshot" equals saved old
    check "an unfinished rollback can be undone" volume rollback "$undo"
    check "the undo restores the earlier state" prints_nothing ls "$m/undone"
    check "a finished rollback's snapshot is incomplete like any other" refused incomplete rollback saved@old
fi
echo "$SECONDS s"
done_testing
