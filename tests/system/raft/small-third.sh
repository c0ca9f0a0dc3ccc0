#!/bin/bash
# Two machines and a small third: the node with --avoid-leading leads only until another one can. The other two work
# while it is stopped, and it catches up by itself over a thin link. tests/bench/small-third.sh has the speed.
. "${top_srcdir:-.}/tests/lib/cluster-lib.sh" || exit 1
. "${top_srcdir:-.}/tests/lib/proxy-lib.sh"
limit 120

node_options=(--snapshot-bytes 1000000)
proxied_start 3 3 4
node_kill 3
node_extra[3]+=" --avoid-leading"
node_again 3
mount_start a || exit 1
join_all 101 || exit 1
m=$work/a c=$work/a/.ctrl

third() { grep "addr=${node_addr[3]} " "$c/groups/101/members"; }
third_is_level() { third | grep -q 'state=follower .* behind=0$'; }
big_ones_lead() { leader_now a 101 && [ "$leader" != 3 ] && leader_now a ctl && [ "$leader" != 3 ]; }

check "the big machines lead" wait_until 20 big_ones_lead
check "status names the node" wait_until 20 grep -q "${node_addr[3]}.*avoid" "$c/details"
check "it has the log" wait_until 20 third_is_level
check_errno EBUSY "a transfer to it is refused" dd of="$c/groups/101/leader" status=none <<<"$(third | cut -d ' ' -f 1)"
check "with the reason" grep -q "runs with --avoid-leading" "$c/error"

# Node 2 misses a write, so only node 3 can win the election after node 1 has died.
node_kill 2
check "a write needs only nodes 1 and 3" dd of="$m/missed" conv=fsync status=none <<<written
node_kill 1
node_again 2
check "node 3 leads, and hands leadership on" wait_until 30 said 3 "group 101: handing leadership to member"
check "node 2 leads" wait_until 30 big_ones_lead
check_same "the write is there" "$(cat "$m/missed")" written
node_again 1
check "all nodes are back" wait_until 30 all_up 3

head -c 12000000 /dev/urandom >"$work/data"
node_stop 3
net_quiet thin 3 4000000
check "writes do not wait for a stopped third" cp "$work/data" "$m/data"
check_extents 1 2
mount_start b cache=none
check "nor do reads" cmp "$work/data" "$work/b/data"
appends_start "$m/log" 100000
third_is_near() { [ "$(third | sed -n 's/.*state=follower .* applied=\([0-9]*\) .*/\1/p')" -ge "$1" ]; }
progress 20
applied=$(sed -n 's/.*state=leader .* applied=\([0-9]*\) .*/\1/p' "$c/groups/101/members")
node_continue 3 # Only now, so that the third cannot catch up before the writes begin.
check "it catches up while writes go on" wait_until 60 third_is_near "${applied:-none}"
check_fails "the writes have lasted that long" appends_ended
appends_stop
appends_check "$m/log" "$(appends_done)"
check "and is level in the end" wait_until 30 third_is_level
done_testing
