#!/bin/bash
# Two minutes after `rm -r` of a tenth of a top-level directory, most of its space is free, and little else was written.
# Old versions stay for a minute, so this is a long test, and test_table_garbage is its short form.
# Half of each directory is in table files, and half in extents. FILE_BYTES and DATA_BYTES choose the sizes.
. "${top_srcdir:-.}/tests/lib/cluster-lib.sh" || exit 1
limit 900
file_bytes=${FILE_BYTES:-3000000}
files=$((${DATA_BYTES:-900000000} / 10 / file_bytes))
tenth=$((files * file_bytes))
nodes_start 1
mount_start a || exit 1
join_all 101 || exit 1

table_bytes() { du -cB1 "$work"/node1/replicas/101-*/table.* 2>/dev/null | tail -n 1 | cut -f 1; }
written() { awk '$1 == "wchar:" { print $2 }' "/proc/${node_pid[1]}/io"; }
has_shrunk() { [ "$(table_bytes)" -le $((before - tenth * 7 / 10)) ]; }
log_is_short() { [ "$(du -sm "$work"/node1/replicas/101-*/wal | cut -f 1)" -le 4 ]; }
is_swept() { [ "$(table_bytes)" -le $((tenth * 102 / 10)) ]; }
fill() { mkdir -p "$1" && mixed_data $((tenth / 2)) | split -a 6 -b "$file_bytes" - "$1/"; }

for i in 0 1 2 3 4 5 6 7 8 9; do fill "$work/a/top/$i" || die "filling"; done
sums=$(cat "$work"/a/top/[24]/* | cksum)
node_kill 1 TERM
node_options=(--snapshot-bytes 1M)
node_again 1
check "all rows reach the table's files" wait_until 60 log_is_short
if [ "$file_bytes" -ge 1000000 ]; then
    check_extents 1 $((3 * tenth >> 20))
    check "the files with extents lose their other bytes" wait_until 60 is_swept
fi
check "a tenth is removed" rm -r "$work/a/top/3"
before=$(table_bytes) written_before=$(written) from=$SECONDS
check "its space comes back" wait_until 120 has_shrunk
echo "removed $tenth bytes; $((SECONDS - from)) s later $((before - $(table_bytes))) are free," \
    "and $(($(written) - written_before)) were written"
check "in proportion" [ $(($(written) - written_before)) -le $((16 * tenth)) ]
check "no table file is large" [ -z "$(find "$work/node1/replicas" -name '*.sst' -size +64M)" ]
check "its neighbours are whole" [ "$(cat "$work"/a/top/[24]/* | cksum)" = "$sums" ]
done_testing
