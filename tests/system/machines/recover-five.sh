#!/bin/bash
# Three of five machines die. `rgkvfs recover` needs the cluster secret, asks on a terminal for the lost machines and
# for a confirmation, and can be interrupted. Of the two survivors the one with more changes continues (P147).
. "${top_srcdir:-.}/tests/lib/recover-lib.sh" || exit 1
limit 300

node_options=(--key "$work/key")
export RGKVFS_KEY=$work/key
nodes_start 5 5 2
mount_start a timeout=60 && join_all 101 || exit 1
echo "helper admin" >"$m/.ctrl/invite" && (umask 77 && cat "$m/.ctrl/invite" >"$work/credential") || die "no credential"
RGKVFS_KEY=$work/credential check "a credential is refused" recover_exits 1 --yes
check "the message names the secret" reported "needs the cluster secret"
append 1 10
crash_after 1 10
append 11 20
wait_until 20 is_sealed 2 20 || die "node 2 lags"
for i in 3 4 5; do node_kill $i; done
node_kill 2 # If it went on leading, node 1 could catch up.
for i in 1 2; do node_again $i; done
lost=${node_addr[3]},${node_addr[4]},${node_addr[5]}

# answer LINE...: runs the command on a terminal.
answer() { printf '%s\n' "$@" | script -qec "$rgkvfs recover $m" /dev/null >"$work/report"; }
check_status 1 "two names of three do not suffice" answer "${lost%,*}" yes
check_status 1 "the answer no is obeyed" answer "$lost" no
check_fails "no order was given so far" grep -e "steps aside" -e "was chosen" "$work"/node[12].log

"$rgkvfs" recover --lost "$lost" --yes "$m" >/dev/null &
interrupted=$!
wait_until 40 grep -q "steps aside" "$work"/node[12].log || die "no copy steps aside"
kill -9 $interrupted
check "the command can be repeated" answer "${lost//,/ }" yes
check "the survivor with all lines has continued" wait_until 30 has_lines 20
check "the other survivor gets a new copy" wait_until 60 has_voters 2
check "its old copy has no later change, and is deleted" wait_until 60 has_copies 1 1
for i in 3 4 5; do node_again $i; done
check "the lost machines become members again" wait_until 90 is_healthy 5
done_testing
