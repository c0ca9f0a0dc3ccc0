#!/bin/bash
# A node reuses the segments of its log (P109), also after a crash, which loses nothing. The spares and the old bytes go
# when another program fills the disk.
. "${top_srcdir:-.}/tests/lib/own-net.sh"
ip link set lo up || exit 1
. "${top_srcdir:-.}/tests/lib/fault-lib.sh" || exit 1
limit 200
node_options=(--snapshot-bytes 4M)
value_bytes=100000
spares=$work/node1/spare-segments
steps=0

mkdir "$work/node1" && truncate -s 600M "$work/disk" || die "no disk"
mkfs.ext4 -q -F -b 4096 -E lazy_itable_init=0 "$work/disk" && mount -o loop "$work/disk" "$work/node1" ||
    skip "no loop devices here, or no mkfs.ext4"
mounted[node1]=1
nodes_start 1
join_nodes 101 1 || exit 1

# write_mib NAME N: each second write is a value.
write_mib() {
    ledger_start "$1" --workers 1 --ops $((2 * $2 * 1048576 / value_bytes)) --value-bytes $value_bytes --timeout 60
    ledger_wait "$1"
}
newest_segment() { printf '%s\n' "$work"/node1/replicas/101-*/wal/*.wal | tail -n 1; }
le32() { echo $(($(od -An -tu4 --endian=little -j "$2" -N 4 "$1"))); } # FILE OFFSET: see store/wal/format.h.
has_spares() { [ -n "$(ls "$spares" 2>/dev/null)" ]; }
has_no_spares() { ! has_spares; }

# Succeeds if the newest segment is a reused file, of which more than half is old bytes.
has_slack() {
    local file at=128 sequence
    file=$(newest_segment)
    [ "$(le32 "$file" 8)" = 2 ] && [ "$(stat -c %s "$file")" -gt 800000 ] || return 1
    for ((sequence = $(le32 "$file" 80); at < 400000; sequence++)); do
        [ "$(le32 "$file" $((at + 8)))" = "$sequence" ] || return 0
        at=$((at + 64 + $(le32 "$file" $((at + 16)))))
    done
    return 1
}
reaches_reuse() {
    ledger_start "step$((++steps))" --workers 1 --ops 6 --value-bytes $value_bytes --timeout 60
    ledger_wait "step$steps" && has_spares && has_slack
}
has_no_slack() { ! has_slack; }

write_mib first 8
check "the log reuses a segment, and has spares" wait_until 60 reaches_reuse
node_kill 1
: >"$spares/left-over"
node_again 1
ledger_check first --value-bytes $value_bytes
ledger_check "step$steps" --value-bytes $value_bytes
check "a start deletes the old spares" test ! -e "$spares/left-over"

write_mib second 8
check "the restarted node reuses segments" wait_until 60 reaches_reuse
fallocate -l $(($(df -m --output=avail "$work/node1" | tail -n 1) - 200))M "$work/node1/filler" || die "no filler"
check "the spares go when the disk is short" wait_until 30 has_no_spares
check "and so do the old bytes of the idle log" wait_until 30 has_no_slack
write_mib third 6
check "a short disk gets no new spares" has_no_spares
node_kill 1
node_again 1
for name in second third; do ledger_check $name --value-bytes $value_bytes; done
done_testing
