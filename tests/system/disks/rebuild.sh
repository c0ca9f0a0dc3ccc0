#!/bin/bash
# A node whose disk is nearly full comes back after the others have dropped the log that it needs (P63 to P67). It is
# sent only what differs, and the new files do not fit beside the removed ones. Then its copy is repaired (P68).
#
#     rebuild.sh     75 % full, since a compaction takes much of so small a disk; RGKVFS_FULL=1: more data, and 85 %
. "${top_srcdir:-.}/tests/lib/small-disk-lib.sh" || exit 1
limit 400
mib=14 percent=75
[ -z "${RGKVFS_FULL:-}" ] || mib=30 percent=85
# The others are so short of room that they keep no log for an absent voter, and no old versions for long (P61, P29).
for i in 1 2; do small_disk $i $(((10 * mib + 125) * 16 / 15))m; done
small_disk_start $((30 * mib))m || exit 1
kv=$work/a
store() { mkdir -p "$kv/$1" && mixed_data $(($2 * mib << 19)) >"$kv/$1/file" || fail "the file in $1"; }
used_kib() { du -sk --exclude=headroom "$work/node$1" 2>/dev/null | cut -f 1; } # Also without the ballast.
log_is_short() { [ "$(du -sk "$work/node$1"/replicas/101-*/wal | cut -f 1)" -lt 4096 ]; }

# The new rows come before the removed ones in the table.
new=one old=two
[ "$(shard_of_name $new)" -lt "$(shard_of_name $old)" ] || new=two old=one
store kept 6
store $old 4
echo "the canary sings" >"$kv/kept/canary"
check "all have the files" wait_until 60 all_near
# A node shortens its log while its disk fills. This disk shrinks while the node is off, and a long log would stay.
check "node 3 has the files in its table" wait_until 60 log_is_short 3
check_extents 3 $((2 * mib))
node_kill 3 TERM # It writes all rows into files.
node_again 3
check "node 3 is back" wait_until 60 all_near
holds_only_data() { full_kib=$(used_kib 3) && [ "$full_kib" -lt $(((10 * mib + 12) * 1024)) ]; }
check "its disk holds little else" wait_until 60 holds_only_data
node_kill 3 TERM
mount -o "remount,size=$((full_kib * 100 / percent))k" "$work/node3" || fail "the disk cannot shrink"
rm -r "${kv:?}/$old"
is_freed() { [ "$(used_kib "$1")" -lt $((full_kib - mib * 3072)) ]; }
for i in 1 2; do check "node $i deletes the rows" wait_until 120 is_freed $i; done
store $new 4
for i in 1 2; do check "node $i has the new file in its table" wait_until 60 log_is_short $i; done

node_again 3
check "it catches up" wait_until 120 said 3 "group 101: installed a snapshot at"
grep "group 101" "$work/node3.log"
check "it had to delete the old rows first" grep -Eq "no room for [0-9]{2}[0-9.]* MiB" "$work/node3.log"
sent=$(sed -n 's/.*of which \([0-9]*\).* MiB differed/\1/p' "$work/node3.log")
check "it was not sent what it had: $sent MiB" test "$sent" -lt $((6 * mib))
check "it is up to date" wait_until 60 all_near
check "all replicas agree" "$rgkvfs" verify "$kv"

node_kill 3 TERM
check "a row is altered" "$builddir/tests/tools/alter-row" "$work"/node3/replicas/101-*/table.1 canary
node_again 3
finds_it() { "$rgkvfs" verify "$kv" | grep "differs from the majority"; }
check "verify finds it" wait_until 60 finds_it
check "the repair needs no room for a second copy" "$rgkvfs" repair "$kv"
check "all replicas agree again" "$rgkvfs" verify "$kv"
done_testing
