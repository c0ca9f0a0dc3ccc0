#!/bin/bash
# Every copy is damaged (P86). A file that is whole on one machine can be read. A file that is damaged everywhere gives
# EIO, but only once every voter has said so. No copy is deleted, although healing is on. Compactions that meet the
# damage halt no member (P99).
. "${top_srcdir:-.}/tests/lib/cluster-lib.sh" || exit 1
limit 240

node_options=(--snapshot-bytes 2M)
nodes_start 3
mount_start a || exit 1
join_all 101 || exit 1
"$rgkvfs" heal 30m "$work/a" >/dev/null || die "healing cannot be turned on"
mount_start v volume=v || exit 1
mkdir "$work/originals" "$work/a/d"
for file in a/d/only1 a/d/only2 a/d/only3 a/d/nowhere v/only2 v/nowhere; do
    random_text 200000 >"$work/originals/${file//\//-}"
    dd if="$work/originals/${file//\//-}" of="$work/$file" conv=fsync status=none || die "$file cannot be written"
done
random_text 6M >"$work/a/filler" # The nodes then flush the files above into their tables.
mount_stop v
mount_stop a

damage() { # FILE NODE…
    local node
    for node in "${@:2}"; do
        python3 "$top_srcdir/tests/system/disks/damage_rows.py" "$work/originals/${1//\//-}" \
            "$work/node$node"/replicas/101-*/table.* || die "nothing was damaged"
    done
}
is_whole() { timeout 60 cmp "$work/originals/${1//\//-}" "$work/$1"; }
term() { sed -n 's/^rgkv_raft_term{.*group="101".*} //p' "$work/a/.ctrl/metrics" | sort -n | tail -n 1; }
state_has() { "$rgkvfs" status --verbose "$work/a" | grep -- "$1" >/dev/null; }

# Restarts each node, which empties its caches.
mount_start a hard || exit 1
for i in 1 2 3; do
    wait_until 30 is_sound || die "the cluster is not sound"
    node_kill "$i" TERM
    node_again "$i"
done
wait_until 30 is_sound || die "the cluster is not sound"
copies=$(echo "$work"/node?/replicas/101-*)
damage a/d/only1 2 3
damage a/d/only2 1 3
damage a/d/only3 1 2
damage v/only2 1 3
damage a/d/nowhere 1 2 3
damage v/nowhere 1 2 3
mount_start v volume=v || exit 1

for file in a/d/only1 a/d/only2 a/d/only3 v/only2; do
    check "$file is read from its one whole copy" is_whole "$file"
done
before=$(term)
check_errno EIO "a file that is damaged everywhere" timeout 60 md5sum "$work/a/d/nowhere"
check_errno EIO "also in a volume" timeout 60 md5sum "$work/v/nowhere"
check "the volume goes on" dd if="$work/originals/v-only2" of="$work/v/new" conv=fsync status=none
check "leadership does not go round ($before, then $(term))" test "$(term)" -le $((before + 2))
for i in 1 2 3; do
    check "the state names the damage of node $i" wait_until 30 state_has "${node_addr[$i]}.*damaged"
    check "the log of node $i names the file" said "$i" ".sst"
done

silent=$(($(leader_of 101) % 3 + 1))
node_stop "$silent"
cat "$work/a/d/nowhere" >/dev/null 2>"$work/waiter.err" &
waiter=$!
check "the state names the silent machine" wait_until 30 state_has "${node_addr[$silent]} has been silent"
check "the read waits while a voter is silent" kill -0 "$waiter"
node_continue "$silent"
check "and ends when that voter answers" wait_until 60 process_gone "$waiter"
check "with EIO" grep -q "Input/output error" "$work/waiter.err"

# Each round makes every node flush, and all flushes overlap. So the rounds start compactions of the damaged files.
rewrite_log() {
    local round
    for round in $(seq 50); do
        random_text 2M >"$work/a/d/new$round" && echo "$round" >>"$work/a/d/log" || return 1
    done
}
export -f rewrite_log random_text
check "other files can be written" timeout 100 env work="$work" bash -c rewrite_log
check_fails "no member halts" grep "halts" "$work"/node?.log
mount_start b || exit 1
cp "$work/originals/a-d-only1" "$work/originals/b-d-only1"
check "a new mount still finds the whole copy" is_whole b/d/only1
check_same "no copy was deleted" "$(echo "$work"/node?/replicas/101-*)" "$copies"
done_testing
