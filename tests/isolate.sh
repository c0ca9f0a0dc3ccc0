#!/bin/sh
# Runs one test for `make check`. A test of daemons or mounts gets network, mount and pid namespaces of its own, so
# that it can run beside others: no other test takes the port of a node that is down, keeps a copy of one of its mounts,
# or gets the id of a process that it has ended and will signal again.
#
#   tests/isolate.sh TEST [ARGUMENT…]
case $1 in
*tests/long/needrestart.sh | *tests/long/ordinary-days.sh | *tests/long/csi-*) exec "$@" ;; # They download packages.
*tests/long/programs.sh | *tests/long/recipes-programs.sh | *tests/long/plugin-*) exec "$@" ;; # They install packages.
# These install packages, and download a kernel.
*tests/long/guests.sh | *tests/long/file-systems.sh | *tests/long/virtiofs.sh) exec "$@" ;;
*tests/long/nfs.sh | *tests/long/samba-address.sh | *tests/long/lxc.sh) exec "$@" ;; # They install their servers.
*tests/long/install.sh) exec "$@" ;; # It downloads Debian 13.
*tests/long/mixed-cluster.sh | *tests/long/small-memory.sh) exec "$@" ;; # They download a system for arm64.
# These download, and then call themselves with an argument.
*tests/long/newest-libraries.sh | *tests/long/backup-s3.sh) [ $# != 1 ] || exec "$@" ;;
*tests/system/machines/readme.sh) [ -z "${RGKVFS_FULL:-}" ] || exec "$@" ;; # Its long form downloads Docker.
*tests/smoke/* | *tests/system/* | *tests/releases/* | *tests/long/* | *tests/bench/*) ;;
*) exec "$@" ;;
esac
namespaces="--net --mount --propagation private --pid --fork --kill-child --mount-proc"
# shellcheck disable=SC2086
unshare $namespaces ip link set lo up 2>/dev/null || exec "$@"
# The new namespace drops its copies of the machine's rgkvfs mounts: a copy keeps the daemon alive after an unmount.
# The sockets in /run/rgkvfs are named by device numbers, which the kernel passes from one test to the next.
# The shell stays as process 1, to reap the daemons. It reaps during the last sleep, so their processor time counts.
# shellcheck disable=SC2086
exec unshare $namespaces sh -c '
    umount --all --lazy --no-canonicalize --types fuse.rgkvfs
    mount --mkdir=0700 -t tmpfs -o mode=0700 tmpfs /run/rgkvfs && ip link set lo up && "$@"
    status=$?
    sleep 0.1
    exit $status' sh "$@"
