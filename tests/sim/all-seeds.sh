#!/bin/sh
# make check-seeds: the random runs that together must reach every fault, operation and verb.
set -eu
sim=${top_builddir:-.}/rgkv-sim
"$sim" --seeds 1..160 --seconds 6
# Some scenarios choose their case by the seed modulo 2 or 3, and checks/scenarios.sh runs only seed 2.
"$sim" --scenario all --seeds 3
