#!/bin/bash
# Measures puts and gets a second with etcd, ZooKeeper, Redis and rgkvfs on this machine. It prints two tables, and is
# no part of `make check`.
#
#     compare.sh [--mount] [ROUNDS [SECONDS [PEER…]]]     default: each figure is the median of 3 rounds of 5 s
#
#     --mount  Only the second table. `--mount 3 1` takes about five minutes.
#     PEER     etcd, zookeeper or redis. Default: all.
#
# The systems take turns. In the first table, each gets three forms of load: one request at a time, 256 in flight on one
# connection, and one in flight on each of 256 connections. Values have 256 bytes, and are read back after each run.
# h2load can repeat only one request, so etcd gets one key. ZooKeeper gets a key for each request in flight, and the
# others get 10,000 keys. No system uses TLS, and no mount takes part. A mount sends the requests of all its programs
# through one connection to each node, so the second form is the limit for one mount, and the third for 256 mounts.
#
#                copies   a put is synced on   a get is                                   load generator
#     rgkvfs     3        a majority           linearizable, uncached                     rgkv-bench, C
#     etcd       3        a majority           linearizable                               h2load, C++
#     ZooKeeper  3        a majority           sync and getData: almost linearizable      Python, on the same cores
#     Redis      1        its one disk         local                                      redis-benchmark, C, in batches
#
# The second table shows what a program sees: 1, 16 and 256 threads use files on one mount, or keys of etcd. One load
# generator drives both, with the same keys and values (thread_bench.c). A mount answers repeated gets from its cache,
# under leases that keep them linearizable, so another row has `cache=none`, where each get asks the cluster. Other
# rows have a directory for each thread, a mount that does nothing, and the optimised build that RGKVFS_OLD names.
#
# Redis runs with `appendfsync always`. The row of a missing program is left out:
#
#     apt-get install etcd-server nghttp2-client zookeeper redis-server redis-tools
. "${top_srcdir:-.}/tests/lib/fault-lib.sh" || exit 1
. "$top_srcdir/tests/bench/peers-lib.sh" || exit 1
over_tcp
only_mount=
[ "${1:-}" != --mount ] || { only_mount=1 && shift; }
rounds=${1:-3}
seconds=${2:-5}
peers=("${@:3}")
[ ${#peers[@]} != 0 ] || peers=(etcd zookeeper redis)
for peer in "${peers[@]}"; do
    [[ $peer =~ ^(etcd|zookeeper|redis)$ ]] || die "$peer is not a peer: etcd, zookeeper or redis"
done
limit $((rounds * (seconds + 8) * 100 + 200))
value_bytes=256
keys=10000
ulimit -n 8192

new_value() { head -c $value_bytes /dev/urandom | base64 -w 0 | head -c $value_bytes; }

# ---- SYSTEM_load put|get CONNECTIONS DEPTH prints its rate, or fails. ----

etcd_key() { python3 -B "$top_srcdir/tests/bench/etcd_key.py" "$@"; }
etcd_load() {
    local method=Range
    [ "$1" = get ] || { method=Put && new_value >"$work/etcd.value"; }
    etcd_key "$1" "$work/etcd.value" >"$work/etcd.request" &&
        etcd_rate $method "$work/etcd.request" "$2" "$3" "$seconds" &&
        etcd_key verify "$work/etcd.value" "$etcd_leader"
}

zookeeper_leads() {
    (exec 3<>"/dev/tcp/127.0.0.1/$1" && echo srvr >&3 && cat <&3) >"$work/zookeeper.srvr" &&
        grep -q "Mode: leader" "$work/zookeeper.srvr"
}
zookeeper_leader_is_known() { for zookeeper_leader in "$@"; do zookeeper_leads "$zookeeper_leader" && return; done; }
zookeeper_start() {
    local ports i k dir jar=/usr/share/java/zookeeper.jar
    [ -e $jar ] || { not_tried "ZooKeeper: no $jar"; return 1; }
    read -ra ports < <(free_ports 9)
    for i in 0 1 2; do
        dir=$work/zookeeper$i
        mkdir "$dir" && echo "$i" >"$dir/myid"
        printf '%s\n' "dataDir=$dir" clientPortAddress=127.0.0.1 "clientPort=${ports[i]}" \
            maxClientCnxns=0 admin.enableServer=false tickTime=2000 initLimit=10 syncLimit=5 >"$dir/zoo.cfg"
        for k in 0 1 2; do echo "server.$k=127.0.0.1:${ports[k + 3]}:${ports[k + 6]}"; done >>"$dir/zoo.cfg"
        spawn zookeeper java -cp $jar org.apache.zookeeper.server.quorum.QuorumPeerMain "$dir/zoo.cfg"
    done
    wait_until 60 zookeeper_leader_is_known "${ports[@]:0:3}" ||
        die "ZooKeeper has no leader: $(tail -n 5 "$work/zookeeper.log")"
    # Java compiles the server during these runs.
    seconds=8 zookeeper_load put 8 8 >/dev/null && seconds=4 zookeeper_load get 8 8 >/dev/null || die "ZooKeeper fails"
}
zookeeper_load() {
    python3 "$top_srcdir/tests/bench/zookeeper.py" "$zookeeper_leader" "$@" "$value_bytes" "$seconds"
}

redis_answers() { redis-cli -p "$redis_port" ping; }
redis_start() {
    wants Redis redis-server redis-benchmark || return 1
    redis_port=$(free_ports 1)
    mkdir "$work/redis"
    spawn redis redis-server --bind 127.0.0.1 --port "$redis_port" --dir "$work/redis" \
        --appendonly yes --appendfsync always --save ""
    wait_until 10 redis_answers || die "Redis does not answer: $(tail -n 5 "$work/redis.log")"
    new_value >"$work/redis.value"
    redis_requests put 1 1000 $((30 * keys)) >/dev/null || die "Redis fails" # So many random keys include all.
}
# redis_requests put|get CONNECTIONS DEPTH COUNT: prints the rate. redis-benchmark fails at the first error. It sends
# DEPTH requests at once, and waits for all their replies.
redis_requests() {
    local command=(get key:__rand_int__)
    [ "$1" = get ] || command=(set key:__rand_int__ "$(<"$work/redis.value")")
    redis-benchmark -p "$redis_port" --csv -c "$2" -P "$3" -n "$4" -r $keys "${command[@]}" >"$work/redis.csv" &&
        awk -F '"' 'END { print int($4) }' "$work/redis.csv"
}
redis_holds_the_value() {
    local count
    count=$(seq -f "get key:%012g" 0 $((keys - 1)) | redis-cli -p "$redis_port" | grep -cxFf "$work/redis.value")
    [ "$count" = $keys ] || { echo "Redis: only $count keys hold what was written" >&2 && false; }
}
redis_load() {
    local rate
    rate=$(redis_requests "$@" $((2000 + 100 * $2 * $3))) && # This run warms up, and sizes the next.
        redis_requests "$@" $((rate * seconds)) && redis_holds_the_value
}

rgkvfs_start() {
    nodes_start 3
    join_nodes 101 1 2 3 || exit 1
}
rgkvfs_load() {
    "$builddir/tests/bench/rgkv-bench" --controllers "$controllers" --op "$1" --connections "$2" \
        --clients $(($2 * $3)) --keys $keys --value-bytes "$value_bytes" --seconds "$seconds" --verify |
        sed -n 's/.* ops_per_s=\([0-9]*\) .* errors=0$/\1/p'
}

# ---- SYSTEM_load create|put|append|get THREADS does the same for the second table. ----

threads_load() { "$builddir/tests/bench/thread-bench" "${@:1:3}" "$seconds" "$value_bytes" "${@:4}"; }
etcd_threads_load() { threads_load "${etcd_leader##*:}" "$@"; }
mount_load() { threads_load "$work/cached/cached" "$@"; }
apart_load() { threads_load "$work/cached/apart" "$@" apart; }
idle_load() { threads_load "idle:$work/idle" "$@"; }
old_load() { threads_load "$work/old/old" "$@"; }
uncached_mount_load() { threads_load "$work/uncached/uncached" "$@"; }
# Each mount has its own directory, so that its puts recall no lease of the other mount.
mounts_start() {
    mount_start cached && mount_start uncached cache=none &&
        mkdir "$work"/{cached/cached,cached/apart,uncached/uncached,idle} || die "no mounts"
}
# Starts a second cluster. The helpers of lib.sh address that one from now on.
old_start() {
    local node ports
    read -ra ports < <(free_ports 3)
    rgkvd=$(realpath "$RGKVFS_OLD/rgkvd") rgkvfs=$(realpath "$RGKVFS_OLD/rgkvfs") RGKVFS_KEY=$work/key-old
    controllers=127.0.0.1:${ports[0]},127.0.0.1:${ports[1]},127.0.0.1:${ports[2]}
    for node in 4 5 6; do node_addr[$node]=127.0.0.1:${ports[node - 4]} && n_nodes=$node && node_start $node; done
    mount_start old 2>/dev/null && echo "101 ${controllers//,/ }" >"$work/old/.ctrl/join" && settled old &&
        mkdir "$work/old/old" || die "the old cluster does not start"
}

# ---- the tables ----

measure() { # SYSTEM OP FORM
    local rate form
    [ "$1 $2" != "etcd_threads append" ] || { echo none >>"$work/figures $*" && return; }
    read -ra form <<<"$3"
    rate=$("$1_load" "$2" "${form[@]}") && [ "${rate:-0}" -gt 0 ] || die "$1 fails: $2 $3"
    echo "$*: $rate" >&2
    echo "$rate" >>"$work/figures $*"
}
median() { # SYSTEM OP FORM
    sort -n "$work/figures $*" | sed -n "$(((rounds + 1) / 2))p" |
        sed ':a; s/\([0-9]\)\([0-9]\{3\}\)\($\|,\)/\1,\2\3/; ta'
}
slashed() { paste -sd / | sed 's|/| / |g'; }

# table HEADINGS: measures each of $systems with each of $ops and $forms, and prints the medians.
table() {
    local round op form system line
    for ((round = 0; round < rounds; round++)); do
        for op in "${ops[@]}"; do
            for form in "${forms[@]}"; do
                for system in "${systems[@]}"; do measure "$system" "$op" "$form"; done
            done
        done
    done
    echo "$(date +%F), $(nproc) cores, $value_bytes-byte values, median of $rounds rounds of $seconds s"
    echo "| $(printf '%ss\n' "${ops[@]}" | slashed) a second | $1 |"
    echo "| --- | --- | --- | --- |"
    for system in "${systems[@]}"; do
        line="| ${title[$system]} |"
        for form in "${forms[@]}"; do
            line+=" $(for op in "${ops[@]}"; do median "$system" "$op" "$form"; done | slashed) |"
        done
        echo "$line"
    done
}

is_chosen() { [[ " ${peers[*]} " == *" $1 "* ]]; }

systems=()
declare -A title
is_chosen etcd && etcd_begin && systems+=(etcd) &&
    title[etcd]="etcd $(etcd --version | sed -n 's/etcd Version: //p')"
[ -z "$only_mount" ] && is_chosen zookeeper && zookeeper_start && systems+=(zookeeper) &&
    title[zookeeper]="ZooKeeper $(sed -n 's/^Zookeeper version: \([0-9.]*\).*/\1/p' "$work/zookeeper.srvr")"
[ -z "$only_mount" ] && is_chosen redis && redis_start && systems+=(redis) &&
    title[redis]="Redis $(redis-server --version | sed 's/.* v=\([^ ]*\).*/\1/'), AOF always, no quorum"
rgkvfs_start
systems+=(rgkvfs)
title[rgkvfs]="rgkvfs $(git -C "$top_srcdir" rev-parse --short HEAD 2>/dev/null)"

ops=(put get)
forms=("1 1" "1 256" "256 1") # Connections, and requests in flight on each.
[ -n "$only_mount" ] || { table "one request at a time | 256 on one connection | 256 connections" && echo; }

mounts_start
[ -z "${RGKVFS_OLD:-}" ] || { old_start && title[old]="$("$rgkvfs" --version | head -n 1), through a mount"; }
ops=(create put append get)
forms=(1 16 256)
systems=(${title[etcd]:+etcd_threads} mount apart uncached_mount ${title[old]:+old} idle)
title[apart]="the same, a directory for each thread"
title[idle]="a mount that does nothing"
title[etcd_threads]=${title[etcd]:-}
title[mount]="${title[rgkvfs]}, through a mount"
title[uncached_mount]="${title[rgkvfs]}, through a mount with \`cache=none\`"
table "1 thread | 16 threads | 256 threads"
