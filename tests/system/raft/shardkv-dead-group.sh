#!/bin/bash
# Scenarios like those of shardkv.sh: a dead group holds up only its own shards.
#
#     tests/system/raft/shardkv-dead-group.sh [S12 ...]
. "${top_srcdir:-.}/tests/lib/scenario-lib.sh"

scenario S12 Challenge2Unaffected 60
S12() {
    local key
    shardkv_start
    join 100
    keys_choose 1
    keys_put
    join 101
    settled a
    check_same "half of the shards each" "$(shards_at 100), $(shards_at 101)" "0 1 2 3 4, 5 6 7 8 9"
    for key in $(keys_of 5 6 7 8 9); do key_put "$key" 30; done
    group_crash 100
    leave 100
    check "moves says why" wait_until 10 grep -q "^0 from=100 to=101 .*group 100 does not answer" "$work/a/.ctrl/moves"
    for key in $(keys_of 5 6 7 8 9); do
        key_check "$key" "with 100 dead"
        key_put "$key" 30
        key_check "$key" "put with 100 dead"
    done
    check_same "the dead group's shards wait" "$(grep -c from=100 "$work/a/.ctrl/moves")" 5
    group_start 100
    settled a
    check_same "they arrive when it is back" "$(shards_at 101)" "0 1 2 3 4 5 6 7 8 9"
    keys_check "in the end"
}

scenario S13 Challenge2Partial 60
S13() {
    local key of_102
    shardkv_start
    join 100 101 102
    settled a
    keys_choose 1
    keys_put
    of_102=$(shards_at 102)
    check_same "a third of the shards each" \
        "$(shards_at 100) | $(shards_at 101) | $of_102 |" "0 1 2 3 | 4 5 6 | 7 8 9 |"
    group_crash 100
    leave 100 102
    for key in $(keys_of $of_102); do
        key_check "$key" "on its way past the dead"
        key_put "$key" 30
        key_check "$key" "put past the dead"
    done
    check "served as they arrive" wait_until 20 shards_at_is 101 "4 5 6 7 8 9"
    for key in $(keys_of 4 5 6 $of_102); do
        key_check "$key" "with 100 dead"
        key_put "$key" 30
        key_check "$key" "put with 100 dead"
    done
    check_same "the dead group's shards wait" "$(grep -c from=100 "$work/a/.ctrl/moves")" 4
    group_crash 102
    for key in $(keys_of $of_102); do key_check "$key" "with 102 dead too"; done
    group_start 100 102
    settled a
    check_same "they arrive when it is back" "$(shards_at 101)" "0 1 2 3 4 5 6 7 8 9"
    keys_check "in the end"
}

scenarios_main "$@"
