#!/bin/bash
# P19: two directories have their files in group 102, and their names in group 101, which is abandoned. The names
# return. One of them was used again meanwhile, and returns by the recipe of rgkv-quorum(7).
. "${top_srcdir:-.}/tests/lib/cluster-lib.sh" || exit 1
limit 200
m=$work/a
nodes_start 4 1
mount_start a hard || exit 1
for i in 1 2 3; do join_group 10$i $((i + 1)) || exit 1; done
names_in() { "$builddir/key_shard" "$shards" k{0..999} | awk -v s="$1" '$1 == s { printf "%s ", $2 }'; }
abandons() { echo 101 101 >"$m/.ctrl/abandon"; }
is_back() { [ "$(cat "$m/$1/file" 2>/dev/null)" = "$1" ]; }

lost_shard=$(first_shard_in 101) kept_shard=$(first_shard_in 102)
read -r free taken aside _ <<<"$(names_in "$lost_shard")"
read -r first _ <<<"$(names_in "$kept_shard")"
for name in "$free" "$taken"; do
    mkdir "$m/$first" && echo "$name" >"$m/$first/file" && mv "$m/$first" "$m/$name" || die "$name is not made"
done
mount_stop a # The mount would remember the redirects.
mount_start a hard || exit 1

node_kill 2
node_kill 3
wait_until 30 abandons || die "group 101 is not abandoned: $(cat "$m/.ctrl/error")"
echo "$kept_shard 102" >"$m/.ctrl/move" && echo "$lost_shard 103" >"$m/.ctrl/move" || die "the moves are refused"
check "a name is used again while group 102 is down" mkdir "$m/$taken"
node_again 3
check "the other name returns" wait_until 60 is_back "$free"

mv "$m/$taken" "$m/$aside" && echo "$kept_shard 103" >"$m/.ctrl/move" || die "the recipe fails"
check "the used name returns after a move" wait_until 60 is_back "$taken"
done_testing
