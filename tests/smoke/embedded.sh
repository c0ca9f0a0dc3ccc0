#!/bin/bash
# A mount without a cluster: the embedded node.
. "${top_srcdir:-.}/tests/lib/lib.sh" || exit 1
limit 120
controllers=
mkdir "$work/m" "$work/home"
export XDG_DATA_HOME=$work/home
start() { "$rgkvfs" "$work/m" "$@" || return; mounted[m]=1; pid=$(pgrep -f -x -- "$rgkvfs $work/m.*" | head -n 1); mount_pids+=("$pid"); }
node() { pgrep -f -- "rgkvd.*--data $1/node"; }

check "mounts by itself" start
check "its node runs" node "$work/home/rgkvfs"
echo kept >"$work/m/f"
check_same "works" "$(cat "$work/m/f")" kept
umount "$work/m"; unset "mounted[m]"
check "the mount ends" wait_until 20 process_gone "$pid"
check_fails "and its node with it" node "$work/home/rgkvfs"

check "again" start
check_same "what was written is there" "$(cat "$work/m/f")" kept
check "the running mount can be upgraded" "$rgkvfs" upgrade "$work/m"
exec 8>>"$work/m/f"
for round in first second; do
    node_pid[1]=$(node "$work/home/rgkvfs")
    kill -KILL "${node_pid[1]}"
    check "its node is killed a $round time" wait_until 10 node_gone 1
    check "an open file goes on with a new node" eval 'echo more >&8'
done
exec 8>&-
check "the error log reports that the node died" grep -q "its last log line" "$work/m/.ctrl/error"
check_fails "each report quotes the node's log" grep "has written nothing" "$work/m/.ctrl/error"
node_pid[1]=$(node "$work/home/rgkvfs")
kill -KILL "$pid"
check "a killed mount takes its node along" wait_until 10 node_gone 1
umount -l "$work/m"

# `fusermount3 -u; rgkvfs`: the one that ends still has the directory
( flock 9; : >"$work/taken"; sleep 1 ) 9<"$work/home/rgkvfs" &
check "somebody has the directory" wait_until 5 test -e "$work/taken"
check "who ends is waited for" start

node_pid[1]=$(node "$work/home/rgkvfs")
kill -STOP "${node_pid[1]}"
kill -KILL "$pid"
umount -l "$work/m"
(sleep 1 && kill -CONT "${node_pid[1]}") &
check "a new mount waits until a killed mount's node has ended" start
check_same "and finds the files" "$(head -n 1 "$work/m/f")" kept
umount "$work/m"; unset "mounted[m]"
check "it ends" wait_until 20 process_gone "$pid"

check "another directory" start -o "data=$work/data"
check_fails "is another store" cat "$work/m/f"
check "its data is there" test -d "$work/data/node"

# The node cannot start with a damaged log. It reads a long log for a while, and its controller answers meanwhile.
head -c 30M /dev/urandom >"$work/m/f"
node_pid[1]=$(node "$work/data")
kill -STOP "${node_pid[1]}"
segments=("$work"/data/node/replicas/1-*/wal/*.wal)
for segment in "${segments[@]: -2}"; do truncate -s 4096 "$segment"; done
kill -KILL "${node_pid[1]}"
status_has() { grep -q -- "$1" <("$rgkvfs" status "$work/m" 2>&1); }
check "the error log says why the node does not start" wait_until 20 grep -q "cannot start" "$work/m/.ctrl/error"
check "so does status" wait_until 20 status_has "cannot start"
kill -KILL "$pid"
umount -l "$work/m"; unset "mounted[m]"
all_have_ended() { process_gone "$pid" && ! node "$work/$1"; } # A restarted node may still hold the directory's lock.
check "the mount and its node end" wait_until 20 all_have_ended data
start -o "data=$work/data" 2>"$work/stderr"
check_same "a new mount fails" $? 32
check "and says why: $(<"$work/stderr")" grep -q "cannot start" "$work/stderr"

# The controller loses its whole log, and with it the group.
start -o "data=$work/third" && echo kept >"$work/m/f" || die "the third store does not work"
log=$(echo "$work"/third/node/replicas/0-*/wal)
has_sealed_entry() { [ "$(od -An -tu8 -j 24 -N 8 "$log/seal")" -gt 0 ]; } # See store/wal/seal.h.
wait_until 20 has_sealed_entry || die "the controller's log is not sealed"
node_pid[1]=$(node "$work/third")
kill -KILL "${node_pid[1]}" "$pid"
umount -l "$work/m"; unset "mounted[m]"
wait_until 20 all_have_ended third && wait_until 20 process_gone "${node_pid[1]}" || die "the third store does not end"
truncate -s 0 "$log"/*.wal
check "--salvage is accepted" "$rgkvd" --data "$work/third/node" --salvage --yes
check "the salvaged store mounts" start -o "data=$work/third"
check_same "and has its files" "$(cat "$work/m/f")" kept
done_testing
