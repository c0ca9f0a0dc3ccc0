#!/bin/bash
# A cluster of release 0.16.0 is upgraded node by node, and one node is downgraded on the way. As long as today's
# programs have the data format of that release, all nodes can also go back after the last one was upgraded. The busy
# volume db and the volume v have old mounts. Of the shared mounts, `a` stays old and `b` is new, and `c` is upgraded in
# place while a program holds a lock and a buffered write.
#
# `make check-upgrades` builds the old release and runs this. RGKVFS_OLD names another directory with that build.
. "${top_srcdir:-.}/tests/lib/cluster-lib.sh" || exit 1
. "$top_srcdir/tests/lib/volume-lib.sh" || exit 1
old=$(realpath -m "${RGKVFS_OLD:-$builddir/releases/0.16.0}")
[ -x "$old/rgkvd" ] || skip "release 0.16.0 is not built in $old"
limit 500
old_format=39
. "$top_srcdir/tests/lib/upgrade-nodes-lib.sh" || exit 1
. "$top_srcdir/tests/lib/busy-volumes-lib.sh" || exit 1
. "$top_srcdir/tests/lib/extents-lib.sh"
. "$top_srcdir/tests/lib/upgrade-volumes-lib.sh"
. "$top_srcdir/tests/lib/handles-lib.sh"
. "$top_srcdir/tests/lib/format-lib.sh"
busy=(db) data_groups=(101)

has_format() { [ "$(format_of "$1")" = "$2" ]; } # NODE FORMAT

check_service() {
    check_work "$1"
    check "$1: the large file is intact" volume_is_whole
    check_status 1 "$1: the lock of the mount c holds" flock -n "$work/b/held" true
}

# A program locks the file `held` on the mount c, and keeps it open until $work/release exists.
hold_file() {
    echo "old old old" >"$work/c/held"
    python3 "$top_srcdir/tests/releases/hold_file.py" "$work/c/held" "$work" &
    holder=$!
    mount_pids+=($!)
    wait_until 30 grep -q held "$work/b/.ctrl/locks" || die "the program takes no lock"
}

node_options=("${extent_options[@]}")
rgkvd=${node_program[old]} nodes_start 3 3 4
rgkvfs=${mount_program[old]} mount_start a timeout=60 && mount_start b timeout=60 || exit 1
join_all 101 || exit 1
own old v
own old db
hold_timers
rgkvfs=${mount_program[old]} mount_start c timeout=60 || exit 1
mount_env=()
must store large 3M
for i in 1 2 3; do eventually in_extents "$twin/large" $i || die "node $i stores no extents"; done
make_tree "$work/c/tree"
must handles take "$work/c/tree" "$work/saved"
hold_file
mkdir "$work/twin-db"
busy_begin db

# ---- the nodes ----

replace_node 1 new one-new
replace_node 1 old rolled-back
replace_node 2 new one-new-again
replace_node 1 new two-new
check "old and new replicas agree" copies_agree
for i in 1 2; do check "node $i can still be rolled back" has_format $i $old_format; done
replace_node 3 new all-new
for i in 1 2 3; do check "node $i has today's format" wait_until 60 has_format $i "$(newest_format)"; done
if [ "$(newest_format)" = $old_format ]; then
    replace_node 3 old late-rollback
    replace_node 3 new all-new-again
else
    check_service new-format
fi

# ---- the mounts ----

: >"$work/write"
must wait_until 30 test -e "$work/write-done"
check "the mount c is upgraded in place" wait_until 30 "$rgkvfs" upgrade "$work/c"
check_same "it runs the new release" "$(cat "$work/c/.ctrl/version")" "$(cat "$work/b/.ctrl/version")"
check_status 1 "it keeps the lock" flock -n "$work/b/held" true
for name in b c; do check "the mount $name has the old handles" has_handles "$work/$name/tree" "$work/saved"; done
: >"$work/release"
check "the program's descriptor still works" wait "$holder"
check_same "no write is lost" "$(cat "$work/a/held")" "new new new"
check "the lock passes on" wait_until 30 flock -n "$work/b/held" true

check "the large file is punched" punch large
upgrade_volume_mounts
check_upgraded_volumes
done_testing
