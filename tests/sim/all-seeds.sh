#!/bin/sh
# make check-seeds: what checks/ leaves out to be quick. The random runs must reach every fault, operation and verb.
set -eu
sim=${top_builddir:-.}/rgkv-sim
"$sim" --seeds 1..160 --seconds 6
"$sim" --seeds 1 --moves 13
"$sim" --scenario GU1 --seeds 29..200
# A kept copy is a member again; a chosen copy waits for space; a successor is damaged before it votes (twice); a
# learner appears between the inspection and the orders; a waiting write reaches an old copy after its inspection;
# the only node of a forgotten group finds the controller late.
for seed in 700430 700783 701795 702773 714262 717377 730774; do "$sim" --scenario GU1 --seeds $seed; done
# Some scenarios choose their case by the seed modulo 2 or 3, and checks/scenarios.sh runs only seed 2.
"$sim" --scenario all --seeds 3
