#!/bin/bash
# The speed of a growing cluster. Each machine is a network namespace whose link carries RATE in each direction.
#
#   growth.sh speed [RATE]          six writers in six volumes, on three machines and on six; default 40mbit
#   growth.sh steps [RATE [KIB]]    a writer that syncs each KIB, while a member of its group is replaced and while a
#                                   shard leaves it; default 200mbit and 256. MOVED=db moves the writer's own shard
#   growth.sh idle [RATE]           without programs: the rates of a new member, of a move to other machines and of a
#                                   move between groups that share two; default 200mbit, and `none` is no limit
#
# The copied data is MIB (250) in files of FILE_KIB (4096). SYNC_MS delays each sync of the nodes, as a hard disk does.
#
# The disks are tmpfs. Each writer owns a volume on one of the machines, and appends and syncs blocks. Only new volumes
# gain from further machines, because the earlier ones stay in their group.
#
# If the rounds of a move fail to get shorter, a writer in the moving shard is held to half the rate of the copy. So on
# overloaded processors that writer keeps less than half of its speed. No such limit protects a new member: it catches
# up only while the writers leave it the larger share of the leader's link.
. "${top_srcdir:-.}/tests/lib/own-net.sh"
. "${top_srcdir:-.}/tests/lib/growth-lib.sh" || exit 1
. "$top_srcdir/tests/lib/netns-lib.sh"
limit 2400
settle_s=900
measure_s=12
moved=${MOVED:-films}
data_mib=${MIB:-250}

shape_links() {
    local i shape=(root tbf rate "$1" burst 64kb latency 20ms)
    [ "$1" != none ] || return 0
    for i in {1..6}; do
        tc qdisc replace dev "v$i" "${shape[@]}" && tc -n "n$i" qdisc replace dev eth0 "${shape[@]}" ||
            skip "no tbf here"
    done
}

slow_down_syncs() {
    ${CC:-$(sh "$top_srcdir/fuse/compiler.sh")} -std=gnu23 -D_GNU_SOURCE -O2 -shared -fPIC -o "$work/slow_sync.so" \
        "$top_srcdir/tests/bench/slow_sync.c" -ldl || die "slow_sync.c does not compile"
    sed -i "1a export SLOW_SYNC_MS=$SYNC_MS LD_PRELOAD=$work/slow_sync.so" "$rgkvd"
}

# start_three MIB…: makes the disks of all machines, and starts the first three.
start_three() {
    local i
    for ((i = 1; i <= $#; i++)); do disk_add "$i" "${!i}"; done
    netns_make 6
    rgkvd=$unnamed_rgkvd
    netns_daemon
    [ -z "${SYNC_MS:-}" ] || slow_down_syncs
    name_nodes m{1..6}
    n_nodes=$# shards=64 controllers=${node_addr[1]},${node_addr[2]},${node_addr[3]}
    node_options=(--insecure --snapshot-bytes 16M --nice -10)
    for i in 1 2 3; do node_again "$i"; done
    mount_start a hard && join_group 101 1 2 3 || exit 1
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

# Sets $rate, in KiB/s, and the times for one block.
writers_stop() {
    kill "$writers" && wait "$writers" || die "a writer has failed"
    read -r rate mean_us median_us p99_us <"$work/rate"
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

latency_figures() {
    figure "$1_fsync_mean_us" "$mean_us"
    figure "$1_fsync_median_us" "$median_us"
    figure "$1_fsync_p99_us" "$p99_us"
}

# Sets $program_rate, in KiB/s.
store_files() {
    program_rate=$(python3 "$top_srcdir/tests/bench/growth_files.py" "$work/$moved" "$data_mib" "${FILE_KIB:-4096}") ||
        die "the data is not stored"
}

# measure_step NAME COMMAND: measures the writer until the command succeeds.
measure_step() {
    local began=$SECONDS
    writers_start "$block_kib" "$work/db"
    steps_lead_to "the $1 ends" "$2"
    writers_stop
    figure "$1_s" $((SECONDS - began))
    figure "$1_percent" $((100 * rate / quiet))
    figure "$1_fsync_percent" $((100 * median_us / quiet_median_us))
    latency_figures "$1"
}

measure_quiet() {
    measure "$block_kib" "$work/db"
    quiet=$rate quiet_median_us=$median_us
    figure quiet_kib_s "$quiet"
    latency_figures quiet
}

# The small third disk makes the planner replace that member. A move by hand is copied like one of the planner.
steps() {
    block_kib=${2:-256}
    node_extra[3]=--avoid-leading
    start_three 4000 4000 550 4000
    mount_on 3 db
    [ "$moved" = db ] || mount_on 3 "$moved"
    store_files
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

# Prints the bytes that each machine has sent and received, one number a line.
link_bytes() { awk '/^ *v[0-9]+:/ { sub(/.*:/, ""); print $1; print $9 }' /proc/net/dev; }

# measure_copy NAME FILE LINE COMMAND: writes the line to the control file, and measures until the command succeeds.
measure_copy() {
    local began_us
    sleep 2 # Copies yield for a second after a program's last request.
    link_bytes >"$work/links"
    began_us=${EPOCHREALTIME/./}
    echo "$3" >"$m/.ctrl/$2" || die "$3: $(cat "$m/.ctrl/error")"
    steps_lead_to "the $1 ends" "$4"
    rate=$((data_mib * 1024000000 / (${EPOCHREALTIME/./} - began_us)))
    figure "$1_kib_s" "$rate"
    figure "$1_of_program_percent" $((100 * rate / program_rate))
    figure "$1_busiest_link_percent" "$(link_bytes | paste - "$work/links" |
        awk -v mib="$data_mib" '$1 - $2 > most { most = $1 - $2 } END { print int(100 * most / mib / 1048576) }')"
}

idle() {
    local i shard used_mib
    start_three 4000 4000 4000 4000 4000 4000
    grow off
    for i in 4 5 6; do node_again "$i"; done
    join_group 102 4 5 6 && join_group 103 3 4 5 || exit 1
    mount_on 3 "$moved"
    shard=$(attribute shard)
    echo "$shard 101" >"$m/.ctrl/move" && settled a || die "the empty volume does not move"
    shape_links "${1:-200mbit}"
    store_files
    figure program_kib_s "$program_rate"
    measure_copy member groups/101/members "add ${node_addr[4]}" member_has_joined
    used_mib=$(disk_used_mib 6)
    measure_copy move move "$shard 102" shard_has_moved
    figure move_disk_percent $((100 * ($(disk_used_mib 6) - used_mib) / data_mib))
    measure_copy shared_move move "$shard 103" shard_has_moved
}

case ${1:-} in
speed) speed "${@:2}" ;;
steps) steps "${@:2}" ;;
idle) idle "${@:2}" ;;
*) die "usage: growth.sh speed [RATE] | steps [RATE [KIB]] | idle [RATE]" ;;
esac
done_testing
