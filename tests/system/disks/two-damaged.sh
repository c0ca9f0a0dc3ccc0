#!/bin/bash
# Two of three members have damaged table files (P133). First both keep running, and have no room for a new copy: only
# rgkvfs repair --force deletes anything. Then neither can open its tables, also the controller's, and the whole member
# lacks the last writes: the cluster heals by itself.
. "${top_srcdir:-.}/tests/lib/cluster-lib.sh" || exit 1
. "$top_srcdir/tests/lib/free-space-lib.sh" || exit 1
limit 300

node_options=(--snapshot-bytes 2M)
with_dictated_space nodes_start 3
mount_start a hard || exit 1
join_all 101 || exit 1
kv=$work/a
mkdir "$kv/data"
random_text 200000 >"$work/first"
must cp "$work/first" "$kv/data/first"

status_has() { grep -q -- "$1" "$kv/.ctrl/status"; }
tables() { echo "$work"/node[12]/replicas/101-*/table.*; }
a_table_is_deleted() { grep -q "deletes its damaged table" "$work"/node[12].log; }
damage() {
    python3 "$top_srcdir/tests/system/disks/damage_rows.py" "$work/first" "$work/node$1"/replicas/101-*/table.*
}

random_text 6M >"$kv/filler" # The nodes then flush the first file into their tables.
for i in 1 2; do
    wait_until 30 damage "$i" || die "nothing was damaged"
done
check_status 1 "verify finds the damage" timeout 100 "$rgkvfs" verify "$kv"
before=$(tables)
dictate_free 60 "$work"/node[12]
check "status names the option" wait_until 30 status_has "rgkvfs repair --force"
must "$rgkvfs" heal 30m "$kv"
"$rgkvfs" repair "$kv" >"$work/plain" 2>&1
check_same "a plain repair fails" "$?" 1
check "and says the risk" grep -- "--force .* files may be lost" "$work/plain"
check_fails "the control file refuses it, too" tee "$kv/.ctrl/verify" <<<repair
check "with the same reason" grep "repair force.* files may be lost" "$kv/.ctrl/error"
check_same "nothing is deleted" "$(tables)" "$before"

timeout 150 "$rgkvfs" repair --force "$kv" &
repair=$!
check "with --force a member deletes its table" wait_until 60 a_table_is_deleted
restore_free "$work"/node[12]
check "the repair ends" wait "$repair"
check "the cluster is sound" wait_until 30 is_sound
check_same "only one table went first" "$(cat "$work"/node?.log | grep -c "deletes its damaged table")" 1

node_kill 3 TERM
must dd if="$work/first" of="$kv/data/late" bs=1M conv=fsync status=none
node_kill 1 TERM
node_kill 2 TERM
must truncate -s 100 "$work"/node[12]/replicas/*/table.*/*.sst
for i in 1 2 3; do
    node_again "$i"
done
mount_start b hard || exit 1
check "the write that the whole member has missed is there" timeout 100 cmp "$work/first" "$work/b/data/late"
check "a member has gone on with its log" grep "group 0: .* goes on without its table" "$work"/node[12].log
check "the cluster heals without a command" wait_until 120 is_sound
check "all replicas agree" timeout 100 "$rgkvfs" verify "$kv"
check "the first file is intact" cmp "$work/first" "$work/b/data/first"
done_testing
