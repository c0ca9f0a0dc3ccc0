#!/bin/bash
# `status`, the last lines of `health`, `events` and `metrics` report a lost machine: which one, since when, how many
# more losses each group survives, and the command that repairs it. A new leader of the controller reports the same. The
# installed alerts and dashboard match the real metrics.
. "${top_srcdir:-.}/tests/lib/cluster-lib.sh" || exit 1
limit 100
nodes_start 4 3
mount_start a || exit 1
join_group 101 1 2 3 || exit 1
c=$work/a/.ctrl
monitoring=$top_srcdir/fuse/data

alerts() {
    python3 "$top_srcdir/tests/lib/alerts.py" "$monitoring/alerts.yml" "$monitoring/dashboard.json" <"$c/metrics" |
        sort | tr '\n' ' '
}
# Disks of test machines may be full.
fires() { [ "$(alerts | sed 's/RgkvfsDiskNearlyFull //')" = "$1" ]; }
health_says() { grep -qE -- "$1" "$c/health"; }

check "all is well: nothing fires" wait_until 20 fires ""
check "metrics have what rules and dashboard name" alerts
if command -v promtool >/dev/null; then
    check "Prometheus accepts the rules" promtool check rules "$monitoring/alerts.yml"
fi
check "the groups can bear a loss" wait_until 20 health_says '^survives 101 1$'
check "so can the controller" health_says '^survives ctl 1$'
check_fails "nobody is lost" health_says '^lost'
timeout 60 cat "$c/events" >"$work/events" &
reader=$!

node_kill 3
lost=${node_addr[3]}
check "health names the machine" wait_until 20 health_says "^lost $lost since=20[0-9T:.Z-]+ groups=ctl,101\$"
check "and what the groups can bear now" health_says '^survives 101 0$'
check "and the command" health_says "^do echo \"replace [0-9]+ HOST:PORT\" > $c/groups/101/members\$"
check_same "its first line only says that all groups answer" "$(head -n 1 "$c/health")" ok
check "status says it for people" status_says "^- $lost has been silent for [0-9]+ s"
check "the first step is to wait" status_says "^  1\. If it is rebooting, wait"
check "the next one names the machine" status_says "^  2\. On $lost: Start"
check "the replacement comes last" status_says "^  4\. If it is lost permanently"
check "alerts fire" wait_until 20 fires "RgkvfsDegraded RgkvfsMachineLost RgkvfsNoSpareMember "

# The controller logs that a node is unreachable, so its next leader knows it, too (see also test_ctrl_plan).
if [ -n "${RGKVFS_FULL:-}" ]; then
    silent_s() { sed -n "s/^- $lost has been silent for \([0-9]*\) s\$/\1/p" "$c/status" | grep .; }
    silence_is_logged() { [ "$(silent_s)" -ge 12 ]; }
    check "it is noted after a while" wait_until 20 silence_is_logged
    next=$(sed -n "/state=follower/s/^\([0-9]*\) .*/\1/p" "$c/groups/ctl/members")
    echo "$next" >"$c/groups/ctl/leader" || fail "another leader of the controller"
    must wait_until 20 grep -q "^$next .*state=leader" "$c/groups/ctl/members"
    must wait_until 20 silent_s
    check "another leader knows since when, and does not count from 0" silence_is_logged
fi

# The command, as health gives it.
# shellcheck disable=SC2046
while read -r command; do
    check "the command works: $command" bash -c "${command/HOST:PORT/${node_addr[4]}}"
done < <(sed -n 's/^do //p' "$c/health")
all_is_well() { health_says '^survives ctl 1$' && health_says '^survives 101 1$' && ! health_says '^lost\|^do'; }
check "and then all is well again" wait_until 40 all_is_well
kill $reader
for line in "node addr=$lost state=lost" "health group=101 survives=0" "health group=101 survives=1" \
    "node addr=$lost state=back"; do
    check "events reported: $line" grep -qF "$line" "$work/events"
done
done_testing
