#!/bin/bash
# A group with a wrong address has joined. The command that the status advises removes that group. If the only working
# group has left meanwhile, the command also joins that group again.
. "${top_srcdir:-.}/tests/lib/lib.sh" || exit 1
limit 120
one_group
echo kept >"$m/file"

joined() { awk '$1 == "group" { print $2 }' "$m/.ctrl/config" | xargs; }
follow_advice() {
    wait_until 30 status_says "group 103 waits for a node" && "$rgkvfs" status "$m" | sed -n 's/^    //p' | bash -e
}

echo 103 127.0.0.1:1 >"$m/.ctrl/join"
check "the advice works beside a joined group" follow_advice
check_same "that group remains" "$(joined)" 101

echo 103 127.0.0.1:1 >"$m/.ctrl/join"
echo 101 >"$m/.ctrl/leave"
check "the advice works after the last working group has left" follow_advice
check_same "that group is joined again" "$(joined)" 101
settled a
check "the cluster is healthy" wait_until 30 is_sound
check_same "it has its file" "$(cat "$m/file")" kept
done_testing
