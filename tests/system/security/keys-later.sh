#!/bin/bash
# A cluster without keys gets them node by node while appends go on, and one node is rolled back on the way. At the end
# every connection needs the key, and the mount that ran all the time still works.
#
# The cluster begins with this release and --insecure, or with the build of release 0.1.0 that RGKVFS_OLD names.
. "${top_srcdir:-.}/tests/lib/own-net.sh"
. "${top_srcdir:-.}/tests/lib/fault-lib.sh" || exit 1
. "${top_srcdir:-.}/tests/lib/netns-lib.sh" || exit 1
limit 120

new=$rgkvd
rgkvd=${RGKVFS_OLD:+$(realpath "$RGKVFS_OLD")/rgkvd}
rgkvd=${rgkvd:-$new}
netns_start 3
mount_start a || exit 1
join_all 101 || exit 1
appends_start "$work/a/log" 100000
progress 50
rgkvd=$new
netns_daemon
node_options=()

# becomes I WHAT OPTION…: restarts node I with these options, and checks that the cluster goes on.
becomes() {
    local i=$1 what=$2
    shift 2
    node_kill "$i" TERM
    node_extra[$i]="$*"
    node_again "$i"
    check "node $i $what: appends go on" progress 20
    check "node $i $what: it is up" wait_until 20 all_up 3
}

for i in 1 2 3; do
    [ "$i" = 1 ] || { mkdir "$work/machine$i" && cp -p "$work/machine1/key" "$work/machine$i/key"; }
    becomes "$i" "has a key" --insecure --key "$work/machine$i/key"
done
check "a mount needs none yet" timeout 20 env RGKVFS_KEY="$work/nothing" "$tools/ctl" "$controllers" leader 101
becomes 3 "went back" --insecure
check_fails "without its key" test -e "$work/node3/key"
becomes 3 "has a key again" --insecure --key "$work/machine3/key"
cp -p "$work/machine1/key" "$RGKVFS_KEY" # The mount reads it when a node first demands a key.
for i in 1 2 3; do becomes "$i" "wants a key"; done
mkdir "$work/b"
out=$(RGKVFS_KEY=$work/nothing timeout 20 "$rgkvfs" "$controllers" "$work/b" -o timeout=5 2>&1)
check "now every mount needs one ($out)" grep -q "wants a key" <<<"$out"
appends_stop
check "no append was lost or doubled" lines_are "$work/a/log" "$(appends_done)"
check "and none failed" prints_nothing cat "$work/appends.failed"
done_testing
