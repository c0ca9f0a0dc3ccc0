#!/bin/sh
# Every scenario: those of raft, the controller and the sharded store, and those of all that is built on them.
set -eu
seeds=2 # ../all-seeds.sh runs seed 3.
[ -z "${RGKVFS_FULL:-}" ] || seeds=1..200
# A name must select one function. The relay scenarios run each of these two with three and with five members.
shared=$("${top_builddir:-.}/rgkv-sim" --list | awk '{ print $2 }' | sort | uniq -d | xargs)
[ "$shared" = "fills_the_link relay_is_passed_by" ] || { echo "several scenarios have these names: $shared" && exit 1; }
"${top_builddir:-.}/rgkv-sim" --scenario all --seeds $seeds
# Each of these seeds draws another cluster and other troubles.
"${top_builddir:-.}/rgkv-sim" --scenario any_troubles --seeds 1..28
# With this seed, a move, an election and a restart all disturb one check of a verification.
"${top_builddir:-.}/rgkv-sim" --scenario equal_replicas --seeds 27
# With this seed, the status is read while a write is on its way to a waiting successor.
"${top_builddir:-.}/rgkv-sim" --scenario replacement_gives_way --seeds 36
# With this seed, the first order to a relay queues behind entries that are acknowledged meanwhile.
"${top_builddir:-.}/rgkv-sim" --scenario shares_machines --seeds 150
# With this seed, the owner's reads wait for a dead reader to answer a recall, while no change is in flight.
"${top_builddir:-.}/rgkv-sim" --scenario steady_writer_beside_dead_reader --seeds 196
