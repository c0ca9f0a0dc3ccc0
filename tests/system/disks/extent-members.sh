#!/bin/bash
# A damaged extent file is found by a verification or a read, is named in the log, and its rows are mended (P131).
# A member that catches up, a new member and a moved shard get extents.
# RGKVFS_FULL=1 finds each kind of damage in each way.
. "${top_srcdir:-.}/tests/lib/own-net.sh"
ip link set lo up || exit 1
. "${top_srcdir:-.}/tests/lib/fault-lib.sh" || exit 1
. "$top_srcdir/tests/lib/extents-lib.sh"
limit "$([ -n "$full" ] && echo 1200 || echo 400)"
node_options=("${extent_options[@]}" --election-ms 1000)
cases=(flip-disk/verify delete/read)
[ -z "$full" ] || cases=(flip-disk/verify {flip,truncate,delete}/{verify,read})
shared=$work/a/shared

node_1_leads() {
    sed -n "s/ addr=${node_addr[1]} .*//p" "$work/a/.ctrl/groups/101/members" >"$work/a/.ctrl/groups/101/leader"
    [ "$(leader_of 101)" = 1 ]
}

find_by_verify() { ! copies_agree >/dev/null && grep -q "on ${node_addr[1]} .* bad block" "$work/verified"; }
find_by_read() { wait_until 60 node_1_leads && cmp "$twin/$1" "$work/b/shared/$1"; }

loop_disk ext4 node1 || skip "no loop devices here, or no mkfs.ext4"
nodes_start 3 3 2
join_nodes 101 1 2 3 && mount_start a timeout=60 && mount_start b timeout=60 && mount_start v volume=v,timeout=60 ||
    exit 1
mkdir "$shared"
wait_until 60 is_sound || die "$(is_sound)"

node_kill 1 TERM
check "a file is written while a member is down" store missed 8M "$shared"
node_again 1
for i in 1 2 3; do check "node $i keeps it in extents" eventually in_extents "$twin/missed" $i; done

name=missed
for case in "${cases[@]}"; do
    wait_until 60 is_sound || die "$(is_sound)"
    file=$(extents "${case%/*}" "$twin/$name" "$work"/node1/replicas/101-* "$work/node1.img") || die "no damage"
    check "$case: the damage is met" "find_by_${case#*/}" "$name"
    check "$case: the log names the file" wait_until 30 said 1 "$file"
    check "$case: the state names the machine" wait_until 30 status_says "${node_addr[1]} (has mended|is failing)"
    copies_agree >/dev/null || true # The damaged file may have further rows, which no read has met.
    check "$case: all rows are mended" copies_agree
    check "$case: the member keeps its copy" test -d "${file%/*}"
    name=after-${case/\//-}
    check "$case: a further file is written" store "$name" 6M "$shared"
    check "$case: the member keeps it in extents" eventually in_extents "$twin/$name" 1
done
check "all copies are whole" copies_agree

ctl join "102 ${node_addr[2]}" && wait_until 200 ctl settled || die "group 102 gets no shard"
echo 101 >"$work/a/.ctrl/leave"
check "all shards move" wait_until 200 ctl settled
check "the new group has extents" eventually in_extents "$twin/missed" 2 102
check "and all files" diff -r "$twin" "$work/b/shared"

# ---- A new member gets its data by a pass, and keeps the data in own segments (P130). ----

members=$work/a/.ctrl/groups/102/members
is_only_member() { [ "$(grep -o 'addr=[^ ]*' "$members")" = "addr=${node_addr[1]}" ]; }
written_kib() { awk '$1 == "write_bytes:" { print int($2 / 1024) }' "/proc/${node_pid[1]}/io"; }
own_kib() { extent_files 1 -name '8*' -printf '%k\n' | awk '{ sum += $1 } END { print sum + 0 }'; }
own_is_below() { (($(own_kib) < $1)); }

must store kept 8M
must store deleted 24M
must eventually in_extents "$twin/deleted" 2 102
data_kib=$(du -sk --apparent-size "$twin" | cut -f 1) before=$(written_kib)
echo "replace $(sed -n 's/ addr=.*//p' "$members") ${node_addr[1]}" >"$members"
wait_until 200 is_only_member || die "node 1 does not replace the member"
written=$(($(written_kib) - before)) held=$(own_kib)
check "a new member has $held of $data_kib KiB in own segments" test $((held * 10)) -gt $((data_kib * 9))
check "it has written them once: $written KiB" test "$written" -ge "$held" -a "$written" -lt $((data_kib * 3 / 2))
before=$(written_kib)
must on_both deleted rm
check "a deleted file's space returns" wait_until 200 own_is_below $((held - 20 * 1024))
written=$(($(written_kib) - before))
check "without a rewrite of other data: $written KiB" test "$written" -lt 8192
check "the other file is whole" cmp "$twin/kept" "$work/b/v/kept"
done_testing
