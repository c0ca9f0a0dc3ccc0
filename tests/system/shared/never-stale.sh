#!/bin/bash
# No mount answers from its cache with an older state than a writer was acknowledged or a reader has seen. That holds
# for every kind of change and read (never_stale.py), also when leaders are killed, shards move, and mounts are frozen,
# cut off or killed. The readers keep the machine busy. tls-0.16.0.sh adds a writer of the previous release.
#
# CACHE is the mounts' option; by default `a` and the victim have cache=0, and `b` has cache=kernel. The short form has
# only some scenes in the rounds with faults; RGKVFS_FULL=1 has all, ten times. ONLY=frozen selects a round.
# `make check-stale-mutants` shows that missing invalidations are noticed.
. "${top_srcdir:-.}/tests/lib/own-net.sh"
. "${top_srcdir:-.}/tests/lib/cluster-lib.sh" || exit 1
. "${top_srcdir:-.}/tests/lib/never-stale-lib.sh" || exit 1
if [ -n "${RGKVFS_FULL:-}" ]; then repeats=10; else repeats=1 && export SCENES=8; fi
limit $((300 * repeats))

start_b() { mount_start b "timeout=60,cache=${CACHE:-kernel}" || exit 1; }

# On a busy machine recalls are slow, and the leader then suspends that mount's caching for up to 80 seconds. So each
# part of the scenes gets a new mount.
quiet() {
    local part parts=8 hits=0 recalls=0 hits_min=500 recalls_min=25
    for ((part = 1; part <= parts; part++)); do
        mount_stop b
        start_b
        SCENES='' PART=$part/$parts round "one caching mount writes, part $part" a a b
        hits=$((hits + $(cache_count b hits))) recalls=$((recalls + $(cache_count b recalls)))
    done
    echo "the reader had $hits hits and $recalls recalls"
    check "the reader answers from its cache" test "$hits" -gt "$hits_min"
    check "and gets recalls" test "$recalls" -gt "$recalls_min"
}

local_reads() { awk '/^rgkv_node_local_reads_total/ { n += $2 } END { print n + 0 }' "$work/oracle/.ctrl/metrics"; }
local_reads_exceed() { (($(local_reads) > $1)); }

# A local read needs a lease, which the leader does not grant for a file that has just been recalled. So the changes
# begin only when the reader, which keeps reading, is served by the local node. The reader's cache is too small for
# the file, so that each read needs a node.
reading_locally() {
    local before
    before=$(local_reads)
    mount_start local timeout=60,cache=0,cache_size=64K || exit 1
    SCENES='' READ=far_bytes round_begin a local
    check "the reader makes local reads" wait_until 100 local_reads_exceed $((before + 20))
    round_go
    round_changed
    round_end "the reader reads from its own machine"
    mount_stop local
}

frozen() {
    local pid
    pid=$(mount_pid victim)
    round_begin b a b --victim victim
    kill -STOP "$pid"
    round_go
    round_changed
    kill -CONT "$pid"
    round_end "a mount is frozen"
}

# Nothing arrives on the victim's connections, so it answers from its cache until its leases end. New connections work.
cut_victim() {
    local ports
    ports=$(ss -Htnp | awk -v pid="pid=$(mount_pid victim)," 'index($0, pid) { sub(/.*:/, "", $4); print $4 }')
    nft "add table ip cut; add chain ip cut in { type filter hook input priority 0; };
        add rule ip cut in tcp dport { ${ports//$'\n'/,} } drop" || die "the victim cannot be cut off"
}

cut_off() {
    has nft "a mount that is cut off" || return
    round_begin a a b --victim victim
    cut_victim
    round_go
    round_changed
    nft delete table ip cut
    round_end "a mount is cut off"
}

# The victim does not notice the first kill, and keeps its leases from the old leader.
leader_killed() {
    local first leader
    has nft "killed leaders" || return
    first=$(leader_of 101)
    round_begin a b --victim victim
    cut_victim
    kill -KILL "${node_pid[$first]}"
    round_go
    wait_until 20 node_gone "$first" || die "node $first does not end"
    wait_until 30 leader_now oracle 101 || die "group 101 has no new leader"
    node_again "$first"
    node_kill "$leader"
    round_changed
    nft delete table ip cut
    round_end "leaders are killed before and during the changes"
    node_again "$leader"
}

moved() {
    round_begin oracle a b
    echo "102 ${controllers//,/ }" >"$work/oracle/.ctrl/join"
    round_go
    round_changed
    settled oracle
    echo 102 >"$work/oracle/.ctrl/leave"
    round_end "shards move"
    settled oracle
}

mount_killed() {
    round_begin b a --victim victim
    kill -KILL "$(mount_pid victim)"
    round_go
    round_changed
    round_end "a mount is killed"
    umount -l "$work/victim"
    mount_start victim "timeout=60,cache=${CACHE:-0}" || exit 1
}

ip link set lo up
node_options=(--insecure) # With a secret the mounts would use local sockets, which nft cannot cut.
nodes_start 3 3 64
mount_start oracle timeout=60,cache=none || exit 1
join_all 101 || exit 1
for name in a victim; do mount_start $name "timeout=60,cache=${CACHE:-0}" || exit 1; done
start_b
for ((repeat = 0; repeat < repeats; repeat++)); do
    for fault in ${ONLY:-quiet reading_locally frozen cut_off leader_killed moved mount_killed}; do "$fault"; done
done
done_testing
