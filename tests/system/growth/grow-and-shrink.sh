#!/bin/bash
# A cluster grows from three small unequal disks to five (RGKVFS_FULL=1: twelve), heals without a spare, and shrinks
# back to three. PostgreSQL and a video recorder write all the time, and an archive grows and shrinks with the room.
#
#     DATA_MIB, FILES   the size of the archive when all machines are there
#     SCALE             multiplies the sizes of the disks, and the time limits
#     ON_DISK           so many machines, from the first on, get a sparse ext4 image in $TMPDIR instead of a tmpfs
#     REBOOT_S          every so many seconds the next machine is killed for 12 s, except while one is dead
#
# RGKVFS_FULL=1 DATA_MIB=20000 FILES=500000 SCALE=20 ON_DISK=10 needs about 60 GB of disk, a machine with 24 GB of
# memory, and 80 minutes on two cores.
. "${top_srcdir:-.}/tests/lib/growth-lib.sh" || exit 1
. "$top_srcdir/tests/lib/volume-lib.sh" || exit 1
. "$top_srcdir/tests/lib/postgres-lib.sh" || exit 1
scale=${SCALE:-1}
if [ -n "${RGKVFS_FULL:-}" ]; then
    disks=(300 500 440 560 480 350 700 400 620 520 330 450)
    data_mib=${DATA_MIB:-750} files=${FILES:-10000} directories=50 fleet_shards=128
    limit $((2400 * scale))
else
    disks=(240 560 480 640 520)
    data_mib=${DATA_MIB:-245} files=${FILES:-320} directories=20
    limit 900
fi
for i in "${!disks[@]}"; do disks[i]=$((disks[i] * scale)); done
settle_s=$((300 * scale))
node_options+=(--snapshot-bytes "$((scale < 8 ? 4 * scale : 32))M")
load_program=$top_srcdir/tests/system/growth/growth_load.py
data=$work/db/data

disk_make() {
    if [ "$1" -gt "${ON_DISK:-0}" ]; then
        mount -t tmpfs -o "size=$2m" tmpfs "$work/node$1"
    else
        truncate -s "$2M" "$work/image" && mkfs.ext4 -q -m 0 -T largefile -N 20000 "$work/image" &&
            mount -o loop,discard "$work/image" "$work/node$1" && rm -r "$work/image" "$work/node$1/lost+found" &&
            losetup --direct-io=on "$(findmnt -no source "$work/node$1")"
    fi
}

# ---- reboots ----

reboots=0 rebooted_at=0
between_polls() {
    local machines=("${!node_pid[@]}") i
    [ -n "${REBOOT_S:-}" ] && [ $((SECONDS - rebooted_at)) -ge "$REBOOT_S" ] || return 0
    rebooted_at=$SECONDS
    i=${machines[reboots++ % ${#machines[@]}]}
    node_kill "$i"
    sleep 12
    node_again "$i"
    REBOOT_S="" steps_lead_to "machine $i is back" lists "^machine ${node_addr[$i]} .* state=up"
}

# ---- the archive ----

# room_mib MIB…: the data of which three copies fit on such disks, if 128 MiB stay free on each.
room_mib() {
    printf '%s\n' "$@" | sort -rn | awk '{ size[NR] = $1 - 128; sum += size[NR] }
        END { for (i = 1; size[i] > sum / (4 - i); i++) sum -= size[i]; print int(sum / (4 - i)) }'
}

# In the long form, nine of ten directories are volumes, which are much quicker to fill.
is_volume() { [ -n "${RGKVFS_FULL:-}" ] && [ $(($1 % 10)) != 0 ]; }

# visit VERB DIRECTORY
visit() {
    python3 "$load_program" "$1" $((files / directories)) $((data_mib * 1048576 / files)) "$2" && sync "$2" ||
        die "the archive's \"$*\" fails: $(cat "$m"/.ctrl/{error,machines,nodes,status})"
}

archived=0
# archive VERB NUMBER…
archive() {
    local number name
    for number in "${@:2}"; do
        name=archive$number
        between_polls
        if is_volume "$number"; then
            volume_on m1 "$name" "$name"
            visit "$1" "$work/$name"
            mount_stop "$name"
        else
            visit "$1" "$m/$name"
        fi
        [ "$1" != delete ] || rmdir "$m/$name" || die "$name stays"
    done
}

archive_mib() {
    getfattr --absolute-names -n user.rgkv.bytes "$m"/archive* |
        awk -F '"' '{ sum += $2 } END { print int(sum / 2^20) }'
}

# The archive is written faster than steps can copy. So it waits until each disk has room for one more directory.
disks_have_room() {
    local i
    for i in "${!node_pid[@]}"; do
        [ "$(disk_free_mib "$i")" -ge $((100 + disks[i - 1] / 64 + data_mib / directories)) ] || return
    done
}

# archive_fits MIB…: writes or deletes directories, until the archive takes its share of such disks.
archive_fits() {
    local wanted=$((directories * $(room_mib "$@") / $(room_mib "${disks[@]}")))
    [ -n "${RGKVFS_FULL:-}" ] || [ "$wanted" -ge "$archived" ] || wanted=1 # The short form has less to merge.
    while [ "$archived" -lt "$wanted" ]; do
        steps_lead_to "each disk has room" disks_have_room
        archive write $((++archived))
    done
    archive check $(seq $((wanted + 1)) "$archived")
    archive delete $(seq $((wanted + 1)) "$archived")
    archived=$wanted
}

# ---- the programs ----

# Moves yield to the programs, so the database is kept small: it has 1,000 of pgbench's 100,000 accounts.
tables_make() {
    pgbench --show-script tpcb-like 2>&1 | sed s/100000/1000/ >"$work/transfer.sql"
    sql "update pg_database set datistemplate = false" && sql "drop database template0" &&
        sql "drop database template1" && pgbench -iq -I tp 2>/dev/null &&
        sql "insert into pgbench_branches values (1, 0);
            insert into pgbench_tellers select generate_series(1, 10), 1, 0;
            insert into pgbench_accounts select generate_series(1, 1000), 1, 0"
}

programs_start() {
    volume_on m1 db db allow_other
    install -d -o nobody -m 700 "$data"
    as_nobody initdb --data-checksums --wal-segsize=1 --no-locale -A trust -U test "$data" >/dev/null ||
        die "initdb fails"
    server_start
    tables_make || die "pgbench gets no tables"
    pgbench -n -f "$work/transfer.sql" -c 2 -R 5 -T 1000000 >"$work/pgbench.log" 2>&1 &
    load=$!
    mkdir "$m/camera"
    python3 "$load_program" record "$m/camera" "$work/recorder.stop" >"$work/recorded" &
    recorder=$!
    printf '%s\n' "$load" "$recorder" >>"$work/pids"
}

recordings() { wc -l <"$work/recorded"; }
have_passed() { [ "$(commits)" -gt "$1" ] && [ "$(recordings)" -gt "$2" ]; }

# stage_ends NAME: both programs still write.
stage_ends() {
    local i
    wait_until 60 have_passed "$(commits)" "$(recordings)" ||
        die "$1: a program has stopped: $(tail "$work"/{pgbench,postgres}.log "$m/.ctrl/error")"
    echo -n "$SECONDS s, $reboots reboots: $1;"
    echo -n " $((archived * data_mib / directories)) MiB in $(data_groups | wc -l) groups; disks:"
    for i in $(seq "$n_nodes"); do [ -z "${node_pid[$i]:-}" ] || echo -n " $(disk_used_mib "$i")/${disks[i - 1]}"; done
    echo
}

programs_check() {
    local committed
    : >"$work/recorder.stop"
    check "no write of the recorder has failed" wait "$recorder"
    check "pgbench still runs" kill "$load"
    wait "$load"
    check "no transaction has failed" no_match -E 'error|abort|ERROR|PANIC' "$work"/{pgbench,postgres}.log
    committed=$(commits)
    server_stop
    mount_stop db
    volume_on m2 db db allow_other
    server_start
    check "another machine finds all transactions" has_commits "$committed"
    check_same "each is whole" "$(balances)" 1
    check "tables and indexes are sound" pg_amcheck --install-missing --heapallindexed
    server_stop
}

# ---- the story ----

all_have_three_voters() {
    local group
    for group in ctl $(data_groups); do
        [ "$(grep -c role=voter "$m/.ctrl/groups/$group/members")" = 3 ] || return
    done
    lists "^may_fail 1"
}
is_healed() { no_match -q "addr=${node_addr[1]} " "$m"/.ctrl/groups/*/members && all_have_three_voters; }
has_one_group() { [ "$(data_groups | wc -l)" = 1 ]; }

fleet_start "${disks[@]:0:3}"
grow on
programs_start
archive_fits "${disks[@]:0:3}"
check "three machines keep one group" has_one_group
stage_ends "3 machines"

for size in "${disks[@]:3}"; do
    machine_add "$size"
    steps_lead_to "machine $n_nodes gets a group" has_group "$n_nodes"
    archive_fits "${disks[@]:0:n_nodes}"
    balance_settles
    stage_ends "$n_nodes machines"
done
check "more is stored than the first three machines could hold" test "$(archive_mib)" -gt "${disks[0]}"
check "the replicas of the grown cluster agree" run verify

machines_command heal 5s
machine_dies 1
REBOOT_S="" steps_lead_to "the dead machine is healed without a spare" is_healed
machines_command heal 30m
stage_ends "machine 1 is healed"

for ((last = n_nodes; last > 4; last--)); do
    archive_fits "${disks[@]:1:last-2}"
    machine_remove "$last"
    stage_ends "machine $last is removed"
done
steps_lead_to "three machines have one group again" has_one_group
balance_settles
steps_lead_to "one machine may fail" all_have_three_voters
stage_ends "3 machines"

programs_check
archive check $(seq "$archived")
check "the replicas agree" run verify
done_testing
