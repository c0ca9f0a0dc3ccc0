#!/bin/bash
# Another program takes the last byte of a node's disk while the node is down. The node starts from its headroom, and
# serves the controller beside a dead machine. Without the headroom it cannot start, and `status` says why (P29).
. "${top_srcdir:-.}/tests/lib/small-disk-lib.sh" || exit 1
limit 240
small_disk_start 200m || exit 1
fill_disk() { cat /dev/zero >>"$work/node3/filler" 2>/dev/null; }
is_reported_full() { status_prints "${node_addr[3]}: the disk is full"; }
echo kept >"$work/a/file"
check "the node has its headroom" wait_until 30 test -s "$work/node3/headroom"

node_kill 2
for start in first second; do
    node_kill 3
    fill_disk
    node_again 3
    check "the controller works after the $start start, and names the full disk" wait_until 60 is_reported_full
done
check "the controller stores a change" timeout 60 "$rgkvfs" join 102 "${node_addr[1]}" "$work/a"
node_again 2

node_kill 3
# Until then the checks below would pass on the node's last report, and meet the silence of its restart.
check "the node counts as silent" wait_until 60 status_prints "${node_addr[3]} has been silent"
rm "$work/node3/headroom"
fill_disk
node_again 3
check "without the headroom the node waits" wait_until 30 said 3 "waits for space"
waits_are_named() { [ "$(grep -c "state=up" "$work/a/.ctrl/nodes")" = 3 ] && is_reported_full; }
check "status names the full disk" wait_until 60 waits_are_named
names_a_port() { status_prints "TCP port|one direction"; }
check_fails "and no closed port" wait_until 15 names_a_port
node_kill 2
is_named_in_an_outage() { status_prints "no controller|controller (is|could)" && is_reported_full; }
check "it is also named while no controller leads" wait_until 60 is_named_in_an_outage
node_again 2
rm "$work/node3/filler"
check "with room the node starts" wait_until 60 all_near
check "and has a headroom again" wait_until 30 test -s "$work/node3/headroom"
done_testing
