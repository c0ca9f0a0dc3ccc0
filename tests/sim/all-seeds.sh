#!/bin/sh
# make check-seeds: the random runs that together must reach every fault, operation and verb.
set -eu
sim=${top_builddir:-.}/rgkv-sim
"$sim" --seeds 1..160 --seconds 6
"$sim" --scenario all --seeds 3 # Some scenarios choose their case by the seed modulo 2 or 3; checks/scenarios.sh has 2.
