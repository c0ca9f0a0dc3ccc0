#!/bin/bash
# The only copy of a file is damaged, in its present bytes or in those of the snapshot. A rollback mends the first
# kind of damage. The second kind stops the rollback, which can then be undone.
. "${top_srcdir:-.}/tests/lib/rollback-lib.sh" || exit 1
limit 120
node_options=(--snapshot-bytes 2M)
nodes_start 1
mount_start a && join_all 101 || exit 1

overwrite() { dd if="$work/$1" of="$v/f" bs=1M conv=notrunc,fsync status=none; }
# prepare NAME BYTES: creates the volume NAME. Its file f has the bytes of $work/NAME.old in the snapshot `old`, and is
# then overwritten in place with $work/NAME.new.
prepare() {
    random_text "$2" >"$work/$1.old"
    random_text "$2" >"$work/$1.new"
    volume create "$1" && owning "$1" overwrite "$1.old" && volume snapshot "$1@old" || die "no snapshot"
    owning "$1" overwrite "$1.new"
}
damage() {
    python3 "$top_srcdir/tests/system/disks/damage_rows.py" "$work/$1" "$work"/node1/replicas/101-*/table.* ||
        die "nothing was damaged"
}
has_bytes() { own "${1%.*}" && cmp "$work/$1" "$v/f"; }

prepare large 2300000
prepare small 40000
prepare source 2300000
random_text 6M >"$m/filler" # The node then flushes the files above into its table.
mount_stop a
node_kill 1 TERM
node_again 1 # It starts with empty caches.
mount_start a || exit 1
damage large.new
damage small.new
damage source.old

for name in large small; do
    check_errno EIO "the $name file is damaged" md5sum "$m/$name/f"
    check "a rollback ends" volume rollback "$name@old"
    check "and mends the file" has_bytes "$name.old"
    disown_volume
done

check "a damaged snapshot stops a rollback" refused "f in the snapshot: stored data is damaged" rollback source@old
check "which advises the undo" refused "this undoes it" rollback source@old
check "the undo ends" volume rollback "source@$(snapshots_of source | grep -o 'undo-.*')"
check "and restores the file" has_bytes source.new
check_fails "the node has not halted" said 1 "halts"
done_testing
