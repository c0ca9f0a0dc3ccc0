#!/bin/bash
# The two ways back for a member that was full, once the group's data fits again (P95). A member that has only lacked
# free space is rebuilt in place. A member that cannot write its log loses its copy, and healing makes a new one.
. "${top_srcdir:-.}/tests/lib/small-disk-lib.sh" || exit 1
. "$top_srcdir/tests/lib/fault-lib.sh" || exit 1
. "$top_srcdir/tests/lib/free-space-lib.sh" || exit 1
limit 400
short_mib=124 # On so short a disk, deleted files are freed after 10 s (P29).
for i in 1 2 3; do small_disk $i 400m; done
node_extra[3]=--avoid-leading
with_dictated_space nodes_start 3
dictate_free $short_mib "$work"/node[123]
mount_start a && join_all 101 || exit 1
"$rgkvfs" heal 30m "$work/a" >/dev/null || die "healing cannot be turned on"
put() { head -c "$2" /dev/urandom | dd of="$work/a/$1" bs=1M iflag=fullblock conv=fsync status=none; }
copy_of_node_3() { echo "$work"/node3/replicas/101-*; }
copy=$(copy_of_node_3)

# ---- too little free space ----

must put large 32M
must wait_until 60 all_near
dictate_free 1 "$work/node3"
check "the member gets no entries" wait_until 60 said 3 "has no room for new entries"
check "the others go on" put missed 1M
must rm "$work/a/large"
# The dictated space does not grow when the rebuild deletes rows, so its first pass finds no room for the missed file.
check "the rebuild begins once the data fits" wait_until 120 said 3 "of it yet"
dictate_free $short_mib "$work/node3"
check "the rebuild ends with the room that it has made" wait_until 60 said 3 "group 101: installed a snapshot at"
check "the member is up to date" wait_until 60 all_near
check_same "its copy has stayed" "$(copy_of_node_3)" "$copy"
check_fails "nothing has ordered its deletion" said 3 "deleting its files"

# ---- a log that cannot be written ----

node_kill 3 TERM
faulty_start 3 LD_PRELOAD="$faults $work/free_space.so" RGKV_FAULT_PATH="$copy/wal/" RGKV_FAULT_CALLS=w \
    RGKV_FAULT_ERROR=28 RGKV_FAULT_TIMES=0 RGKV_FAULT_WHILE="$work/enospc"
must wait_until 20 node_is_ready 3
must put large 32M
must wait_until 60 all_near
touch "$work/enospc"
check "the others go on again" put missed 1M
check "the member's write waits" wait_until 60 said 3 "disk is full: writes are refused"
must rm "$work/a/large"
check "its copy is deleted once the data fits" wait_until 180 said 3 "deleting its files"
check "the successor gets the data" wait_until 60 said 3 "group 101: installed a snapshot at"
check "the successor is up to date" wait_until 60 all_near
check "the old copy is gone" wait_until 60 test ! -e "$copy"
check "all replicas agree" "$rgkvfs" verify "$work/a"
done_testing
