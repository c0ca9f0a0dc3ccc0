#!/bin/bash
# A cluster below the floor that has lost its quorum is upgraded and recovered. Two of its groups had members only on
# the lost machines, so the user either abandons those groups, or gets the machines back.
# The clusters are archives (archive-lib.sh); RELEASES names others.
. "${top_srcdir:-.}/tests/lib/own-net.sh" # The nodes need the addresses that they had.
. "${top_srcdir:-.}/tests/lib/cases-lib.sh" || exit 1
. "$top_srcdir/tests/lib/archive-lib.sh"
limit 900

recover() { "$rgkvfs" recover --cluster="${node_addr[1]}" --yes "$@" </dev/null; }
has_stepped_aside() { grep -q "gave this node up as lost" "$work/node$1.log"; }

recover_survivor() {
    unpack "$top_srcdir/tests/data/cluster-$release.tar.xz"
    node_start 1 # It has the longest logs.
    recover --lost "${node_addr[2]},${node_addr[3]}" >"$work/recovered"
    check "$release: the survivor is recovered, and the groups without a copy are named" test $? = 1 -a \
        "$(grep -cE '^Group (101 works|10[23] is down, and no copy can continue)' "$work/recovered")" = 3
    echo "recover ." >>"$evidence/in-flight"
    mount_start a timeout=60 || exit 1
}

abandon() { echo "$1 $1" >"$m/.ctrl/abandon"; }
check_abandoning() {
    recover_survivor
    for group in 102 103; do check "$release: group $group is abandoned" abandon $group; done
    check_replicated_files "$release, on the survivor"
    check "$release: an old file can be changed" append_to greeting
    discard_archive
}

check_return() {
    recover_survivor
    for i in 2 3; do
        node_start $i
        check "$release: node $i learns that it was given up" wait_until 60 has_stepped_aside $i
    done
    check "$release: their own groups are recovered too" recover
    await_interrupted_operations
    check_files "$release, after the return"
    discard_archive
}

use_layout cluster
for release in ${RELEASES:-$(releases_below_floor 0.1.0 0.15.0)}; do check_abandoning; done
for release in ${RELEASES:-$(releases_below_floor 0.8.0)}; do check_return; done
done_testing
