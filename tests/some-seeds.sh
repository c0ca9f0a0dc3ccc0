#!/bin/sh
# A short run of the simulator, for builds with sanitizers. tests/sim/checks has the longer ones.
set -eu
sim=${top_builddir:-.}/rgkv-sim
"$sim" --seeds 1..100 --seconds 6 # These reach every fault and operation. The simulator checks that from 100 seeds on.
"$sim" --scenario all --seeds 1
