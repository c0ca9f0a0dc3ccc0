#!/bin/bash
# The cost of keys: requests a second with keys, in percent of those without, with 64 in flight on one connection.
#
#   wire      three nodes in a network namespace each: TLS against --insecure
#   machine   three nodes on loopback, where one user's processes need no TLS: against --insecure, or against the daemon
#             in $BEFORE (the build directory of an earlier commit)
#
# The rounds alternate between the two clusters, and the median of their ratios counts. The short form checks that the
# right things are compared and that no request fails. RGKVFS_FULL=1 also checks the bounds; it needs a quiet machine.
. "${top_srcdir:-.}/tests/lib/own-net.sh"
. "${top_srcdir:-.}/tests/lib/fault-lib.sh" || exit 1
. "${top_srcdir:-.}/tests/lib/netns-lib.sh" || exit 1
limit 900
rounds=${full:+5}
rounds=${rounds:-1}
clusters=${full:+6} # On the wire, equal clusters differ by up to a tenth.
clusters=${clusters:-1}
seconds=${full:+1.5}
seconds=${seconds:-1}
bench=$builddir/tests/bench/rgkv-bench
now=$rgkvd
before=${BEFORE:+$(realpath "$BEFORE/rgkvd")}

# begin FIRST ADDRESS…: starts the nodes FIRST to FIRST + 2 at these addresses, with node_options.
begin() {
    local first=$1 i
    shift
    controllers=$1,$2,$3
    shards=16
    for i in 0 1 2; do
        node_addr[$((first + i))]=$1
        shift
        node_again $((first + i))
    done
    join_nodes 101 "$first" $((first + 1)) $((first + 2))
}

# rate CONTROLLERS OP: requests a second. It fails if a request failed, none completed, or a value is wrong.
rate() {
    "$bench" --controllers "$1" --op "$2" --clients 64 --value-bytes 300 --seconds "$seconds" --warmup 0.2 \
        --keys $((full ? 10000 : 2000)) --verify |
        tee -a "$work/runs" | sed -n 's/.* ops_per_s=\([1-9][0-9]*\) .* errors=0$/\1/p' | grep .
}

# measure NAME WITH WITHOUT: adds rounds to those of NAME.
measure() {
    local op i with without
    for op in put get; do
        for ((i = 0; i < rounds; i++)); do
            without=$(rate "$3" "$op") && with=$(rate "$2" "$op") || die "$1, $op: $(tail -n 1 "$work/runs")"
            echo $((100 * with / without)) "$with" "$without" >>"$work/$1.$op"
        done
    done
}

# report NAME LEAST_PERCENT
report() {
    local op with without percent
    for op in put get; do
        read -r percent with without < <(sort -n "$work/$1.$op" | sed -n "$(($(wc -l <"$work/$1.$op") / 2 + 1))p")
        echo "op=$op where=$1 clients=64 with=$with without=$without percent=$percent"
        [ -z "$full" ] || check "$1, $op: $2 % at least" test "$percent" -ge "$2"
    done
}

# without_key CONTROLLERS: what a mount that has no key reports.
without_key() {
    mkdir -p "$work/keyless"
    RGKVFS_KEY=$work/nothing "$rgkvfs" "$1" "$work/keyless" -o timeout=10 2>&1 && umount "$work/keyless" && echo mounted
}

netns_make 3
netns_daemon
begin_tls() { node_options=(); begin 1 10.77.1.2:7400 10.77.2.2:7400 10.77.3.2:7400; tls=$controllers; }
begin_plain() { node_options=(--insecure); begin 4 10.77.1.2:7401 10.77.2.2:7401 10.77.3.2:7401; plain=$controllers; }
for ((cluster = 0; cluster < clusters; cluster++)); do
    rm -f "$work/key"
    # The cluster that starts first is a little slower, so the order alternates.
    if ((cluster % 2)); then begin_plain; begin_tls; else begin_tls; begin_plain; fi
    check "the cluster with keys demands one" grep -q "wants a key" <<<"$(without_key "$tls")"
    check_same "the other cluster does not" "$(without_key "$plain")" mounted
    measure wire "$tls" "$plain"
    for i in 1 2 3 4 5 6; do node_kill "$i"; rm -rf "$work/node$i"; done
done
report wire 75

ip link set lo up
node_options=()
rgkvd=$now
# shellcheck disable=SC2046
begin 1 $(free_ports 3 | sed 's/[0-9][0-9]*/127.0.0.1:&/g')
keyed=$controllers
rgkvd=${before:-$now}
[ -n "$before" ] || node_options=(--insecure)
# shellcheck disable=SC2046
begin 4 $(free_ports 3 | sed 's/[0-9][0-9]*/127.0.0.1:&/g')
measure machine "$keyed" "$controllers"
report machine 97
done_testing
