#!/bin/bash
# A scenario like those of shardkv.sh: the replicas of a group that has left are deleted on every node.
. "${top_srcdir:-.}/tests/lib/scenario-lib.sh"

# How many replicas of which group are on disk; a group that left is to be gone from every node.
gids_on_disk() { ls -d "$work"/node*/replicas/10* | sed 's|.*/||; s|-.*||' | sort | uniq -c | xargs; }
gids_on_disk_are() { [ "$(gids_on_disk)" = "$1" ]; }

scenario S11 Challenge1Delete 120
S11() {
    local round
    node_options=(--snapshot-bytes 1)
    shardkv_start
    join 100
    keys_choose 3
    keys_put 75000
    for round in 1 2; do
        join 101 && leave 100 && join 102
        settled a
        keys_check "round $round"
        check "100 is collected on every node" wait_until 20 gids_on_disk_are "3 101 3 102"
        leave 101 && join 100 && leave 102
        settled a
        keys_check "round $round, back"
        check "101 and 102 are collected on every node" wait_until 20 gids_on_disk_are "3 100"
    done
    check_same "all is on 100" "$(shards_at 100)" "0 1 2 3 4 5 6 7 8 9"
    join 101 102
    settled a
    keys_check "in the end"
}

scenarios_main "$@"
