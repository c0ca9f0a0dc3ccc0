#!/bin/bash
# Nodes, mounts and commands that are started with closed standard streams.
. "${top_srcdir:-.}/tests/lib/cases-lib.sh" || exit 1
limit 120

# with REDIRECTIONS COMMAND…: runs the command with the redirections.
with() { eval '"${@:2}"' "$1"; }

one_group
echo kept >"$m/f"
check_fails "a command fails if it cannot print its result" with '>&-' "$rgkvfs" status "$m"

node_kill 1
"$rgkvd" --listen "${node_addr[1]}" --data "$work/node1" --controllers "$controllers" <&- >&- 2>&- &
node_pid[1]=$!
echo $! >>"$work/pids"
disown
check "a node works with all three streams closed" touch "$m/g"
check_same "its descriptors 0 to 2 are /dev/null" "$(readlink "/proc/${node_pid[1]}"/fd/[012] | uniq)" /dev/null

for closed in '<&-' '>&-' '2>&-' '<&- >&- 2>&-'; do
    mount_by b timeout=10 with "$closed"
    check_same "a mount works with $closed" "$(cat "$work/b/f")" kept
    mount_stop b
done

controllers=none
mount_by private "data=$work/data" with '<&-'
check_fails "a mount without stdin keeps its private store locked" flock -n "$work/data" true
done_testing
