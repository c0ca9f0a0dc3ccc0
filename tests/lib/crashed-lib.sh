# shellcheck shell=bash
# The cluster whose data directories are in crashed-0.8.0.tar.gz, and its names. Source it after cases-lib.sh.
archive=$(realpath "$top_srcdir/tests/data")/crashed-0.8.0.tar.gz
node_addr=([1]=127.0.0.1:7461 [2]=127.0.0.1:7462 [3]=127.0.0.1:7463)
controllers=${node_addr[1]},${node_addr[2]},${node_addr[3]} shards=4 n_nodes=3
kinds="one-shard two-shards"
# Two names with equal hashes (tests/unit/colliding_names.h).
one=$'name\xde\xd4\x6d\xe9\x83\x90\x97\xdb00000001' other=$'name\xde\xd4\x6d\xe9\x83\x90\x97\xdb00000002'

ip link set lo up || skip "no loopback"
nodes_as_another_user
export RGKVFS_KEY

remove_data() { find "$work"/node[123] -mindepth 1 -delete; }
