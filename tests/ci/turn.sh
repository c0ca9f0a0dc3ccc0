#!/bin/sh
# Prints "TURN BASE" for the clone in the current directory. TURN chooses CI's share of the costly tests. What differs
# from the commit BASE counts as changed. Fails outside a clone.
#
# CI sees only a fresh clone, so the history must say which run this is. A commit starts a new turn if its time is more
# than three hours away from that of the current turn's first commit:
#
#   commits   oo ooo  o o      oo o   ooo o             o  oooo oo
#   turns     |-- 7 ------|    |-- 8 ------|            |-- 9 ------|
#                                   BASE                        HEAD
#
# So a push with up to three hours of work advances the turn by at most one, however many commits it has and however
# long the pause before it was. A quick correction of a failed run mostly stays in its turn, and meets the same tests.
# BASE is the last commit that is more than three hours older than HEAD, so it lies before such a push.
set -eu
[ -e .git ] || { echo "this is no clone: there is no history" >&2; exit 1; }
git log --first-parent --reverse --format='%ct %H' | awk -v window=$((3 * 3600)) '
    NR == 1 || $1 > began + window || $1 < began - window { turn++; began = $1 }
    { time[NR] = $1; commit[NR] = $2 }
    END {
        if (NR == 0) exit 1
        for (base = NR; base > 1 && time[base] >= time[NR] - window; base--) continue
        print turn, commit[base]
    }'
