#!/bin/bash
# A log has lost its end (P117 to P119). Its member elects no leader without the lost appends, and catches up. If nobody
# has those appends, `--lost` continues, or `--salvage` on a node without peers.
. "${top_srcdir:-.}/tests/lib/cluster-lib.sh" || exit 1
. "$top_srcdir/tests/lib/run-examples-lib.sh" || exit 1
limit 240
m=$work/a

log_of() { echo "$work/node$1"/replicas/101-*/wal; }
segment_of() { echo "$(log_of "$1")"/*.wal; }
append() { for n in $(seq "$1" "$2"); do echo "line-$n-" >>"$m/log" || die "append $n fails"; done; }
has_lines() { seq -f 'line-%g-' "$1" | cmp - "$m/log"; }
offset_of() { grep -abo "line-$2-" "$(segment_of "$1")" | head -n 1 | cut -d : -f 1 | grep .; }
# The third number of a slot is the durable length of the segment (store/wal/seal.h).
is_sealed() { [ "$(od -An -tu8 -j 16 -N 8 "$(log_of "$1")/seal")" -gt "$(offset_of "$1" "$2")" ]; }

# crash_after I LINE: kills the node once that line is sealed. A stop would flush the table.
crash_after() { wait_until 20 is_sealed "$1" "$2" && node_kill "$1" || die "node $1 does not seal line $2"; }
cut_at() { truncate -s "$(offset_of "$1" "$2")" "$(segment_of "$1")" || die "node $1 has no line $2"; }
remount() { mount_stop a && mount_start a timeout=60; }

# ---- three nodes ----

nodes_start 3 3 2
mount_start a timeout=60 && join_all 101 || exit 1
append 1 5
node_kill 3
append 6 20
crash_after 2 20
node_kill 1
cut_at 2 15
node_again 2
node_again 3
check "the group waits, and the state says why" wait_until 40 status_prints "Bring back a machine that has"
check "the state names the member" wait_until 40 status_prints "${node_addr[2]} cannot store, because its log has lost"
check_fails "nobody leads without the appends" grep 'group 101: .* leads' "$work"/node[23].log
node_again 1
check "no append is lost" has_lines 20
check "the member catches up" wait_until 40 said 2 "has caught up after its loss"
check "the cluster is sound" wait_until 60 "$rgkvfs" check "$m"
node_kill 1
append 21 30

crash_after 3 30
node_kill 2
cut_at 3 26
# lost I [OPTION]: runs the manual's command on node 1 or 3.
lost() {
    run_example failures/recovering-without-running \
        "s,/var/lib/rgkv,$work/node$1,; s/10.0.0.2/${node_addr[2]}/; s/10.0.0.3/${node_addr[$((4 - $1))]} ${2:-}/"
}
entry_of() { lost "$1" | sed -n '/group 101/{n;s/.*term [0-9]*, entry //p}'; }
sums() { find "$work"/node[13]/{manifest,replicas} -type f -exec md5sum {} + | sort; }
before=$(sums)
check "--lost shows which log reaches further" test "$(entry_of 3)" -gt "$(entry_of 1)"
check_same "and changes nothing" "$(sums)" "$before"
check "--lost is accepted" lost 3 --yes
node_again 3
remount
check "a shortened log continues alone" has_lines 25
mount_stop a
node_kill 3

# ---- a node without peers ----

refuses_to_start() {
    timeout 20 "$rgkvd" --listen "${node_addr[1]}" --data "$work/node1" --controllers "$controllers" >"$work/said" 2>&1
    [ $? = 1 ] && grep -e "$1" "$work/said"
}

# salvaged LINES WORDS: the node refuses to start with these words, and has so many lines after --salvage.
salvaged() {
    md5sum "$(log_of 1)"/* >"$work/sums"
    check "the node does not start" refuses_to_start "$2"
    check "--salvage explains itself" "$rgkvd" --data "$work/node1" --salvage
    check "nothing changes without --yes" refuses_to_start "$2"
    check "the log is as it was" md5sum --quiet -c "$work/sums"
    check "--salvage is accepted" "$rgkvd" --data "$work/node1" --salvage --yes
    node_again 1
    remount
    check "the lines before the damage are left" has_lines "$1"
}

rm -r "$work"/node[123]
nodes_start 1 1 2
mount_start a timeout=60 && join_all 101 || exit 1
append 1 20
crash_after 1 20
truncate -s 0 "$work"/node1/replicas/0-*/wal/*.wal # The controller has lost all that it knew.
printf X | dd of="$(segment_of 1)" bs=1 seek="$(offset_of 1 11)" conv=notrunc status=none
salvaged 10 "wal is damaged at offset.*--salvage"
append 11 20
crash_after 1 20
cut_at 1 16
salvaged 15 --salvage
append 16 17
check "the node takes appends again" has_lines 17
done_testing
