#!/bin/sh
# Every scenario: those of raft, the controller and the sharded store, and those of all that is built on them.
set -eu
seeds=2 # ../all-seeds.sh runs seed 3.
[ -z "${RGKVFS_FULL:-}" ] || seeds=1..200
"${top_builddir:-.}/rgkv-sim" --scenario all --seeds $seeds
# Each of these seeds draws another cluster and other troubles.
"${top_builddir:-.}/rgkv-sim" --scenario GU1 --seeds 1..28
# With this seed, a move, an election and a restart all disturb one check of a verification.
"${top_builddir:-.}/rgkv-sim" --scenario V1 --seeds 27
# With this seed, the status is read while a write is on its way to a waiting successor.
"${top_builddir:-.}/rgkv-sim" --scenario F18 --seeds 36
# With this seed, the first order to a relay queues behind entries that are acknowledged meanwhile.
"${top_builddir:-.}/rgkv-sim" --scenario MS2 --seeds 150
# With this seed, the owner's reads wait for a dead reader to answer a recall, while no change is in flight.
"${top_builddir:-.}/rgkv-sim" --scenario W17 --seeds 196
