#!/bin/bash
# Counts the instructions of a put and of a get with callgrind: 256 clients, values of 256 bytes, three nodes. The load
# on the machine changes a count by only 5 %, so counts can compare releases where rates are too noisy. The script
# prints a table.
#
#     instructions.sh [SECONDS [BUILD...]]     default: 10 s for each figure, and the present build
#
# A BUILD is a directory with rgkvd and tests/bench/rgkv-bench, of release 0.4.1 or later. Use the same CFLAGS for all.
# A figure is the difference between a long run and a short one, divided by the difference of their requests. So it
# leaves out the start and the first write of each key. Instructions of the kernel are not counted.
# With KEEP=1 the profiles stay in the test's directory, for callgrind_annotate.
. "${top_srcdir:-.}/tests/lib/cluster-lib.sh" || exit 1
command -v valgrind >/dev/null || skip "valgrind is not installed"
seconds=${1:-10}
builds=("${@:2}")
[ $# -gt 1 ] || builds=("$builddir")
requests_min=6000 # With fewer requests, a run's start and end weigh too much. A busy machine needs a longer run.
limit $((${#builds[@]} * (20 * seconds + 300)))
callgrind=(valgrind -q --tool=callgrind --separate-threads=yes --compress-strings=no --fair-sched=yes)
node_options=(--election-ms 3000 --heartbeat-ms 300) # A node is 50 times as slow as usual.

# node_start runs $rgkvd, which is this function.
counted_node() { exec "${callgrind[@]}" --callgrind-out-file="$out/node.%p" "$build/rgkvd" "$@"; }
rgkvd=counted_node
node_is_ready() { true; } # The nodes start side by side, since valgrind needs seconds for each.

# A client sends a request again after 200 ms of silence, and such copies would be counted. So slow_clock.so slows the
# client's clock down.
slowdown=50
${CC:-$(sh "$top_srcdir/fuse/compiler.sh")} -std=gnu23 -D_GNU_SOURCE -O2 -shared -fPIC -DSLOWDOWN=$slowdown \
    -o "$work/slow_clock.so" "$top_srcdir/tests/bench/slow_clock.c" || die "slow_clock.c does not compile"

bench() { "${counter[@]}" "$build/tests/bench/rgkv-bench" --controllers "$controllers" --timeout 120 "$@"; }

# run NAME OP SECONDS: leaves the profiles of the nodes and of the client in $out/NAME.
run() {
    local pid counter=(env "LD_PRELOAD=$work/slow_clock.so" "${callgrind[@]}" --callgrind-out-file="$out/client")
    local slow_seconds
    slow_seconds=$(awk "BEGIN { print $3 / $slowdown }")
    bench --op "$2" --clients 256 --keys 512 --warmup 0 --seconds "$slow_seconds" >/dev/null || die "$build: a $2 fails"
    sleep 2 # The followers apply the last entries.
    for pid in "${node_pid[@]}"; do
        vgdb --pid="$pid" dump >/dev/null 2>&1 || die "callgrind does not write the profile of $pid"
    done
    mkdir "$out/$1" && mv "$out"/node.*-* "$out"/client-* "$out/$1"
}

instructions() { awk '$1 == "totals:" { n += $2 } END { printf "%.0f", n }' "$@"; }
requests() { awk -F '[= ]' 'called { n += $2 } { called = /^cfn=net_client_submit$/ } END { print n }' "$1"/client-*; }

# per_request OP FILES: FILES is a pattern for the profiles. Thread 01 of a process runs its event loop.
per_request() {
    local long=$out/$1.long short=$out/$1.short
    # shellcheck disable=SC2086
    echo $((($(instructions "$long"/$2) - $(instructions "$short"/$2)) / ($(requests "$long") - $(requests "$short"))))
}

row() {
    local loops n
    run "$1.short" "$1" 0.001
    run "$1.long" "$1" "$seconds"
    n=$(requests "$out/$1.long")
    if [ "$n" -lt $requests_min ]; then
        rm -r "$out/$1.long"
        run "$1.long" "$1" $((seconds * (requests_min / n + 2)))
    fi
    check "$build: enough ${1}s" test "$(requests "$out/$1.long")" -ge $((requests_min / 2))
    loops=$(per_request "$1" 'node.*-01')
    echo "| $("$build/rgkvd" --version), $1 | $(per_request "$1" 'client-*') | $loops |" \
        "$(($(per_request "$1" 'node.*') - loops)) |"
}

echo "| instructions of a request | client | loops of the nodes | their disk threads |"
echo "| --- | --- | --- | --- |"
counter=()
for build in "${builds[@]}"; do
    out=$(mktemp -d "$work/profiles.XXXXXX")
    nodes_start 3
    for i in 1 2 3; do wait_until 120 said $i "ready on" || die "$build: node $i is not ready"; done
    bench --join "101 ${node_addr[*]}" --seconds 0 || die "$build: the nodes do not join"
    run first put 0.001
    row put
    row get
    for i in 1 2 3; do node_kill $i; done
    rm -r "$work"/node[123]
done
done_testing
