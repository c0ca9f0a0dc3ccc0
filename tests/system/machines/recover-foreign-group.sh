#!/bin/bash
# A recovery takes no shard from a group that another history has founded (P151). Node 1 is recovered, adds group 102 on
# node 4, and dies. The nodes 2 and 3 know nothing of that, and write to a shard that has moved there. Then node 2 is
# recovered while node 4 answers.
. "${top_srcdir:-.}/tests/lib/recover-lib.sh" || exit 1
limit 300
nodes_start 4 3 4
mount_start a timeout=60 && join_group 101 1 2 3 || exit 1

has_marker() { grep -rqa "$2" "$(copies_of "$1")"; } # I TEXT
store() { echo "$2" | dd of="$1" conv=fsync status=none; }
group_of() { getfattr --absolute-names --only-values -n user.rgkv.group "$1"; }
has_no_old_copy() { ! "$rgkvfs" status "$m" | grep "old copy of group 102"; }

must mkdir "$m"/d{1..20}
must store "$m/d1/ancestor" ancestor-marker
for i in 1 2 3; do wait_until 20 has_marker $i ancestor-marker || die "node $i lacks the ancestor"; done
mount_stop a
node_kill 2
node_kill 3
check "node 1 is recovered" recover_exits 0 --lost "${node_addr[2]},${node_addr[3]}" --yes
mount_start a timeout=60 && join_group 102 4 || exit 1
for d in "$m"/d*; do [ "$(group_of "$d")" != 102 ] || dir=${d##*/}; done
must store "$m/${dir:?}/first" first-marker
mount_stop a
node_kill 1
node_kill 4

node_again 2
node_again 3
mount_start a timeout=60 || exit 1
must store "$m/$dir/second" second-marker
wait_until 20 has_marker 2 second-marker || die "node 2 lacks the file"
mount_stop a
node_kill 3
node_kill 2 TERM # A running node could learn of the first recovery from node 4, and restart during the second.
must "$rgkvd" --data "$work/node2" --lost "${node_addr[1]},${node_addr[3]}" --yes >"$work/lost"
node_again 4
node_again 2
mount_start a timeout=60 || exit 1
check "the survivor keeps its acknowledged file" grep -q second-marker "$m/$dir/second"
check "the histories are not mixed" test ! -e "$m/$dir/first"
check "status names the other history's group" wait_until 60 status_says "keeps an old copy of group 102"

node_kill 4 TERM
check "its copy is exported" "$rgkvfs" recover --data "$work/node4" --export "$work/stores"
must mkdir "$work/old"
check "and mounted" env -u RGKVFS_KEY "$rgkvfs" none "$work/old" -o "ro,data=$(echo "$work"/stores/102*[0-9])"
mounted[old]=1
check "it has the other history's file" wait_until 30 grep -q first-marker "$work/old/$dir/first"
mount_stop old

node_again 4
check "the copy outlasts a restart" wait_until 30 status_says "keeps an old copy of group 102"
check "the user discards it" recover_exits 0 --discard "${node_addr[4]}" --yes
check "its files are deleted" wait_until 30 no_match -ra first-marker "$work/node4"
check "and status no longer names it" wait_until 30 has_no_old_copy
done_testing
