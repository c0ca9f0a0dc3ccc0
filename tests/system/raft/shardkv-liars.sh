#!/bin/bash
# The scenarios of shardkv-net.sh in which a controller lies, or belongs to another cluster.
exec "$(dirname "$0")/shardkv-net.sh" S14 S14F
