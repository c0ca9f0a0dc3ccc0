# Starts the systems that benchmarks compare with, and drives etcd. It needs tests/lib/lib.sh. Bash.
declare -a etcd_addrs

spawn() { # SYSTEM COMMAND…
    local system=$1
    shift
    "$@" >>"$work/$system.log" 2>&1 </dev/null &
    mount_pids+=($!) # killed at the end, whatever happens
    disown $!
}
wants() { # SYSTEM PROGRAM…
    local program
    for program in "${@:2}"; do
        command -v "$program" >/dev/null || { not_tried "$1: no $program"; return 1; }
    done
}
# etcd_metric ADDRESS NAME: the value of that member's metric. NAME is a pattern.
etcd_metric() { curl -s "http://$1/metrics" | sed -n "s/^$2 //p"; }

etcd_leads() { [ "$(etcd_metric "$1" etcd_server_is_leader)" = 1 ]; }
etcd_leader_is_known() {
    local a
    for a in "${etcd_addrs[@]}"; do etcd_leads "$a" && etcd_leader=$a && return; done
    return 1
}
# etcd_begin: starts three members, and sets $etcd_leader to the address of their leader.
etcd_begin() {
    local ports i cluster=
    wants etcd etcd h2load curl || return 1
    read -ra ports < <(free_ports 6)
    for i in 0 1 2; do cluster=$cluster${cluster:+,}e$i=http://127.0.0.1:${ports[i + 3]}; done
    for i in 0 1 2; do
        etcd_addrs[i]=127.0.0.1:${ports[i]}
        spawn etcd etcd --name "e$i" --data-dir "$work/etcd$i" --initial-cluster "$cluster" --log-level error \
            --listen-client-urls "http://${etcd_addrs[i]}" --advertise-client-urls "http://${etcd_addrs[i]}" \
            --listen-peer-urls "http://127.0.0.1:${ports[i + 3]}" \
                --initial-advertise-peer-urls "http://127.0.0.1:${ports[i + 3]}"
    done
    wait_until 30 etcd_leader_is_known || die "etcd has no leader: $(tail -n 5 "$work/etcd.log")"
    etcd_leader_is_known
}

# etcd_answers METHOD: prints how many calls of that method the leader has answered with OK, and how many otherwise.
etcd_answers() {
    curl -s "http://$etcd_leader/metrics" | awk -v method="grpc_method=\"$1\"" '
        /^grpc_server_handled_total/ && index($1, method) { n[$1 ~ /grpc_code="OK"/] += $2 }
        END { printf "%d %d\n", n[1], n[0] }'
}

# etcd_rate METHOD FILE CONNECTIONS DEPTH SECONDS: prints requests a second, with DEPTH in flight on each connection.
# FILE has one gRPC request for that method of the KV service.
etcd_rate() {
    local good_before bad_before good bad rate
    read -r good_before bad_before < <(etcd_answers "$1")
    rate=$(h2load -c "$3" -m "$4" -D "$5" --warm-up-time 1 -d "$2" \
        -H "content-type: application/grpc" -H "te: trailers" "http://$etcd_leader/etcdserverpb.KV/$1" |
        sed -n 's/^finished in .*, \([1-9][0-9]*\)[.0-9]* req\/s.*/\1/p')
    read -r good bad < <(etcd_answers "$1")
    good=$((good - good_before)) bad=$((bad - bad_before))
    # h2load counts failed requests, too, so etcd's own counts must confirm the rate. Only the requests that are in
    # flight at the end may fail.
    if [ -z "$rate" ] || ((good < rate * $5 || bad > $3 * $4)); then
        echo "etcd: $1: h2load reports ${rate:-nothing} a second, but $good calls succeeded and $bad failed" >&2
        return 1
    fi
    echo "$rate"
}
