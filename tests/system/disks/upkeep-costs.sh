#!/bin/bash
# The cost of an event follows the trouble, and not the size of the store. upkeep_costs.py lists the events.
#
#     upkeep-costs.sh     with 12 and 120 MiB of photos; RGKVFS_FULL=1: 45 and 450 MiB. ONLY='*flip*' selects events.
. "${top_srcdir:-.}/tests/lib/lib.sh" || exit 1
. "$top_srcdir/tests/lib/free-space-lib.sh"

if [ $# = 1 ]; then # One size, with a loopback device of its own.
    limit $((400 + $1))
    for i in 1 2 3 4; do
        mount --mkdir -t tmpfs -o size=$((400 + 3 * $1))m tmpfs "$work/disk$i" || skip "no tmpfs"
        mounted[disk$i]=1
    done
    RGKVD=$rgkvd RGKVFS=$rgkvfs with_dictated_space python3 -B -m upkeep_costs "$1" "$work"
    exit
fi

unshare --net --mount --pid --fork true || skip "no namespaces, so the bytes of other programs would count"
mib=12
[ -z "${RGKVFS_FULL:-}" ] || mib=45
check "the same limits hold at both sizes" xargs -n 1 -P 2 "$top_srcdir/tests/isolate.sh" "$0" <<<"$mib $((10 * mib))"
done_testing
