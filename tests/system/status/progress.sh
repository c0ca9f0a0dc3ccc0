#!/bin/bash
# Moves and new members show bytes done, bytes in all, rate and time left. A thin link keeps them busy until each
# figure was seen. On a terminal `rgkvfs settled` draws a bar.
. "${top_srcdir:-.}/tests/lib/cluster-lib.sh" || exit 1
. "${top_srcdir:-.}/tests/lib/proxy-lib.sh"
limit 120

node_options=(--snapshot-bytes 1000000)
proxied_start 3 1 4
mount_start a || exit 1
join_group 101 1 || exit 1
m=$work/a c=$work/a/.ctrl
for i in $(seq 24); do head -c 1000000 /dev/urandom >"$m/file$i"; done

figures='done_bytes=[1-9][0-9]* total_bytes=[0-9]+ bytes_per_second=[1-9][0-9]* left_us=[1-9][0-9]*$'
sentence='iB of [0-9.]+ MiB \([0-9]+%\), [0-9.]+ [KM]iB/s, [0-9a-z ]+ left'
shows() { check "$1" wait_until 20 grep -qE "$3" "$2"; }
# json_holds WHAT EXPRESSION: `s` is the status.
json_is_true() {
    "$rgkvfs" status --json "$m" | python3 -c "import json, sys; s = json.load(sys.stdin); sys.exit(not ($1))"
}
json_holds() { check "$1" wait_until 20 json_is_true "$2"; }

# ---- shards move ----

net_quiet thin 2 400000
echo "102 ${node_addr[2]}" >"$c/join"
TERM=xterm python3 -u -c 'import pty, sys; sys.exit(pty.spawn(sys.argv[1:]) != 0)' "$rgkvfs" settled "$m" \
    >"$work/terminal" </dev/null &
on_terminal=$!
"$rgkvfs" settled "$m" >"$work/piped" 2>&1 &
piped=$!
shows "a move has its figures" "$c/moves" "state=copying .* $figures"
shows "status has those of all moves" "$c/status" "$sentence"
shows "so have the metrics" "$c/metrics" '^rgkv_moves_left_seconds [0-9]'
json_holds "half of the data is to move" \
    's["progress"]["left_us"] and 4e6 < s["progress"]["total_bytes"] < 21e6'
shows "settled draws a bar" "$work/terminal" "^\[[# ]+\] .*$sentence"
shows "and says what it waits for" "$work/terminal" 'to go; shard [0-3]: group 102 copies it from group 101'
net_quiet thin 2 0
check "settled succeeds on the terminal" wait "$on_terminal"
check "and in a pipe" wait "$piped"
check_same "the bar is erased" "$(tail -c 7 "$work/terminal")" $'\033[Jok\r'
check_same "a pipe gets no bar" "$(cat "$work/piped")" ok
check_same "JSON" "$("$rgkvfs" settled --json "$m" | tr -d ' ')" '{"settled":true}'
shows "the sum ends with the moves" "$c/metrics" '^rgkv_moves_total_bytes 0$'

# ---- a move that waits is as old as its wait, not as the shard's last move ----

began=$(date +%s%6N)
echo "103 127.0.0.1:$(free_ports 1)" >"$c/join"
shows "a move waits" "$c/moves" 'state=waiting .*age_us=[1-9]'
age_us=$(sed -n '1s/.* age_us=\([0-9]*\).*/\1/p' "$c/moves")
check "its age begins with the join" test "$age_us" -le $(($(date +%s%6N) - began))
echo "102 103" >"$c/leave"
settled a

# ---- a member is replaced ----

net_quiet thin 3 1000000
echo "replace $(cut -d ' ' -f 1 "$c/groups/101/members") ${node_addr[3]}" >"$c/groups/101/members"
shows "the new member has its figures" "$c/groups/101/members" "change=joining .* $figures"
shows "status has them" "$c/details" "$sentence"
shows "so have the metrics" "$c/metrics" '^rgkv_member_catch_up_done_bytes\{.*peer="[0-9]+"\} [1-9]'
json_holds "all of the data is to be copied" \
    'any(m["progress"] and 22e6 < m["progress"]["total_bytes"] < 60e6 for m in s["replica_groups"][1]["members"])'
net_quiet thin 3 0
replaced() { [ "$(cut -d ' ' -f 2 "$c/groups/101/members")" = "addr=${node_addr[3]}" ]; }
check "the replacement ends" wait_until 30 replaced
done_testing
