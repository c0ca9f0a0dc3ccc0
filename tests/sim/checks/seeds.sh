#!/bin/sh
# Random runs. A run that is repeated must be the same. ../all-seeds.sh has enough seeds to reach everything.
set -eu
sim=${top_builddir:-.}/rgkv-sim
last=10
[ -z "${RGKVFS_FULL:-}" ] || last=200
"$sim" --seeds 1..$last --seconds 6
"$sim" --seeds 1..3 --seconds 6 --twice
