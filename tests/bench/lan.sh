#!/bin/bash
# Times a volume as a disk: three machines with gigabit links, TLS, and data beyond the caches. ext4, MooseFS and
# GlusterFS take turns with the volume. The script prints a table of rates and costs. Progress goes to stderr.
#
#     lan.sh [--quick] [--rows ROW,ROW…] [OPTION…] [SYSTEM…]       `lan.sh --help` lists rows, systems and options
#
# It needs root, loop devices, and 40 GB in $TMPDIR: apt-get install fio postgresql, and the peers of everyday.sh.
# The machines share this host's processors and its disk, so compare only figures of one run.
. "${top_srcdir:-.}/tests/lib/own-net.sh"
. "${top_srcdir:-.}/tests/lib/lib.sh" || exit 1

chmod 755 "$work" # The nodes and PostgreSQL run as other users.
for directory in /usr/lib/postgresql/*/bin; do PATH=$directory:$PATH; done
# All processes, mounts, loop devices and links end with the namespaces of this process, which lib.sh's trap kills.
LAN_WORK=$work LAN_BUILD=$builddir PYTHONDONTWRITEBYTECODE=1 \
    sh "$top_srcdir/tests/isolate.sh" "$top_srcdir/tests/bench/lan.py" "$@" &
mount_pids+=($!)
wait $!
