#!/bin/bash
# A cluster below the floor changes nothing until the user has agreed. It is then upgraded although a machine is dead,
# and that machine joins again later. The clusters are archives (archive-lib.sh); RELEASES names others.
. "${top_srcdir:-.}/tests/lib/own-net.sh" # The nodes need the addresses that they had.
. "${top_srcdir:-.}/tests/lib/cases-lib.sh" || exit 1
. "$top_srcdir/tests/lib/archive-lib.sh"
limit 900

contents() { (cd "$work/node1" && find . -type f ! -name lock -exec sha256sum {} + | sort); }

# is_refused OPTION…: rgkvd exits with 1 and with one line, which names the file of the agreement.
is_refused() {
    timeout 20 "$rgkvd" --data "$work/node1" "$@" >"$work/refusal" 2>&1
    [ $? = 1 ] && [ "$(wc -l <"$work/refusal")" = 1 ] && grep -F "create $work/node1/upgrade-agreed" "$work/refusal"
}

check_refusals() {
    local before
    must rm "$work/node1/upgrade-agreed"
    before=$(contents)
    check "$release: the node does not start" is_refused --listen "${node_addr[1]}" --controllers "$controllers"
    check "$release: --lost is refused too" is_refused --lost "${node_addr[2]},${node_addr[3]}" --yes
    check_same "$release: nothing has changed" "$(contents)" "$before"
    agree_to_upgrade "$work/node1"
}

# Node 2 lacks an acknowledged write, which only the other survivor can supply.
check_dead_machine() {
    node_start 2
    node_start 3
    mount_start a timeout=60 || exit 1
    check "$release: the agreement is used up" test ! -e "$work/node2/upgrade-agreed"
    check_replicated_files "$release, with a dead machine"
    node_start 1
    await_interrupted_operations
    check "$release: each group switches to today's format" wait_until 60 has_switched
    check_files "$release, after the third machine's return"
}

use_layout cluster
for release in ${RELEASES:-$(releases_below_floor 0.1.0 0.15.0)}; do
    unpack "$top_srcdir/tests/data/cluster-$release.tar.xz"
    check_refusals
    check_dead_machine
    discard_archive
done

use_layout embedded
unpack "$top_srcdir/tests/data/embedded-0.15.0.tar.xz"
"$rgkvfs" recover --data "$work/store" </dev/null >"$work/report" 2>&1
check "the recovery of a private store needs no agreement" grep -F "Nothing was changed. To do it" "$work/report"
done_testing
