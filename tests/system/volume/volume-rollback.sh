#!/bin/bash
# Rollbacks and clones of random trees: their options, refusals, limits and costs.
# ONLY=TEXT runs the parts with that text in their name.
. "${top_srcdir:-.}/tests/lib/rollback-parts-lib.sh" || exit 1
seeds=0 clones=3 files=1000 changes=20
[ -z "${RGKVFS_FULL:-}" ] || seeds=20 clones=30 files=20000 changes=400

# Each clone that shares a file's bytes leaves them below the file's later changes.
if part "repeated clones"; then
    volume create source && own source
    sharing=0
    # fsync waits only for a quorum. Wait for all three copies, so that a late transfer is not counted as clone traffic.
    three_copies_are_sent() {
        [ $(($(sent_bytes) - before)) -ge $((3 << 20)) ] &&
            [ "$(grep -c 'behind=0\b' "$m/.ctrl/groups/101/members")" = 3 ]
    }
    for i in $(seq $clones); do
        before=$(sent_bytes)
        dd if=/dev/urandom of="$v/data" bs=1M count=1 conv=notrunc,fsync status=none
        must wait_until 30 three_copies_are_sent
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
    shard_of() { getfattr --absolute-names --only-values -n user.rgkv.shard "$1"; }
    for other in "$m"/*; do # The long form has more volumes than shards, and a schedule leaves out only whole shards.
        [ "$(shard_of "$other")" != "$(shard_of "$m/cam")" ] || must volume set "${other##*/}" snapshots=off
    done
    echo "every 1d keep 1" >"$m/.ctrl/schedule"
    scheduled() (cd "$m/.snapshots" && ls -d @GMT*)
    must wait_until 30 scheduled
    echo off >"$m/.ctrl/schedule"
    check "nor is one that has left it out" refused "left the volume out" rollback "cam@$(scheduled)"
    check "such a snapshot is no source of a clone" refused "left the volume out" clone "cam@$(scheduled)" cam2
    rmdir "$m/.snapshots/all" "$m/.snapshots/$(scheduled)"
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
parts_done
