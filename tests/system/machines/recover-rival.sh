#!/bin/bash
# A recovery deletes no copy of a shard that another history has changed (P151). Node 1 is recovered, moves a shard to
# each of two groups on node 4, and dies. Both histories know group 102, but only node 1's history knows group 103.
# Nodes 2 and 3 miss all that, and write to the same shards. Then node 2 is recovered while node 4 is reachable.
. "${top_srcdir:-.}/tests/lib/recover-lib.sh" || exit 1
. "$top_srcdir/tests/lib/run-examples-lib.sh" || exit 1
limit 300
nodes_start 4 3 8
mount_start a timeout=60 && join_group 101 1 2 3 && join_group 102 4 || exit 1

has_marker() { grep -rqa "$2" "$(copies_of "$1")"; } # I TEXT
store() { echo "$2" | dd of="$1" conv=fsync status=none; }
attribute() { getfattr --absolute-names --only-values -n "user.rgkv.$1" "$m/$2"; } # NAME DIRECTORY
is_in_group() { [ "$(attribute group "$1")" = "$2" ]; }
move() { echo "$(attribute shard "$1") $2" >"$m/.ctrl/move" && wait_until 60 is_in_group "$1" "$2"; } # DIRECTORY GID
acknowledge() { echo "$*" >"$m/.ctrl/acknowledge"; }
is_refused() { ! acknowledge "$@"; }
# first_in GID: prints the first of the directories in `ours` that is in this group.
first_in() { for d in "${ours[@]}"; do is_in_group "$d" "$1" && echo "$d" && return; done; }

must mkdir "$m"/d{1..40}
ours=()
for d in d{1..40}; do ! is_in_group "$d" 101 || ours+=("$d"); done
must store "$m/${ours[0]}/ancestor" ancestor-marker
for i in 1 2 3; do wait_until 20 has_marker $i ancestor-marker || die "node $i lacks the ancestor"; done
mount_stop a
node_kill 2
node_kill 3
check "node 1 is recovered" recover_exits 0 --lost "${node_addr[2]},${node_addr[3]}" --yes
mount_start a timeout=60 && join_group 103 4 || exit 1
declare -A dir
dir[102]=$(first_in 101) && must move "${dir[102]}" 102
dir[103]=$(first_in 101) && must move "${dir[103]}" 103
for g in 102 103; do must store "$m/${dir[$g]:?}/first" first-marker; done
mount_stop a
node_kill 1
node_kill 4

node_again 2
node_again 3
mount_start a timeout=60 || exit 1
for g in 102 103; do must store "$m/${dir[$g]}/second" "second-marker-$g"; done
wait_until 20 has_marker 2 second-marker-103 || die "node 2 lacks the file"
mount_stop a
node_kill 3
node_kill 2 TERM # A running node could learn of the first recovery from node 4, and restart during the second.
must "$rgkvd" --data "$work/node2" --lost "${node_addr[1]},${node_addr[3]}" --yes >"$work/lost"
node_again 4
node_again 2
mount_start a timeout=60 || exit 1
for g in 102 103; do
    check "the survivor keeps its file, although group $g has the shard" grep -q second-marker "$m/${dir[$g]}/second"
    check "the histories are not mixed" test ! -e "$m/${dir[$g]}/first"
    check "status names the rival" wait_until 60 status_says "Group $g keeps a rival copy of shard"
done

node_kill 4 TERM
check "the copies are exported" run_example quorum/shard-rival-1 "s,/srv/old,$work/stores --data $work/node4,"
node_again 4
for g in 102 103; do
    must mkdir "$work/old$g"
    check "that of group $g is mounted" \
        env -u RGKVFS_KEY "$rgkvfs" none "$work/old$g" -o "ro,data=$(echo "$work/stores/$g"*[0-9])"
    mounted[old$g]=1
    check "it has the other history's file" wait_until 30 grep -q first-marker "$work/old$g/${dir[$g]}/first"
    mount_stop "old$g"
done

number() { "$rgkvfs" status "$m" | grep -o 'echo discard [0-9]*' | cut -d ' ' -f 3 | grep . >"$work/number"; }
check "the rivals outlast a restart" wait_until 60 number
check "the usual acknowledgement does not delete them" is_refused recovery
check "nor does another number" is_refused discard 1
check "the user discards them" run_example quorum/shard-rival-2 "s,/mnt/kv,$m,; s/NUMBER/$(<"$work/number")/"
for g in 102 103; do
    check "the shard can move to group $g" move "${dir[$g]}" $g
    check "with the survivor's files" test -e "$m/${dir[$g]}/second" -a ! -e "$m/${dir[$g]}/first"
done
check "the recovery has ended" acknowledge recovery
done_testing
