#!/bin/bash
# Two recoveries from one ancestor, one after the other (P151). Node 1 is recovered and dies. Node 2, which knows
# nothing of that, is recovered next. Node 3 returns, and at last node 1.
. "${top_srcdir:-.}/tests/lib/recover-lib.sh" || exit 1
limit 300
nodes_start 3 3 4
mount_start a timeout=60 || exit 1
join_all 101 || exit 1

has_app() { grep -rqa ancestor-marker "$(copies_of "$1")"; }
append_to_old_descriptor() { echo stray >&"$old" && sync "/dev/fd/$old"; }

must mkdir "$m/app"
echo ancestor-marker >"$m/app/ancestor"
for i in 1 2; do wait_until 20 has_app $i || die "node $i lacks the ancestor"; done
mount_stop a # It has reserved inode numbers of the ancestor, which it would use first.
node_kill 2
node_kill 3
check "node 1 is recovered" recover_exits 0 --lost "${node_addr[2]},${node_addr[3]}" --yes
mount_start a timeout=60 || exit 1
echo first >"$m/app/first"
exec {old}>>"$m/app/first"
first_copy=$(copies_of 1)

node_kill 1
node_again 2 {old}>&-
check "node 2 is recovered" recover_exits 0 --lost "${node_addr[1]},${node_addr[3]}" --yes
mount_start b timeout=60 {old}>&- || exit 1
for i in $(seq 20); do echo second >"$work/b/app/second$i"; done
check_fails "a descriptor of the lost history cannot append" append_to_old_descriptor
exec {old}>&-
check "and has reached no other file" no_match -r stray "$work/b/app"

node_again 3
check "node 3 gets a copy" wait_until 60 has_voters 2
node_again 1
check "node 1 learns that it was given up" wait_until 60 said 1 "gave this node up as lost"
check "and gets a copy" wait_until 90 has_voters 3
check "node 2 has obeyed no mark of node 1" no_match "gave this node up as lost" "$work/node2.log"
check "the cluster takes writes" cp "$m/app/second1" "$m/app/third"
check "the first history is not merged" test ! -e "$m/app/first"
check "status names its copy" wait_until 60 status_says "keeps an old copy of group 101"
check "which is still there" test -d "$first_copy"
done_testing
