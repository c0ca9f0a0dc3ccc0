#!/bin/bash
# rgkvfs verify finds a flipped byte in a follower's table and in the leader's, and rows that differ although their
# checksums are right. rgkvfs repair mends each. A program appends all the time.
. "${top_srcdir:-.}/tests/lib/fault-lib.sh" || exit 1
. "$top_srcdir/tests/lib/run-examples-lib.sh" || exit 1
limit 240

nodes_start 3
mount_start a || exit 1
join_all 101 || exit 1
kv=$work/a
mkdir "$kv/data"
random_text 3000000 >"$work/large"
cp "$work/large" "$kv/data/large"
echo "the canary sings" >"$kv/data/canary"

# run COMMAND [WORD…]: sets $out and $code.
run() { out=$(timeout 100 "$rgkvfs" "$@" "$kv" 2>&1); code=$?; }
# types EXAMPLE TEXT: the same for the example's line with that text. The directory selects the mount.
types() { out=$(cd "$kv" && run_example_line "$1" "$2" 2>&1); code=$?; }
ended_with() { same "$code" "$1" && grep -q -- "$2" <<<"$out" || { echo "$out"; return 1; }; }
table_of() { echo "$work/node$1"/replicas/101-*/table.*; }
a_follower() { echo $(($(leader_of 101) % 3 + 1)); }
another_leads() { [ "$(leader_of 101)" != "$1" ]; }
status_has() { grep -q -- "$1" "$kv/.ctrl/details"; }

# A node writes its table's files when it stops.
restart() { node_kill "$1" TERM && "${@:2}" && node_again "$1" && wait_until 30 is_sound; }

# Damages a table file of the node, and prints its path. The node keeps running, and its caches keep the good block.
flip_a_byte() {
    python3 - "$(table_of "$1")" <<'P'
import glob, os, sys
path = max(glob.glob(sys.argv[1] + "/*.sst"), key=os.path.getsize)
with open(path, "r+b") as table:
    table.seek(os.path.getsize(path) // 2)
    byte = table.read(1)[0]
    table.seek(-1, os.SEEK_CUR)
    table.write(bytes([byte ^ 1]))
print(path)
P
}

# Runs verify on a node with a damaged table file. A compaction that has already read the good block may replace that
# file before the scrub sees it. No damage is left then, so the new file is damaged instead.
verify_with_damage() {
    local file
    while file=$(flip_a_byte "$1") || die "no table file"; do
        run verify
        [ "$code" = 0 ] && [ ! -e "$file" ] || return 0
    done
}

repairs() {
    types damage/repair-copy repair
    check "$1: one command repairs it" ended_with 0 "has been replaced"
    run verify
    check "$1: then all agree" ended_with 0 "agree"
    check "$1: and the cluster is sound" wait_until 30 is_sound
}

types verify/running-scrub "as fast as"
check "equal replicas agree" ended_with 0 "all replicas of 16 shards agree"
types verify/running-scrub 20M
check "also at a given rate" ended_with 0 "agree, and their checksums are right$"
check "status has the last result" status_has "^verify  all replicas agreed at 20"
check "so have the metrics" grep -qx 'rgkv_verify_result{result="agree"} 1' "$kv/.ctrl/metrics"
run repair
check "nothing needs a repair" ended_with 0 "no member needs a repair"
for i in 1 2 3; do check "node $i restarts" restart "$i" true; done
appends_start "$kv/log" 1000000

echo "start 64K" >"$kv/.ctrl/verify"
check "a slow run shows its progress" \
    wait_until 20 grep -Eq '^running .* done_bytes=[1-9][0-9]* total_bytes=3[0-9]{6} .*left_us=' "$kv/.ctrl/verify"
check "in status too" status_has "^verify  running, .* of .* left"
must run_example verify/watching-stopping-scrub "s,/mnt/kv,$kv,"
check "and can be stopped" grep -q "^idle .* result=stopped" "$kv/.ctrl/verify"
run verify fast
check "a wrong rate is explained" ended_with 3 "like 20M"

follower=$(a_follower)
verify_with_damage "$follower"
check "a follower's flipped byte is found" ended_with 1 "on ${node_addr[$follower]} has damaged files"
check "its log names the file" said "$follower" ".sst"
check "status says what to type" status_has "rgkvfs repair"
run check
check "monitoring sees it" ended_with 1 "damaged"
repairs "a follower's flipped byte"

leader=$(leader_of 101)
must cmp "$work/large" "$kv/data/large"
verify_with_damage "$leader"
check "the leader's flipped byte is found" ended_with 1 "on ${node_addr[$leader]} has damaged files"
check "the leader hands over" wait_until 20 another_leads "$leader"
repairs "the leader's flipped byte"

follower=$(a_follower)
shard=$("$builddir/key_shard" "$shards" data | cut -d ' ' -f 1)
check "a row is altered" restart "$follower" "$tools/alter-row" "$(table_of "$follower")" canary
run verify
check "it is found, and its shard named" \
    ended_with 1 "on ${node_addr[$follower]} differs from the majority in shard $shard\$"
repairs "an altered row"

appends_stop
check "no append failed" prints_nothing cat "$work/appends.failed"
check "none was lost or doubled" lines_are "$kv/log" "$(appends_done)"
mount_start b cache=none || exit 1
for member in $(cut -d ' ' -f 1 "$kv/.ctrl/groups/101/members"); do
    echo "$member" >"$kv/.ctrl/groups/101/leader"
    check "member $member has the large file" cmp "$work/large" "$work/b/data/large"
    check_same "and the small one" "$(cat "$work/b/data/canary")" "the canary sings"
done

follower=$(a_follower)
node_kill "$follower"
run verify
check "a dead machine makes the result incomplete" ended_with 2 "could not be checked"

node_again "$follower"
check "it comes back" wait_until 30 is_sound
follower=$(a_follower)
check "a row is altered again" restart "$follower" "$tools/alter-row" "$(table_of "$follower")" canary
run verify
sound=$((6 - follower - $(leader_of 101)))
node_kill "$sound"
check "a sound machine is down" wait_until 30 status_has "${node_addr[$sound]} has been silent"
timeout 100 "$rgkvfs" repair "$kv" >"$work/repair" 2>&1 &
repair=$!
check "a repair says that it waits" wait_until 30 grep -q "waits until the sound members are up" "$work/repair"
check "so does status" status_has "waits until the sound members are up"
node_again "$sound"
check "and it ends when that is back" wait "$repair"
done_testing
