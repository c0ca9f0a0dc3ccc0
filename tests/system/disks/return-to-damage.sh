#!/bin/bash
# A machine returns after a long absence. Beside one damaged table it catches up. Beside two no pass could end, so none
# begins to overwrite the last intact copy (P152), and a recovery can continue with that copy.
. "${top_srcdir:-.}/tests/lib/recover-lib.sh" || exit 1
limit 300

passes_have_failed() { [ "$(cat "$work"/node[12].log | grep -c "the table here cannot be read")" -ge 2 ]; }

# damage_in_absence I: node 3 misses more than the logs hold, and the file is damaged on node I meanwhile.
damage_in_absence() {
    node_kill 3 TERM
    must outgrow_log 3
    node_kill 1 TERM
    node_kill 2 TERM
    must python3 "$top_srcdir/tests/system/disks/damage_rows.py" "$work/precious" "$(copies_of "$1")"/table.*
    node_again 1
    node_again 2
    check_fails "a verification fails" "$rgkvfs" verify "$m"
    must wait_until 30 status_prints "${node_addr[$1]}.*damaged"
}

node_options=(--snapshot-bytes 20000)
nodes_start 3 3 2
mount_start a timeout=60 && join_all 101 || exit 1
random_text 200K >"$work/precious"
must dd if="$work/precious" of="$m/precious" conv=fsync status=none
must wait_until 30 "$rgkvfs" verify "$m"

damage_in_absence 1
node_again 3
check "the machine catches up from the intact copy" wait_until 60 said 3 "group 101: installed a snapshot"

damage_in_absence 2
node_again 3
must wait_until 60 passes_have_failed
check "no pass has begun" no_match "group 101: sending member" "$work"/node[12].log

node_kill 1
node_kill 2
check "the group continues with the returned copy" recover_exits 0 --lost "${node_addr[1]},${node_addr[2]}" --yes
mount_start b timeout=60 || exit 1
check "the file is intact" cmp "$work/precious" "$work/b/precious"
done_testing
