#!/bin/bash
# A cluster of release 0.16.0 has grown to four nodes, and has extent files with holes. It is upgraded node by node, and
# one node is downgraded on the way. Each node is replaced while the shard with those extents moves. The busy volume db
# and the volume v have old mounts. Of the shared mounts, `a` stays old and `b` is new.
#
# `make check-upgrades` builds the old release and runs this. RGKVFS_OLD names another directory with that build.
. "${top_srcdir:-.}/tests/lib/own-net.sh"
. "${top_srcdir:-.}/tests/lib/cluster-lib.sh" || exit 1
. "$top_srcdir/tests/lib/volume-lib.sh" || exit 1
old=$(realpath -m "${RGKVFS_OLD:-$builddir/releases/0.16.0}")
[ -x "$old/rgkvd" ] || skip "release 0.16.0 is not built in $old"
limit 500
. "$top_srcdir/tests/lib/upgrade-nodes-lib.sh" || exit 1
. "$top_srcdir/tests/lib/busy-volumes-lib.sh" || exit 1
. "$top_srcdir/tests/lib/extents-lib.sh"
. "$top_srcdir/tests/lib/upgrade-volumes-lib.sh"
. "$top_srcdir/tests/lib/slow-link-lib.sh"
must ip link set lo up
links_start
busy=(db)
control=$work/a/.ctrl

order() { echo "$*" >"$control/machines" || die "$*: $(cat "$control/error")"; }
lists() { grep -q -- "$1" "$control/machines"; }
of_volume() { getfattr --absolute-names --only-values -n "user.rgkv.$1" "$work/a/v"; }
other_group() { find "$control/groups" -maxdepth 1 -name '1??' ! -name "$(of_volume group)" -printf %f -quit; }
all_members_are_up() {
    cat "$control"/groups/*/members >"$work/members" && ! grep -vE 'state=(leader|follower) ' "$work/members"
}

# Succeeds once a part of the volume's shard is copied. If the last move has ended, it orders the way back.
is_in_mid_move() {
    grep -q "^$shard .*state=copying bytes=[1-9]" "$control/moves" && return
    grep -q "^$shard " "$control/moves" || echo "$shard $(other_group)" >"$control/move"
    return 1
}

# all_links MBIT
all_links() {
    local i
    for i in 1 2 3 4; do link_to $i "$1"; done
}

# replace_in_mid_move I old|new. At full speed the copy would end before the controller hears of its progress.
replace_in_mid_move() {
    all_links 16
    wait_until 90 is_in_mid_move || die "the shard does not move: $(tail "$control"/{error,moves,machines})"
    node_kill "$1" TERM
    all_links 1000
    rgkvd=${node_program[$2]} node_again "$1"
    check "the $2 node $1 joins its groups again" wait_until 60 all_members_are_up
    check_work "replaced-$((++replaced))"
}

# Stores a file in which random data alternates with text, which is no extent. Each segment has several stripes, so it
# gets a hole between two extents wherever the timing puts its ends. The few holes of `churn` may all lie at those ends.
store_striped() {
    for _ in {1..16}; do head -c 100K /dev/urandom && seq 8000; done >"$twin/striped"
    copy_synced "$twin/striped" "$v/striped"
}

node_options+=("${extent_options[@]}")
rgkvd=${node_program[old]} nodes_start 4 3 8
rgkvfs=${mount_program[old]} mount_start a timeout=60 && mount_start b timeout=60 || exit 1
join_group 101 1 2 3 || exit 1
order copies 3
order grow on
check "the fourth node gets a group" wait_until 90 lists "^machine ${node_addr[4]} .* role=voter"
check "the balance settles" wait_until 90 lists "^balance settled"

own old db
own old v
mkdir "$work/twin-db"
must store_striped
for round in 1 2 3; do check "round $round of large files" churn; done
check "extent files have holes" eventually extents holes "$work"/node?/replicas/1??-*
shard=$(of_volume shard) replaced=0
busy_begin db

replace_in_mid_move 1 new
replace_in_mid_move 1 old
for i in 4 1 2; do replace_in_mid_move $i new; done
check "the move ends among old and new nodes" settled b
check "old and new replicas agree" copies_agree
for i in 1 2 4; do check_fails "node $i can still be rolled back" has_new_format $i; done
replace_in_mid_move 3 new
for i in 1 2 3 4; do check "node $i has the new format" wait_until 60 has_new_format $i; done
check "the last move ends" settled b
check "old files are punched and removed" churn

upgrade_volume_mounts
order grow on
check "the balance settles again" wait_until 120 lists "^balance settled"
check_upgraded_volumes
done_testing
