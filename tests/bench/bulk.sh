#!/bin/bash
# Times the import, the export and the removal of many keys with rgkvfs and with etcdctl. It is no part of `make check`.
#
#     bulk.sh [KEYS [ROUNDS [PER_DIRECTORY]]]     default: 100,000 keys in one directory, and the median of 3 rounds
#
# Both systems have three members on loopback without TLS, and take turns. Values have 100 bytes. rgkvfs works through a
# default mount. etcdctl has no import, so it runs four transactions at a time: with the 128 puts that etcd allows by
# default, and with 5,000, for which its limit is raised. Its fastest export is that in protobuf.
# Without etcd, or with NO_ETCD=1, only rgkvfs is timed.
. "${top_srcdir:-.}/tests/lib/fault-lib.sh" || exit 1
. "$top_srcdir/tests/bench/peers-lib.sh" || exit 1
over_tcp
keys=${1:-100000} rounds=${2:-3} per_directory=${3:-$keys}
limit $((200 + rounds * (100 + keys / 1000)))

export ETCD_MAX_TXN_OPS=5000 ETCDCTL_API=3
has_etcd=
[ -z "${NO_ETCD:-}" ] && wants etcdctl etcdctl && etcd_begin && has_etcd=1
nodes_start 3
join_nodes 101 1 2 3 && mount_start bulk || exit 1
m=$work/bulk

base64 -w 100 /dev/urandom 2>/dev/null | head -n "$keys" |
    awk -v n="$per_directory" '{ printf "d%d/key%07d %s\n", (NR - 1) / n, NR, $0 }' >"$work/pairs"
awk '{ printf "{\"key\":\"%s\",\"value\":\"%s\"}\n", $1, $2 }' "$work/pairs" >"$work/input"
for size in ${has_etcd:+128 5000}; do
    mkdir "$work/txns$size"
    sed 's|^|put app/|' "$work/pairs" |
        (cd "$work/txns$size" && split -l "$size" --filter '{ echo; cat; echo; echo; } >$FILE')
done

# timed ROW COMMAND…: records the seconds, and the peak memory of the largest process. The output goes to $work/out.
timed() {
    /usr/bin/time -f '%e %M' -a -o "$work/row $1" "${@:2}" >"$work/out" || die "$1 fails"
    [[ " ${rows[*]} " == *" $1 "* ]] || rows+=("$1")
}
has_all() { [ "$1" = "$keys" ] || die "$1 of $keys keys are there"; }

etcd_round() {
    local size etcdctl=(etcdctl --endpoints "$etcd_leader" --command-timeout 600s)
    for size in 128 5000; do
        # shellcheck disable=SC2016
        timed "etcdctl txn of $size puts" find "$work/txns$size" -type f -exec sh -c \
            'printf "%s\n" "$@" | xargs -P 4 -I @ sh -c "$0 txn <@"' "${etcdctl[*]}" {} +
        timed "etcdctl get --prefix" "${etcdctl[@]}" get --prefix app/
        has_all "$(grep -c ^app/ "$work/out")"
        timed "etcdctl get --prefix -w json" "${etcdctl[@]}" get --prefix app/ -w json
        timed "etcdctl get --prefix -w protobuf" "${etcdctl[@]}" get --prefix app/ -w protobuf
        timed "etcdctl del --prefix" "${etcdctl[@]}" del --prefix app/
        has_all "$(<"$work/out")"
        # Otherwise each later read would step over the deleted keys.
        "${etcdctl[@]}" compact --physical "$("${etcdctl[@]}" get none -w json | jq .header.revision)" >/dev/null
    done
}

rgkvfs_round() {
    timed "rgkvfs import" "$rgkvfs" import "$m/app" "$work/input"
    timed "rgkvfs export" "$rgkvfs" export "$m/app"
    has_all "$(grep -c '"value"' "$work/out")"
    timed "rgkvfs del --prefix" "$rgkvfs" del --prefix "$m/app"
    [ ! -e "$m/app" ] || die "the keys are still there"
    # The removed files are collected after a minute. Like etcd's compaction, that must not slow down the next round.
    [ $((round + 1)) = "$rounds" ] || sleep $((70 + keys / 10000))
}

rows=()
for ((round = 0; round < rounds; round++)); do
    [ -z "$has_etcd" ] || etcd_round
    rgkvfs_round
done
echo "$(date +%F), $(nproc) cores, $keys keys, $per_directory in a directory, median of $rounds rounds"
echo "| command | seconds | its memory, MiB |"
echo "| --- | --- | --- |"
for row in "${rows[@]}"; do
    sort -n "$work/row $row" | awk -v row="$row" '{ s[NR] = $1; kib[NR] = $2 }
        END { i = int((NR + 1) / 2); printf "| `%s` | %s | %d |\n", row, s[i], kib[i] / 1024 }'
done
