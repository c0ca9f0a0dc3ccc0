#!/bin/bash
# Scenarios like those of shardkv.sh: groups join, leave and crash while one process for each key appends.
#
#     tests/system/raft/shardkv-concurrent.sh [S5 ...]
. "${top_srcdir:-.}/tests/lib/scenario-lib.sh"

scenario S5 Concurrent1 60
S5() {
    node_options=(--snapshot-bytes 100)
    shardkv_start
    join 100
    keys_choose 1
    keys_put
    appenders_start 10
    join 101
    appenders_progress 200
    join 102
    appenders_progress 200
    leave 100
    group_crash 100
    group_crash 101
    group_crash 102
    check "nobody is served by the dead" wait_until 20 all_wait
    leave 102
    group_start 100 101 102
    appenders_progress 20
    join 100
    leave 101
    appenders_progress 200
    join 101
    appenders_progress 200
    settled a
    appenders_progress 20
    appenders_stop
}

scenario S6 Concurrent2 90
S6() {
    node_options=(--snapshot-bytes -1)
    shardkv_start
    join 101
    join 100
    join 102
    keys_choose 1
    keys_put
    appenders_start 50
    leave 100
    leave 102
    settled a && appenders_progress 100
    join 100
    join 102
    leave 101
    settled a && appenders_progress 100
    join 101
    leave 100
    leave 102
    settled a && appenders_progress 100
    group_crash 101 102
    check "nobody is served by the dead" wait_until 20 all_wait
    group_start 101 102
    appenders_progress 100
    appenders_stop
    check_same "all is on 101" "$(shards_at 101)" "0 1 2 3 4 5 6 7 8 9"
}

scenarios_main "$@"
