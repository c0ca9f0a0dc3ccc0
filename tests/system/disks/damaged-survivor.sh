#!/bin/bash
# The survivor of a recovery has a damaged table, and the lost machines return with intact copies. `status` advises to
# continue with one of those, and not only to restore a backup (P148).
. "${top_srcdir:-.}/tests/lib/recover-lib.sh" || exit 1
limit 300

node_options=(--snapshot-bytes 1M)
nodes_start 3 3 2
mount_start a timeout=60 && join_all 101 && mkdir "$work/twin" || exit 1
for n in $(seq 40); do random_text 100000 >"$work/twin/$n"; done
must cp -r "$work/twin" "$m/files"
append 1 1
for i in 1 2 3; do wait_until 20 segment_of $i 1 || die "node $i lags"; done
mount_stop a
for i in 2 3 1; do node_kill $i TERM; done
table=$(ls -S "$(copies_of 1)"/table.*/*.sst | head -n 1)
head -c 16 /dev/zero | must dd of="$table" bs=1 seek=$(($(stat -c %s "$table") / 2)) conv=notrunc status=none

node_again 1
check "the damaged copy continues" recover_exits 0 --lost "${node_addr[2]},${node_addr[3]}" --yes
check "the report has warned of the damage" reported "LOST: the files in the damaged parts of its table"
node_again 2
node_again 3
mount_start a timeout=60 || exit 1
advice="On ${node_addr[1]}: To continue with an old copy.* stop rgkvd.*rgkvfs recover --lost ${node_addr[1]}"
check "status advises an old copy" wait_until 90 status_prints "MAY LOSE DATA. $advice"
node_kill 1 TERM
check "the advice works" recover_exits 0 --lost "${node_addr[1]}" --yes
node_again 1
check "all files are intact" diff -r "$work/twin" "$m/files"
check "the cluster returns to three copies" wait_until 90 is_healthy 3
done_testing
