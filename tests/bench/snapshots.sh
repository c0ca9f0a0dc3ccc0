#!/bin/bash
# What snapshots cost: puts, reads and memory. It takes about five minutes, needs a quiet machine, and is no part of
# `make check`. Each line has a figure and its target (snapshots.py).
#
#     snapshots.sh [ROUNDS [SECONDS]]     default: the median of 7 rounds of 3 s
#
# Puts are compared with those of release 0.16.0 without snapshots (figures-lib.sh). ONLY='puts reads memory'
# selects parts, and MANY=N takes N snapshots in place of 1,000.
set -- "${1:-7}" "${2:-3}"
baseline=0.16.0
. "${top_srcdir:-.}/tests/bench/figures-lib.sh" || exit 1

# describe FIRST_NODE MOUNT: the controllers, the mount and the processes of a cluster.
describe() { echo "$controllers $work/$2 ${node_pid[$1]} ${node_pid[$(($1 + 1))]} ${node_pid[$(($1 + 2))]}"; }
old_cluster_begin
before=$(describe 4 old)
cluster_begin 1 plain
plain=$(describe 1 plain)
cluster_begin 7 with
with=$(describe 7 with)
mkdir "$work/fresh"
mounted[fresh]=1
python3 -B "$top_srcdir/tests/bench/snapshots.py" "$builddir/tests/bench/rgkv-bench" "$rgkvfs" "$work/fresh" \
    "$before" "$plain" "$with"
