#!/bin/bash
# A machine that was replaced while it was off returns when all other copies are gone. Its node keeps the last copy, and
# deletes it only once the group is healthy again (P152).
. "${top_srcdir:-.}/tests/lib/recover-lib.sh" || exit 1
limit 200

has_no_copy() { [ ! -e "$(copies_of "$1")" ]; }
has_read_tombstone() { said 4 "was removed"; }

nodes_start 5 1 2
mount_start a timeout=60 || exit 1
join_group 101 2 3 4 || exit 1
append 1 3
crash_after 4 3
must "$rgkvfs" replace "${node_addr[4]}" "${node_addr[5]}" "$m"
for i in 2 3 5; do node_kill $i; done
for i in 2 3 5; do must wait_until 30 status_prints "${node_addr[$i]} has been silent"; done

node_again 4
must wait_until 30 has_read_tombstone
check "--discard refuses the last copy" recover_exits 1 --discard "${node_addr[4]}" --yes
node_kill 4
node_again 4
check "the copy outlasts a restart, and can be exported" "$rgkvfs" recover --export "$work/old" --data "$work/node4"
check "it has the files" grep -rq line-3- "$work"/old/101-*

for i in 2 3 5; do node_again $i; done
check "the copy is deleted once the group is healthy" wait_until 60 has_no_copy 4
check "the files are intact" has_lines 3
done_testing
