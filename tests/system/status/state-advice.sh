#!/bin/bash
# What `status` advises while a cluster with a policy grows from one machine to six, and loses some. The commands that
# it prints are run.
. "${top_srcdir:-.}/tests/lib/state-lib.sh" || exit 1
limit 400
a=$work/a
nodes_start 1 1 16
for i in 2 3 4 5 6; do node_addr[$i]=127.0.0.$i:${node_addr[1]#*:}; done
mount_start a 2>/dev/null && join_group 101 1 || exit 1

says() { soon "$1" 0 "$2" "$rgkvfs" status --verbose "$a"; }
lacks() { prints 0 "^sound: " "$rgkvfs" status --verbose "$a" && ! grep -qE "$1" "$work/printed"; }
set_policy() { echo "$1" >"$a/.ctrl/machines"; }
# follow COMMAND: runs that advice of the last output.
follow() {
    local words
    read -ra words < <(sed -n "s/^    rgkvfs $1 /$1 /p" "$work/printed") && "$rgkvfs" "${words[@]}" "$a"
}

check "the policy is set" wait_until 30 set_policy "copies 3"
set_policy "heal 30m"
says "one machine" "^sound: .*writes rest on one disk.*two more machines.*rgkvfs token"
node_again 2
says "two machines" "^sound: .*writes rest on one disk.*${node_addr[2]} copies them without a vote"
check "the second one is no change in progress" wait_until 60 lacks " is (joining|copying)"
check_fails "nor in the JSON" grep '"change": *"' "$a/.ctrl/json/status"
node_kill 1
soon "the non-voter does not take the dead voter for a leader" 2 "start rgkvd on ${node_addr[1]}$" "$rgkvfs" check "$a"
node_again 1
mkdir "$work/node3" && mount -t tmpfs -o size=40m tmpfs "$work/node3" || skip "no tmpfs"
mounted[node3]=1
node_again 3
says "a third machine is too small" "The spare ${node_addr[3]} gets a copy when it has .* free"
node_kill 2
says "its loss is a problem" "^degraded: ${node_addr[2]} has been silent"
node_again 2
mount -o remount,size=2g "$work/node3"
check "three machines need no attention" wait_until 60 lacks "^needs attention"

set_policy "copies 5"
says "too few machines" "has 3 of the 5 copies"
set_policy "copies 3"

node_kill 3
says "no spare" "No spare can replace it.*rgkvfs token.*rgkvfs remove --force ${node_addr[3]}"
node_again 4
says "a healing is due" "The spare ${node_addr[4]} replaces it in [0-9]+ minutes"
set_policy "heal off"
says "healing is off" "Healing is off.*rgkvfs replace ${node_addr[3]} ${node_addr[4]}"
check "that advice works" follow replace
check "the old machine needs no attention" wait_until 60 lacks "^needs attention"

node_again 5
says "a spare is listed" "${node_addr[5]} +spare"
says "and stored, once it has sent its host name" "${node_addr[5]}\) was added"
node_kill 5
says "a silent spare" "^sound: .*${node_addr[5]} is unused, and has been silent"
says "its loss is stored" "${node_addr[5]}\) was lost"
for i in 1 2 4; do node_kill "$i"; done
for i in 1 2 4; do node_again "$i"; done
says "a new leader knows the spare" "${node_addr[5]} is unused, and has been silent"
check_fails "and does not count its silence anew" grep "is unused, .* silent for [0-9] s" "$work/printed"
check "that advice works, too" follow remove
check "the spare is gone" wait_until 60 lacks "^needs attention"

rm -r "$work"/node[35]/*
for i in 3 5 6; do node_again "$i"; done
says "three spares" "3 spares hold no files.*rgkvfs join 102 "
check "they form a group" follow join
settled a
check_same "it has its share" "$(shards_of 102)" 8
done_testing
