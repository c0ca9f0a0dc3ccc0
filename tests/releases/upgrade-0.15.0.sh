#!/bin/bash
# A cluster of release 0.15.0 has a rebuilt member (P130), which has repaired a bad block (P131). It is upgraded node by
# node, and that member's node is downgraded on the way. Old and new members supply blocks to each other. The busy
# volume db and the volume v have old mounts. Of the shared mounts, `a` stays old and `b` is new.
#
# `make check-upgrades` builds the old release and runs this. RGKVFS_OLD names another directory with that build.
. "${top_srcdir:-.}/tests/lib/cluster-lib.sh" || exit 1
. "$top_srcdir/tests/lib/volume-lib.sh" || exit 1
old=$(realpath -m "${RGKVFS_OLD:-$builddir/releases/0.15.0}")
[ -x "$old/rgkvd" ] || skip "release 0.15.0 is not built in $old"
limit 500
old_format=35
. "$top_srcdir/tests/lib/upgrade-nodes-lib.sh" || exit 1
. "$top_srcdir/tests/lib/busy-volumes-lib.sh" || exit 1
. "$top_srcdir/tests/lib/extents-lib.sh"
. "$top_srcdir/tests/lib/upgrade-volumes-lib.sh"
busy=(db) data_groups=(101)
members=$work/a/.ctrl/groups/101/members

member_on() { sed -n "s/ addr=${node_addr[$1]} .*//p" "$members"; }
change_members() { echo "$*" >"$members" && wait_until 60 no_match change= "$members" || die "$*: $(cat "$members")"; }
reports_repair() { status_says "${node_addr[$1]} has mended" "$2"; } # NODE MOUNT

# check_repair NODE FILE: damages one block of the file on that node, which must fetch the block from another member.
check_repair() {
    local damaged
    damaged=$(extents flip "$twin/$2" "$work/node$1"/replicas/101-*) || die "$2 is not damaged"
    check_status 1 "$2: a verification finds the bad block" copies_agree
    check "$2: node $1 repairs it" wait_until 30 reports_repair "$1" a
    check "$2: the next verification finds nothing" copies_agree
    check "$2: the member keeps its copy" test -d "${damaged%/*}"
}

check_service() {
    check_work "$1"
    check "$1: the large files are intact" volume_is_whole
}

node_options=("${extent_options[@]}")
rgkvd=${node_program[old]} nodes_start 3 3 4
rgkvfs=${mount_program[old]} mount_start a timeout=60 && mount_start b timeout=60 || exit 1
join_all 101 || exit 1
own old v
files=(among-old from-old from-new)
for name in "${files[@]}"; do must store "$name" 3M; done
for i in 1 2 3; do
    for name in "${files[@]}"; do eventually in_extents "$twin/$name" $i || die "$name gets no extents"; done
done

change_members remove "$(member_on 1)"
wait_until 60 has_no_extents 1 || die "node 1 keeps its copy"
change_members add "${node_addr[1]}"
check "the rebuilt member has own segments" test -n "$(extent_files 1 -name '8*')"
check_repair 1 among-old

own old db
mkdir "$work/twin-db"
busy_begin db
replace_node 1 new rebuilt-new
replace_node 1 old rolled-back
replace_node 2 new one-new
check_repair 2 from-old
replace_node 1 new two-new
check_repair 3 from-new
for i in 1 2; do check_fails "node $i can still be rolled back" has_new_format $i; done
replace_node 3 new all-new
for i in 1 2 3; do check "node $i has the new format" wait_until 60 has_new_format $i; done
for i in 1 2 3; do check "the status still reports the repair on node $i" wait_until 30 reports_repair $i b; done
check "the rebuilt member leads" wait_until 30 make_leader 1 101
check_service new-format

check "the repaired file is punched" punch among-old
upgrade_volume_mounts
check_upgraded_volumes
done_testing
