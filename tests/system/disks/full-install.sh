#!/bin/bash
# A member that was away needs a snapshot, and its disk has no room for one: it waits, says so, and harms nobody; with room it goes on by
# itself, in the same process, and is then as good as the others. Taken out of the group on a full disk, it gives its space back.
. "${top_srcdir:-.}/tests/lib/small-disk-lib.sh" || exit 1
limit 180
small_disk_start 200m || exit 1
fall_behind
node_options=(--snapshot-bytes 1000000)
head -c 900000 /dev/urandom >"$work/blob"
for i in $(seq 11); do cp "$work/blob" "$work/a/blob$i" || fail "blob$i"; done

# Room for its log, and not for 10 MB.
fallocate -l $(($(free_kib) - 9000))K "$work/node3/filler" || fail "no filler"
node_again 3
check "it waits for space" wait_until 30 said 3 "no room for"
check "the others go on" bash -c "echo new >'$work/a/small'"
pid=${node_pid[3]}
rm "$work/node3/filler"
check "it goes on by itself" wait_until 30 said 3 "group 101: installed a snapshot at"
check "in the same process" kill -0 "$pid"

# One of the others goes: every commit needs this one.
node_kill 2
blobs_are_right() { local i; for i in $(seq 11); do cmp "$work/blob" "$work/a/blob$i" || return 1; done; }
check "all values are right with it in the majority" blobs_are_right
check_same "also the one that came meanwhile" "$(cat "$work/a/small")" new
check "and it takes new ones" bash -c "echo newer >'$work/a/small'"

node_again 2
members=$work/a/.ctrl/groups/101/members
check "the other one comes back" wait_until 30 all_near

# A new member on that disk: its snapshot waits again, and now it is taken out of the group. Its files go, and it gives their space (P29).
member_3() { awk -v a="addr=${node_addr[3]}" '$2 == a { print $1 }' "$members"; }
no_files() { [ -z "$(find "$work/node3" -name '101-*')" ]; }
check "it is taken out" bash -c "echo remove $(member_3) >'$members'"
check "its files go" wait_until 30 no_files
fallocate -l $(($(free_kib) - 9000))K "$work/node3/filler" || fail "no filler"
before=$(grep -c "no room for" "$work/node3.log")
waits_again() { [ "$(grep -c "no room for" "$work/node3.log")" -gt "$before" ]; }
check "it may come back" wait_until 30 bash -c "echo add ${node_addr[3]} >'$members'"
check "its snapshot waits for space" wait_until 30 waits_again
check "it is taken out again" bash -c "echo remove $(member_3) >'$members'"
check "its files go while its snapshot waits" wait_until 30 no_files
rm "$work/node3/filler"
check "it comes back with room" wait_until 30 bash -c "echo add ${node_addr[3]} >'$members'"
check "and is as good as the others" wait_until 30 all_near
check "all that in one process" kill -0 "$pid"

# Its disk is full again, and a commit waits. Again it is taken out, and its end gives the space that the commit waits for (P29).
# A leader with a full disk refuses what grows until another one leads: that is not what is tried here.
[ "$(leader_of 101)" != 3 ] || awk -v a="addr=${node_addr[1]}" '$2 == a { print $1 }' "$members" >"$work/a/.ctrl/groups/101/leader" || fail "node 1 does not lead"
no_space() { grep -cE "disk is full|disk of the group is full|no room for" "$work/node3.log"; }
before=$(no_space)
# The node writes meanwhile, so the free space is not known beforehand.
check_errno ENOSPC "the filler takes the rest" dd if=/dev/zero of="$work/node3/filler" bs=1M
for i in $(seq 17 60); do cp "$work/blob" "$work/a/blob$i" || fail "blob$i"; done
# The member lacks room for a commit or a snapshot, or its leader withholds entries (P95).
finds_no_space() { [ "$(no_space)" -gt "$before" ]; }
check "it says that it has no room" wait_until 30 finds_no_space
check "it is taken out a third time" bash -c "echo remove $(member_3) >'$members'"
check "its files go, and it gives space" wait_until 30 no_files
check "in the same process, too" kill -0 "$pid"
done_testing
