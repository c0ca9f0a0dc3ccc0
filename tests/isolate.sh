#!/bin/sh
# Runs one test for `make check`. A test of daemons or mounts gets a network and a mount namespace of its own, so that
# it can run beside others: no other test takes the port of a node that is down, or keeps a copy of one of its mounts.
#
#   tests/isolate.sh TEST [ARGUMENT…]
case $1 in
*tests/fuse/programs.sh | *tests/cluster/recipes-programs.sh) exec "$@" ;; # They install packages.
*tests/cluster/*.sh | *tests/fuse/*.sh | *tests/bench/*.sh) ;;
*) exec "$@" ;;
esac
unshare --net --mount ip link set lo up 2>/dev/null || exec "$@"
# The new namespace drops its copies of the machine's rgkvfs mounts: a copy keeps the daemon alive after an unmount.
exec unshare --net --mount --propagation private sh -c \
    'umount --all --lazy --no-canonicalize --types fuse.rgkvfs; ip link set lo up && exec "$@"' sh "$@"
