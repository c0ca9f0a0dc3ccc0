#!/bin/bash
# The speed of a growing cluster. Each machine is a network namespace whose link carries RATE in each direction.
#
#   growth.sh speed [RATE]          six writers in six volumes, on three machines and on six; default 40mbit
#   growth.sh steps [RATE [KIB]]    a writer that syncs each KIB, while a member of its group is replaced and while a
#                                   shard leaves it; default 200mbit and 256. MOVED=db moves the writer's own shard
#
# The disks are tmpfs. Each writer owns a volume on one of the machines, and appends and syncs blocks. Only new volumes
# gain from further machines, because the earlier ones stay in their group.
#
# A writer in the moving shard may write only half as fast as the copy advances, or the move would never end. So on
# overloaded processors that writer keeps less than half of its speed. No such limit protects a new member: it catches
# up only while the writers leave it the larger share of the leader's link.
. "${top_srcdir:-.}/tests/lib/own-net.sh"
. "${top_srcdir:-.}/tests/lib/growth-lib.sh" || exit 1
. "$top_srcdir/tests/lib/netns-lib.sh"
limit 2400
settle_s=900
measure_s=12
moved=${MOVED:-films}

shape_links() {
    local i shape=(root tbf rate "$1" burst 64kb latency 20ms)
    for i in {1..6}; do
        tc qdisc replace dev "v$i" "${shape[@]}" && tc -n "n$i" qdisc replace dev eth0 "${shape[@]}" ||
            skip "no tbf here"
    done
}

# start_three MIB…: makes the disks of all machines, and starts the first three.
start_three() {
    local i
    for ((i = 1; i <= $#; i++)); do disk_add "$i" "${!i}"; done
    netns_make 6
    rgkvd=$unnamed_rgkvd
    netns_daemon
    name_nodes m{1..6}
    n_nodes=$# shards=64 controllers=${node_addr[1]},${node_addr[2]},${node_addr[3]}
    node_options=(--insecure --snapshot-bytes 16M --nice -10)
    for i in 1 2 3; do node_again "$i"; done
    mount_start a hard && join_group 101 1 2 3 || exit 1
    eventually "the cluster has its format" lists "^copies off"
    machines_command copies 3
    grow on
}

# mount_on MACHINE VOLUME
mount_on() {
    local mount_env=(nsenter "--net=/run/netns/n$1")
    mount_start "$2" "volume=$2,hard" || exit 1
}

writers_start() {
    python3 "$top_srcdir/tests/bench/growth_writers.py" "$@" >"$work/rate" &
    writers=$!
    echo "$writers" >>"$work/pids"
}

# Sets $rate, in KiB/s.
writers_stop() {
    kill "$writers" && wait "$writers" || die "a writer has failed"
    rate=$(cat "$work/rate")
}

measure() {
    writers_start "$@"
    sleep "$measure_s"
    writers_stop
}

leaders_are_spread() { [ -z "$(sed 's/.* //' "$m"/.ctrl/groups/[0-9]*/leader | sort | uniq -d)" ]; }

speed() {
    local i three
    start_three 2000 2000 2000 2000 2000 2000
    shape_links "${1:-40mbit}"
    for i in {1..6}; do mount_on $((i % 3 + 1)) "old$i"; done
    measure 256 "$work"/old?
    three=$rate
    figure three_machines_kib_s "$three"
    for i in 4 5 6; do
        node_again "$i"
        steps_lead_to "machine $i has a group" has_group "$i"
    done
    balance_settles
    steps_lead_to "no machine leads two groups" leaders_are_spread
    for i in {1..6}; do mount_on "$i" "new$i"; done
    measure 256 "$work"/new?
    figure six_machines_percent $((100 * rate / three))
    measure 256 "$work"/old?
    figure old_volumes_percent $((100 * rate / three))
}

attribute() { python3 -c 'import os, sys; print(int(os.getxattr(*sys.argv[1:])))' "$m/$moved" "user.rgkv.$1"; }
member_joins() { grep -q 'change=joining' "$m/.ctrl/groups/101/members"; }
member_has_joined() { ! member_joins; }
shard_has_moved() { no_match -q . "$m/.ctrl/moves"; }

# measure_step NAME COMMAND: measures the writer until the command succeeds.
measure_step() {
    local began=$SECONDS
    writers_start "$block_kib" "$work/db"
    steps_lead_to "the $1 ends" "$2"
    writers_stop
    figure "$1_s" $((SECONDS - began))
    figure "$1_percent" $((100 * rate / quiet))
}

measure_quiet() {
    measure "$block_kib" "$work/db"
    quiet=$rate
    figure quiet_kib_s "$quiet"
}

# The small third disk makes the planner replace that member. A move by hand is copied like one of the planner.
steps() {
    block_kib=${2:-256}
    node_extra[3]=--avoid-leading
    start_three 4000 4000 550 4000
    mount_on 3 db
    [ "$moved" = db ] || mount_on 3 "$moved"
    dd if=/dev/urandom of="$work/$moved/data" bs=1M count=250 conv=fsync status=none || die "the data is not stored"
    shape_links "${1:-200mbit}"
    measure_quiet
    node_again 4
    steps_lead_to "a member is being replaced" member_joins
    measure_step replacement member_has_joined
    balance_settles
    grow off
    [ "$(data_groups | wc -l)" -gt 1 ] || join_group 102 1 2 4
    measure_quiet
    echo "$(attribute shard) $(data_groups | grep -vx "$(attribute group)" | head -n 1)" >"$m/.ctrl/move" ||
        die "the move is refused"
    measure_step move shard_has_moved
}

case ${1:-} in
speed) speed "${@:2}" ;;
steps) steps "${@:2}" ;;
*) die "usage: growth.sh speed [RATE] | steps [RATE [KIB]]" ;;
esac
done_testing
