#!/bin/bash
# A cluster of release 0.8.0 loses a majority, and the survivor runs this release. Nodes 1 to 3 have the controller and
# group 101, and nodes 4 to 6 have group 102. So no node has a boot epoch of the other three.
#
# `make check-upgrades` builds the old release and runs this. RGKVFS_OLD names another directory with that build.
. "${top_srcdir:-.}/tests/lib/cluster-lib.sh" || exit 1
old=$(realpath -m "${RGKVFS_OLD:-$builddir/releases/0.8.0}")
[ -x "$old/rgkvd" ] || skip "release 0.8.0 is not built in $old"
limit 240
node_extra[2]="--snapshot-bytes 1024" # Its controller has the members in the table, and not in the log.
rgkvd=$old/rgkvd nodes_start 6 3 8
mount_start a "timeout=40" || exit 1
m=$work/a
join_group 101 1 2 3 && join_group 102 4 5 6 || exit 1
for i in $(seq 20); do echo "$i" >"$m/file$i"; done

addrs() { for i; do echo "${node_addr[$i]}"; done | paste -sd,; }
# lost SURVIVOR ADDRESSES [OPTION...]
lost() { "$rgkvd" --data "$work/node$1" --lost "${@:2}" >"$work/lost"; }
warns_of() { grep WARNING "$work/lost" | grep -qF "${node_addr[$1]}"; }
files_of() { find "$work/node$1/replicas" -printf '%p %s %T@\n' | sort; }
has_all_files() { [ "$(cat "$m"/file* | wc -l)" = 20 ]; }
is_level() { [ "$(cat "$m"/.ctrl/groups/*/members | grep -c 'behind=0\b')" = 9 ]; }
# A report is up to a second old, so the nodes must have everything in two of them.
have_everything() { is_level && sleep 1.2 && is_level; }

# ---- the survivor of the controller finds the other group in the controller's copy ----

check "all nodes have everything" wait_until 30 have_everything
for i in 1 2 3; do node_kill $i; done
before=$(files_of 1)
check "--lost reads the controller's copy" lost 1 "$(addrs 2 3)"
for i in 4 5 6; do check "and warns of node $i" warns_of $i; done
check_same "it changes no file" "$(files_of 1)" "$before"
check "--lost reads a controller's table" lost 2 "$(addrs 1 3)"
for i in 4 5 6; do check "and warns of node $i" warns_of $i; done
for i in 4 5 6; do node_kill $i; done
check "these nodes can be named as lost, too" lost 1 "$(addrs 2 3 4 5 6)"
check_fails "which ends the warning" grep WARNING "$work/lost"

# ---- the survivor of a group finds the controllers ----

check "--lost on the survivor of group 102" lost 4 "$(addrs 5 6)"
for i in 1 2 3; do check "warns of node $i" warns_of $i; done
for i in 1 2 3; do node_again $i; done
check "--upgraded is accepted" lost 4 "$(addrs 5 6)" --upgraded --yes
check_fails "and ends the warning" grep WARNING "$work/lost"
node_again 4
check "the lost nodes do not hold the recovery back" wait_until 60 status_says "in a recovery by group 102"
check "all files are served" has_all_files
done_testing
