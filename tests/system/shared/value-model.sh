#!/bin/bash
# A value is one Put (P154): bash, dash, Python, cp and tar write a few shared names on two mounts, beside readers,
# listings, snapshots, renames, transactions and watches, while limits come and go, shards move and nodes are killed
# (value_model.py). Every read is one whole value, and none is stale (value_model_history.py has the exceptions).
#     SEEDS="7 8"        these seeds; RGKVFS_FULL=1 runs 30. A seed repeats the steps of each program, not their timing.
. "${top_srcdir:-.}/tests/lib/cluster-lib.sh" || exit 1
[ -z "${RGKVFS_FULL:-}" ] || : "${SEEDS:=$(seq 30)}"
: "${SEEDS:=1}"
limit $((100 + 300 * $(wc -w <<<"$SEEDS")))

nodes_start 3
mount_start a hard && join_all 101 && join_all 102 && mount_start b hard || exit 1

# The nodes belong to this shell, so the model asks it to find and to restart a victim.
model() {
    local pid request which victim
    # shellcheck disable=SC2086
    python3 -m value_model "$work" $SEEDS 3>"$work/requests" <"$work/answers" &
    pid=$!
    while read -r -u 3 request which; do
        case $request in
        leader) victim=$(leader_of "$which") ;;
        node) victim=$which ;;
        restart) must wait_until 20 node_gone "$victim" && node_again "$victim" 3<&- 4>&- ;;
        esac
        echo "${node_pid[$victim]}" >&4
    done 3<"$work/requests" 4>"$work/answers"
    wait "$pid"
}

must mkfifo "$work/requests" "$work/answers"
check "the model holds" model
done_testing
