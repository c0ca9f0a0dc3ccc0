#!/bin/sh
# make check-seeds: what checks/ leaves out to be quick. The random runs must reach every fault, operation and verb.
set -eu
sim=${top_builddir:-.}/rgkv-sim
"$sim" --seeds 1..240 --seconds 6
"$sim" --seeds 72002359 --seconds 6 # A removed copy stays beside a controller with one voter.
"$sim" --seeds 75000830 --seconds 6 # A group retires while a removed copy is kept.
"$sim" --seeds 120002553 --seconds 15 # The owner of a volume waits for the lease of a reader that is cut off.
"$sim" --seeds 1 --moves 13
"$sim" --scenario any_troubles --seeds 29..200
# Rare combinations that have failed, each in about one of 10,000 seeds.
while read -r seed _; do "$sim" --scenario any_troubles --seeds "$seed"; done <<'SEEDS'
700430 a recovered controller lists a kept copy as a member again
700783 a chosen copy waits for space
701795 a successor is damaged before it votes
714262 a learner appears between the inspection and the orders
717377 a waiting write reaches an old copy after its inspection
730774 the only node of a forgotten group finds the controller late
734980 a second recovery does not know a running copy
744384 a new copy leads during a rescue
744564 the survivor was leaving
745175 the survivor has a successor on its own node
SEEDS
# Some scenarios choose their case by the seed modulo 2 or 3, and checks/scenarios.sh runs only seed 2.
"$sim" --scenario all --seeds 3
