#!/bin/bash
# One machine is dead, and the longest log is damaged. `rgkvd --lost` and `rgkvfs recover` both go by the position that
# would survive (P145, P147). The copies with a later change are kept until the user discards them (P146).
. "${top_srcdir:-.}/tests/lib/recover-lib.sh" || exit 1
limit 300

nodes_start 3 3 2
mount_start a timeout=60 && join_all 101 || exit 1
check "a healthy cluster is left alone" recover_exits 0 --yes
check "the report says so" reported "nothing to recover"
append 1 20
crash_after 2 20
append 21 21
check "a group with a quorum is left alone" recover_exits 0 --lost "${node_addr[2]}" --yes
crash_after 1 21
crash_after 3 21
damage_line 1 5

# ---- rgkvd --lost ----

lost() { "$rgkvd" --data "$work/node$1" --lost "${node_addr[$((3 - $1))]},${node_addr[3]}" "${@:2}"; }
entry_of() { lost "$1" --salvage | sed -n '/group 101/{n;s/.*, entry \([0-9]*\).*/\1/p}'; }
sums() { find "$work"/node[12]/{manifest,replicas} -type f -exec md5sum {} + | sort; }
before=$(sums)
check "--lost shows that the intact log reaches further" test "$(entry_of 2)" -gt "$(entry_of 1)"
check_fails "--lost refuses a damaged log without --salvage" lost 1 --yes
mv "$(copies_of 2)/table.1/CURRENT" "$work"
check_fails "--lost refuses a table that does not open" lost 2 --salvage --yes
mv "$work/CURRENT" "$(copies_of 2)/table.1"
must mkdir "$work/other"
check_fails "a directory without a node is refused" "$rgkvfs" recover --data "$work/other" --yes
check "it gets no lock file" rmdir "$work/other"
check_same "no file has changed" "$(sums)" "$before"

# ---- rgkvfs recover ----

node_again 1
node_again 2
check "--yes alone gives no machine up" recover_exits 1 --yes
check "the report names the machine" reported "recover --lost ${node_addr[3]}$"
check "without --yes the command only reports" recover_exits 1 --lost "${node_addr[3]}"
check "the intact log is chosen" reported "Group 101 is down, and can continue on .*${node_addr[2]}"
check "the loss is reported" reported "LOST: .* later change.* on .*${node_addr[1]}"
check "the controller is left alone" reported "The controller works"
check "a machine that answers is not given up" recover_exits 1 --lost "${node_addr[1]},${node_addr[3]}" --yes
check_fails "no order was given so far" grep -e "steps aside" -e "was chosen" "$work"/node[12].log
recover_ask first --cluster="$controllers" --lost "${node_addr[3]}"
recover_ask second --lost "${node_addr[3]}" "$m"
must wait_until 60 has_asked first
must wait_until 60 has_asked second
recover_confirm first second
check "the group is recovered" recover_ends first 0
check "a second command with the same plan succeeds too" recover_ends second 0
check "one command has noticed the other" grep "The cluster has changed meanwhile" "$work"/{first,second}.report
check_same "one copy has continued, once" "$(cat "$work"/node[12].log | grep -c "was chosen")" 1
check "the files of the intact log are served" wait_until 30 has_lines 20

# ---- the old copies ----

node_again 3
check "the machines become members again" wait_until 60 is_healthy 3
for i in 1 3; do
    check "status says why node $i keeps its copy" \
        status_prints "${node_addr[$i]} keeps an old copy of group 101, because"
    check "node $i has both copies" has_copies $i 2
done
node_kill 3
node_again 3
check "a restart keeps the copy" wait_until 30 status_prints "recover --discard ${node_addr[3]}"
check "--discard needs a confirmation" recover_exits 1 --discard "${node_addr[3]}"
check "the copy is still there" has_copies 3 2
recover_ask late --cluster="$controllers" --discard "${node_addr[3]}"
must wait_until 60 has_asked late
node_kill 1
node_kill 2
recover_confirm late
check "--discard fails if the group goes down before the confirmation" recover_ends late 1
check "it says why" grep "stays, because its group is down" "$work/late.report"
check "it has deleted nothing" has_copies 3 2
node_again 1
node_again 2
must wait_until 60 is_healthy 3
check "--discard succeeds" recover_exits 0 --discard "${node_addr[3]}" --yes
check "it has deleted the copy" has_copies 3 1
check "it has left the other machine alone" has_copies 1 2
check "the cluster is healthy" wait_until 30 is_healthy 3
done_testing
