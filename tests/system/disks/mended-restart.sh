#!/bin/bash
# A bad block also lies in the log, which is kept for an absent member. Once the node has reported the repair, it
# survives a kill (P131).
. "${top_srcdir:-.}/tests/lib/cluster-lib.sh" || exit 1
. "$top_srcdir/tests/lib/extents-lib.sh"
limit 300
m=$work/a
node_options=(--election-ms 1500)

flip_newest() { python3 -B "$top_srcdir/tests/system/disks/flip_newest.py" "$twin" "$work/node$leader"/replicas/101-*; }

nodes_start 3 3 2
mount_start a timeout=60 && join_all 101 && mkdir "$m/d" || exit 1
echo "heal 30m" >"$m/.ctrl/machines"
must wait_until 30 members_are_up 3
must wait_until 30 leader_now a 101
node_kill $((leader % 3 + 1))
for number in {1..60}; do
    must store "$number" 1M "$m/d"
    [ "$number" -lt 8 ] || ! flip_newest || break
done
mount_start b timeout=60 || exit 1
check "the files are intact" diff -r "$twin" "$work/b/d"
check "the node reports the repair" wait_until 60 said "$leader" "has mended 1"
node_kill "$leader"
node_again "$leader"
check "the group works after a kill" store last 1M "$m/d"
check "the log is not damaged" no_match 'is damaged' "$work/node$leader.log"
done_testing
