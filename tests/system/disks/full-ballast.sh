#!/bin/bash
# Another program takes the last byte of the disk. The ballast lets a volume delete all the same, and go on (P29).
. "${top_srcdir:-.}/tests/lib/cluster-lib.sh" || exit 1
. "$top_srcdir/tests/lib/volume-lib.sh" || exit 1
limit 300
mount --mkdir -t tmpfs -o size=1g tmpfs "$work/node1" || skip "no tmpfs"
nodes_start 1
mount_start a || exit 1
join_all 101 || exit 1
mounted[node1]=1
volume_on host v v
v=$work/v
append() { dd if=/dev/urandom of="$v/kept" bs=1M count=1 oflag=append conv=notrunc,fsync status=none 2>/dev/null; }
# A successful write proves nothing: trimming the log frees a few MiB long before the deleted file's space returns. Nor
# does df alone, which also counts the released ballast.
has_room_of_file() {
    [ "$(du -smc "$work"/node1/replicas/101-*/table.* | tail -n 1 | cut -f 1)" -lt 10 ] &&
        [ "$(df -m --output=avail "$work/node1" | tail -n 1)" -gt 200 ]
}

# Of the 110 MiB of random data, up to 32 MiB are unsaved, and up to 8 MiB are saved together with text and stored
# whole. So at least 70 MiB become extents.
{ random_text 100M && head -c 110M /dev/urandom; } >"$v/large"
head -c 2M /dev/urandom >"$work/kept"
sync "$v"
check_extents 1 70
node_stop 1
cat /dev/zero >"$work/node1/filler" 2>/dev/null
node_continue 1
rm "$v/large"
check "a deletion is stored" timeout 100 sync "$v"
check "its space returns" wait_until 120 has_room_of_file
check "and growth is accepted again" wait_until 30 append
cp "$work/kept" "$v/kept"
sync "$v"
check "and the volume goes on" cmp "$work/kept" "$work/a/v/kept"
done_testing
