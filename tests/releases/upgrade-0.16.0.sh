#!/bin/bash
# A cluster of release 0.16.0 is upgraded node by node, without downtime and without a remount, and one node is
# downgraded on the way. Old and new members repair each other's blocks. The busy volume db and the volume v have old
# mounts. Of the shared mounts, `a` stays old to the end and `b` is new, and `c` is upgraded in place while a program
# holds a lock and a buffered write.
#
# `make check-upgrades` builds the old release and runs this. RGKVFS_OLD names another directory with that build.
. "${top_srcdir:-.}/tests/lib/cluster-lib.sh" || exit 1
. "$top_srcdir/tests/lib/volume-lib.sh" || exit 1
old=$(realpath -m "${RGKVFS_OLD:-$builddir/releases/0.16.0}")
[ -x "$old/rgkvd" ] || skip "release 0.16.0 is not built in $old"
limit 500
. "$top_srcdir/tests/lib/upgrade-nodes-lib.sh" || exit 1
. "$top_srcdir/tests/lib/busy-volumes-lib.sh" || exit 1
. "$top_srcdir/tests/lib/extents-lib.sh"
. "$top_srcdir/tests/lib/upgrade-volumes-lib.sh"
. "$top_srcdir/tests/lib/handles-lib.sh"
busy=(db)

check_service() {
    check_work "$1"
    check "$1: the large files are intact" volume_is_whole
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

# check_repair NODE FILE: damages one block of the file on that node, which must fetch the block from another member.
check_repair() {
    must extents flip "$twin/$2" "$work/node$1"/replicas/101-* >/dev/null
    check_status 1 "$2: a verification finds the bad block" copies_agree
    check "$2: node $1 repairs it" wait_until 30 status_says "${node_addr[$1]} has mended" a
    check "$2: the next verification finds nothing" copies_agree
}

# The nodes are frozen while a volume's mount is upgraded in place, so the new program must send the changes that the
# old program has accepted.
check_unsent_changes() {
    local i file
    own old unsent
    exec {file}>"$work/unsent/f"
    echo stored >&"$file"
    sync "$work/unsent"
    for i in 1 2 3; do node_stop $i; done
    echo unsent >&"$file"
    mv "$work/unsent/f" "$work/unsent/renamed"
    check "a mount with unsent changes is upgraded in place" wait_until 30 "$rgkvfs" upgrade "$work/unsent"
    for i in 1 2 3; do node_continue $i; done
    echo later >&"$file"
    exec {file}>&-
    check "its volume is released" "$rgkvfs" umount "$work/unsent"
    check_same "the changes are stored" "$(xargs <"$work/a/unsent/renamed")" "stored unsent later"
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
for name in large from-old from-new; do
    must store $name 3M
    for i in 1 2 3; do eventually in_extents "$twin/$name" $i || die "node $i stores no extents"; done
done
make_tree "$work/c/tree"
must handles take "$work/c/tree" "$work/saved"
hold_file
mkdir "$work/twin-db"
busy_begin db

# ---- the nodes ----

replace_node 1 new one-new
replace_node 1 old rolled-back
replace_node 2 new one-new-again
check_repair 2 from-old
replace_node 1 new two-new
check_repair 3 from-new
check "old and new replicas agree" copies_agree
for i in 1 2; do check_same "node $i can still be rolled back" "$(format_of $i)" "$(format_of 3)"; done
replace_node 3 new all-new
for i in 1 2 3; do check "node $i has today's format" wait_until 60 has_new_format $i; done
check_service new-format

# ---- the mounts ----

: >"$work/write"
must wait_until 30 test -e "$work/write-done"
check "the mount c is upgraded in place" wait_until 30 "$rgkvfs" upgrade "$work/c"
check_same "it runs the new release" "$(cat "$work/c/.ctrl/version")" "$(cat "$work/b/.ctrl/version")"
check_status 1 "it keeps the lock" flock -n "$work/b/held" true
mount_start d timeout=60,nfs || exit 1
for name in c d; do check "the mount $name has the old handles" has_handles "$work/$name/tree" "$work/saved"; done
mount_stop d
: >"$work/release"
check "the program's descriptor still works" wait "$holder"
check_same "no write is lost" "$(cat "$work/a/held")" "new new new"
check "the lock passes on" wait_until 30 flock -n "$work/b/held" true

check_unsent_changes
check "the large file is punched" punch large
upgrade_volume_mounts
check_upgraded_volumes
check "the mount a has stayed old" grep -qF 0.16.0 "$work/a/.ctrl/version"
rgkvfs=${mount_program[old]} mount_start late || exit 1
check "an old program still mounts the cluster" diff -r "$work/twin-db" "$work/late/db"

node_kill 3 TERM
timeout 20 "${node_program[old]}" --listen "${node_addr[3]}" --data "$work/node3" --controllers "$controllers" \
    2>"$work/refusal"
check_same "an old node refuses the data after the switch" $? 1
check "and says why" grep -i release "$work/refusal"
done_testing
