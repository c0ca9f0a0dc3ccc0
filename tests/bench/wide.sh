#!/bin/bash
# Times many features once, at two sizes, to find the costs that no other benchmark looks at. It prints a table that is
# sorted by the ratio to MooseFS, or to ext4 where that is the only rival, and is no part of `make check`.
#
#     wide.sh [SMALL LARGE [PATTERN]]      the numbers of files, by default 200 and 20000, and a pattern for the rows
#
# Three nodes run with their defaults. Each row uses a new mount, so its cache is cold. MooseFS is left out unless it is
# installed (everyday.sh). wide.py has the rows.
. "${top_srcdir:-.}/tests/lib/own-net.sh"
. "${top_srcdir:-.}/tests/lib/fault-lib.sh" || exit 1
. "$top_srcdir/tests/bench/everyday-peers.sh" || exit 1
limit 7200
ip link set lo up
chmod 755 "$work" # Some rows run as another user.
nodes_start 3 3 256
join_nodes 101 1 2 3 || exit 1
mount_start writer allow_other || exit 1
mkdir "$work/ext4" "$work/reader"
! moosefs_is_installed || moosefs_start moose || die "MooseFS does not start"
PATH=$(dirname "$(realpath "$rgkvfs")"):$PATH python3 -B "$top_srcdir/tests/bench/wide.py" "$work" "$controllers" "$@"
