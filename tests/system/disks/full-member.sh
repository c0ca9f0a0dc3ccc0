#!/bin/bash
# One of three machines has a small disk. While another machine is dead, the small disk limits the cluster: programs get
# ENOSPC, and can delete (V12). While both other machines are sound, the small disk runs full and its member lags. That
# member catches up by itself once files are deleted (P95). A real disk decides by chance whether the member keeps its
# copy, so full-member-copy.sh tests both ways on dictated space.
. "${top_srcdir:-.}/tests/lib/small-disk-lib.sh" || exit 1
. "$top_srcdir/tests/lib/volume-lib.sh" || exit 1
limit 400
for i in 1 2; do small_disk $i 320m; done # These disks get so full that deleted files are freed after 10 s (P29).
small_disk 3 140m
nodes_start 3
mount_start a && join_all 101 || exit 1
"$rgkvfs" heal 30m "$work/a" >/dev/null || die "healing cannot be turned on"
volume_on host v v
v=$work/v
head -c 8M /dev/urandom >"$work/data"
put() { timeout 60 dd if="$work/data" of="$1" bs=1M conv=fsync status=none; }
put_many() { for i in $(seq "$2"); do put "$1$i" || return 1; done; }

put "$v/kept" || fail "the first file"
node_kill 2
# Each load is larger than the disk, because a trimmed log gives room back after the first refusal.
check_errno ENOSPC "beside a dead machine a volume is refused" put_many "$v/f" 20
check_errno ENOSPC "and so is a shared mount" put_many "$work/a/shared" 20
check_extents 3 20
rm -f "$v"/f* "$work"/a/shared*
check "deleting works" timeout 60 sync "$v"
has_room() { [ "$(free_kib)" -gt $((90 * 1024)) ]; }
check "the space of the deleted files returns" wait_until 90 has_room
check "and writing goes on" wait_until 30 put "$v/new"
node_again 2
check "the third machine catches up" wait_until 60 all_near

check "beside two sound machines nobody notices the full disk" put_many "$v/f" 16
check "status names it" wait_until 30 status_prints "${node_addr[3]}: the disk is full"
rm "$v"/f*
sync "$v"
check "the member is rebuilt once the data fits" wait_until 180 said 3 "group 101: installed a snapshot at"
check "it is up to date" wait_until 60 all_near
check "all replicas agree" "$rgkvfs" verify "$work/a"
done_testing
