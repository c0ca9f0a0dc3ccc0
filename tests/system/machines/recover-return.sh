#!/bin/bash
# After `rgkvfs recover`, each text tells the truth about the lost machines and the lost changes. Lost machines that
# start alone form a second cluster, whose writes then stay in their old copies.
. "${top_srcdir:-.}/tests/lib/recover-lib.sh" || exit 1
limit 300

nodes_start 3 3 2
mount_start a timeout=60 && join_all 101 && mount_start b timeout=60 || exit 1
must mkdir "$m/app"
inotifywait -m -e create "$work/b/app" >"$work/events" 2>&1 &
watcher=$!
before_cleanup() { kill $watcher 2>/dev/null; }
is_watched() { touch "$m/app/$RANDOM" && grep -q CREATE "$work/events"; }
must wait_until 30 is_watched
append 1 1
for i in 1 2 3; do wait_until 20 is_sealed $i 1 || die "node $i lags"; done
node_kill 2
node_kill 3

check "the cluster is recovered" recover_exits 0 --lost "${node_addr[2]},${node_addr[3]}" --yes
check "the plan says when the lost machines may start" reported "start them only while they can reach .*${node_addr[1]}"
check "it names the danger" reported "second cluster"
check_status 1 "status does not advise to wait for a reboot" status_prints "it is rebooting"
append 2 2
check "status says that the machines were given up" wait_until 30 status_prints "A recovery has given it up"
check_status 1 "still without that advice" status_prints "it is rebooting"
check "the gap in inotify's events is explained" wait_until 30 grep "inotify.*recovery" "$work/b/.ctrl/error"
check "no speed is blamed" no_match faster "$work/b/.ctrl/error"
kill $watcher
wait $watcher
mount_stop b

# Against the plan's advice, the lost machines start while the survivor is off.
node_kill 1
node_again 2
node_again 3
mount_start b timeout=60 || exit 1
check "they form the second cluster that the plan has predicted" cp "$work/events" "$work/b/app/meanwhile"
mount_stop b
node_again 1
check "all machines become members again" wait_until 90 is_healthy 3
check "the recovered files are served" has_lines 2
for i in 2 3; do
    check "status reports the changes on node $i" \
        wait_until 30 status_prints "${node_addr[$i]} keeps an old copy of group 101, because it has changes"
done
must "$rgkvfs" recover --export "$work/old" --data "$work/node2"
check "the acknowledged write is still there" grep -rq "Watches established" "$work"/old/101-*
done_testing
