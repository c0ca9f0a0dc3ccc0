#!/bin/bash
# Rollbacks and clones while the cluster is in trouble: full disks, moves, a lost group and a lost majority.
# ONLY=TEXT runs the parts with that text in their name.
. "${top_srcdir:-.}/tests/lib/rollback-parts-lib.sh" || exit 1
rounds=1
[ -z "${RGKVFS_FULL:-}" ] || rounds=6

has_less_than() { [ "$(df --output=avail -m "$m" | tail -n 1)" -lt "$1" ]; }
is_full() { ! dd if=/dev/zero of="$m/probe" bs=100K count=1 oflag=sync status=none; } # A buffered write would wait.

if part "full disks"; then
    # The copies share their bytes. So the estimate is far above the need, and the test writes little.
    prepare big 70
    mkdir "$m/big/copies" && head -c 4M /dev/urandom >"$m/big/copies/0"
    for i in $(seq 40); do cp "$m/big/copies/0" "$m/big/copies/$i"; done
    volume snapshot big@copies && rm -r "$m/big/copies"
    dictate_free 130 "$work"/node[123]
    check "the cluster sees the disk" wait_until 30 has_less_than 160
    check "the disks must have room" refused "the disks have free space for" rollback big@copies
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
    until [ -e "$work/rounds-done" ]; do move_all || exit 1; done &
    mover=$!
    for round in $(seq $rounds); do
        check "a rollback while all shards move" volume rollback moved@old
        note_undo
        check "a clone succeeds during a move" volume clone moved "moved$round"
        check "an undo succeeds during a move" volume rollback "$undo"
    done
    : >"$work/rounds-done"
    check "the shards have moved" wait $mover
    for i in $(seq $rounds); do check "round $i has given the snapshot" equals "moved$i" old; done
    check "the volume is as before the rounds" equals moved new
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
parts_done
