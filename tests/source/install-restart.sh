#!/bin/sh
# When fuse/install.sh may restart a node, and when that node has caught up, for made-up views of a cluster.
set -eu
for script in node restart; do . "${top_srcdir:-.}/fuse/install/machine/$script.sh"; done
bad=0 node=1 release=2 own=" version=2 age_us=5"
find_node() { :; }

# view_of MEMBER…: the members of group 101 get the nodes 1, 2 and so on. A member is a state, or has further fields.
view_of() {
    n=0
    for member; do
        n=$((n + 1))
        echo "groups/101/members:$n addr=m$n node=$n role=voter applied=50 state=$member"
    done
}
# expect FUNCTION WHY JSON MEMBER…: an empty WHY means success.
expect() {
    check=$1 wanted=$2 view="json:$3" goals=
    shift 3
    view=$(summarize_json && view_of "$@")
    if $check; then why=; else why=${why:-no reason}; fi
    [ "$why" = "$wanted" ] || { echo "FAIL: $check for $*: got \"$why\", wanted \"$wanted\"" && bad=1; }
}
can_lose() { echo "\"survives\":{\"101\":$1}"; }
full() { echo "$(can_lose "$1"),{\"kind\":\"disk_full\",\"state\":\"degraded\",\"machine\":\"$2\"}"; }
needs="group 101 needs this node"
far="follower done_bytes=0 total_bytes=104857600"

expect can_restart "" "$(can_lose 1)" leader follower follower
expect can_restart "$needs, m3 is silent" "$(can_lose 0)" leader follower silent
expect can_restart "$needs, m3 is far behind" "$(can_lose 1)" leader follower "$far"
expect can_restart "$needs, m3 has the problem disk_full" "$(full 1 m3)" leader follower follower
expect can_restart "$needs" "$(can_lose 0)" leader follower follower
expect can_restart "" "$(full 0 m1)" follower leader follower
expect can_restart "$needs, m3 is silent" "$(full 0 m1)" follower leader silent
expect can_restart "" "$(can_lose 0)" "$far" leader follower
expect can_restart "" "$(can_lose 1)" leader follower follower follower silent
expect can_restart "$needs, m4 is silent, m5 is silent" "$(can_lose 0)" leader follower follower silent silent
expect can_restart "" "$(can_lose 0)" leader "follower role=learner"
expect can_restart "" "$(can_lose 0)" "follower role=learner" leader follower silent

expect has_caught_up "" "" follower leader
expect has_caught_up "" "" "follower role=learner done_bytes=7 total_bytes=7" leader
expect has_caught_up "group 101 has 10 entries to go" "" "follower applied=40" leader
expect has_caught_up "group 101 has 100 MiB to go" "" "$far" leader
expect has_caught_up "the member of group 101 is silent" "" silent leader
expect has_caught_up "group 101 has 100 MiB to go" "" "$far change=joining" leader
view=$(echo "machines:grow on" && echo "$view")
has_caught_up || { echo "FAIL: the upgrade waits for a step of growth: $why" && bad=1; }
for own in " version=1 age_us=5" " version=2 age_us=2000000"; do
    expect has_caught_up "the node has not reported release 2 yet" "" follower leader
done
exit $bad
