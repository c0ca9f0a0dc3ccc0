#!/bin/bash
# A member's disk runs so full that its table cannot be flushed. No rebuild can begin then, so healing replaces the copy
# on the same disk (P95). The test also deletes files whose data would not fit on that disk, so the new copy must wait
# until the garbage collector has freed that data.
. "${top_srcdir:-.}/tests/lib/small-disk-lib.sh" || exit 1
limit 400
small_disk 3 200m
nodes_start 3
mount_start a && join_all 101 || exit 1
"$rgkvfs" heal 30m "$work/a" >/dev/null || die "healing cannot be turned on"
# Random text gets no extents, and so goes into the table.
put() { head -c 768K /dev/urandom | base64 -w 0 | dd of="$work/a/$1" bs=1M iflag=fullblock conv=fsync status=none; }
put_many() { for i in $(seq "$2"); do put "$1$i" || return 1; done; }

# These files stay in the write buffers, and the flush that the full disk causes finds no room for them.
put_many early 30 || die "the first files cannot be written"
fallocate -l "$(($(free_kib) - 3072))K" "$work/node3/filler"
check "the table runs full" wait_until 30 grep -qE "table's disk is full|cannot be flushed" "$work/node3.log"
check "the others go on" put_many late 40
rm "$work"/a/early* "$work"/a/late*
put kept || fail "a file after the deletions"
check "the copy is replaced once the data fits" wait_until 240 said 3 "deleting its files"
check "its successor is up to date" wait_until 60 all_near
check "all replicas agree" "$rgkvfs" verify "$work/a"
done_testing
