#!/bin/sh
# A short run of the simulator, for builds with sanitizers. tests/sim/checks has the longer ones.
set -eu
sim=${top_builddir:-.}/rgkv-sim
"$sim" --seeds 1..160 --seconds 6 # The seeds of tests/sim/checks/seeds.sh, which reach every fault and operation.
"$sim" --scenario all --seeds 1
