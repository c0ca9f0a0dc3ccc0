#!/bin/bash
# Nodes 1 and 2 are recovered at the same moment, without contact (P151). They are kept apart by addresses that the
# other does not know. When they meet again, one history continues, and the other one's copy stays.
. "${top_srcdir:-.}/tests/lib/recover-lib.sh" || exit 1
limit 300
nodes_start 3 3 4
mount_start a timeout=60 || exit 1
join_all 101 || exit 1

has_app() { grep -rqa ancestor-marker "$(copies_of "$1")"; }
start_of_second() { [[ $(date +%N) == [01]* ]]; }

must mkdir "$m/app"
echo ancestor-marker >"$m/app/ancestor"
for i in 1 2; do wait_until 20 has_app $i || die "node $i lacks the ancestor"; done
mount_stop a
for i in 1 2 3; do node_kill $i; done

all=$controllers
declare -a home copy inode
mapfile -t -O 1 apart < <(free_ports 2 | xargs -n 1 printf '127.0.0.1:%s\n')
for i in 1 2; do
    must "$rgkvd" --data "$work/node$i" --lost "${node_addr[$((3 - i))]},${node_addr[3]}" --yes >"$work/lost"
    home[i]=${node_addr[$i]} copy[i]=$(copies_of $i)
done
until start_of_second; do sleep 0.05; done # Ids from the clock alone would then usually be equal.
for i in 1 2; do
    node_addr[$i]=${apart[i]} controllers=${apart[i]}
    node_again $i
done
for i in 1 2; do
    controllers=${apart[i]}
    mount_start "side$i" timeout=60 || exit 1
    for n in $(seq $((i == 1 ? 5 : 50))); do echo "side $i" >"$work/side$i/app/$i-$n"; done
    inode[i]=$(stat -c %i "$work/side$i/app/$i-1")
    mount_stop "side$i"
done
check "the sides give out different inode numbers" test "${inode[1]}" != "${inode[2]}"

controllers=$all
for i in 1 2; do node_kill $i TERM; done
for i in 1 2; do
    node_addr[$i]=${home[i]}
    node_again $i
done
has_yielded() { said 1 "gave this node up as lost" || said 2 "gave this node up as lost"; }
check "one side yields" wait_until 60 has_yielded
said 1 "gave this node up as lost" && loser=1 || loser=2
mount_start a timeout=60 || exit 1
check "the other side continues" test -e "$m/app/$((3 - loser))-1"
check "the sides are not merged" test ! -e "$m/app/$loser-1"
check "both nodes have the surviving history" wait_until 90 has_voters 2
check "status names the other history's copy" wait_until 60 status_says "keeps an old copy of group 101"
check "which still has its files" grep -rqa "side $loser" "${copy[loser]}"
done_testing
