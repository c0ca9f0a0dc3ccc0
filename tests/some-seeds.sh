#!/bin/sh
# A short run of the simulator, for builds with sanitizers. tests/sim/checks has the longer ones.
set -eu
sim=${top_builddir:-.}/rgkv-sim
last=48
[ -z "${RGKVFS_FULL:-}" ] || last=160 # The seeds of tests/sim/checks/seeds.sh, which reach every fault and operation.
"$sim" --seeds 1..$last --seconds 6
"$sim" --scenario all --seeds 1
