#!/bin/sh
# Each party of a shard's move crashes at every 53rd step of it. RGKVFS_FULL=1: at every step of three moves.
set -eu
seeds=1 stride=53
[ -z "${RGKVFS_FULL:-}" ] || seeds='1 2 3' stride=1
for seed in $seeds; do
    "${top_builddir:-.}/rgkv-sim" --seeds "$seed" --moves $stride
done
