#!/bin/bash
# A scenario like those of shardkv.sh: all groups crash during moves, again and again, while the appends go on.
. "${top_srcdir:-.}/tests/lib/scenario-lib.sh"

scenario S7 Concurrent3 90
S7() {
    local round i
    node_options=(--snapshot-bytes 300)
    shardkv_start
    join 100
    keys_choose 1
    keys_put
    appenders_start 0
    RANDOM=7
    for round in $(seq "${RGKVFS_FULL:+6}" 2>/dev/null || seq 2); do
        join 102
        # In the first round group 101 is stopped, so its moves cannot end. The later rounds crash at random points.
        [ "$round" != 1 ] || for i in $(group_nodes 101); do node_stop "$i"; done
        join 101
        appenders_progress $((RANDOM % 300))
        group_crash 100 101 102
        [ "$round" != 1 ] || check "the groups crashed during moves" grep " to=101 " "$work/a/.ctrl/moves"
        group_start 100 101 102
        appenders_progress $((RANDOM % 300))
        leave 101
        leave 102
        appenders_progress $((RANDOM % 300))
    done
    settled a
    appenders_progress 20
    appenders_stop
    check_same "all is on 100" "$(shards_at 100)" "0 1 2 3 4 5 6 7 8 9"
}

scenarios_main "$@"
