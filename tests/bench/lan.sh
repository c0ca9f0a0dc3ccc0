#!/bin/bash
# Times a volume as a disk: three machines with gigabit links, TLS, and data beyond the caches. ext4, MooseFS and
# GlusterFS take turns with the volume. The script prints a table of rates and costs. Progress goes to stderr.
#
#     lan.sh [--quick] [--rows ROW,ROW…] [OPTION…] [SYSTEM…]       `lan.sh --help` lists rows, systems and options
#
# It needs root, loop devices, and 50 GB in $TMPDIR: apt-get install fio postgresql, and the peers of everyday.sh.
# The machines share this host's processors and its disk, so compare only figures of one run.
#
# The nodes have the command line and the environment of rgkvd.service, and a user of their own, but not the unit's
# sandbox. The script checks the role of the client's node (--client) before and after each measurement.
#
#     processor time   All servers and mounts of a system, with their system calls and idle timers. Not fio, PostgreSQL
#                      or the kernel's threads.
#     busiest link     One direction of one machine's link, before TCP is cut into frames. The frames' headers take
#                      4.4 % of a link, so no write exceeds 95.6 %.
#     busiest disk     All writes to one machine's block device, with ext4's journal, until the disks are idle. A file
#                      of a few MiB reaches only a node's log in that time, and the trims after the last write are left
#                      out.
#
# Bytes hardly depend on the load of the host, but rates and processor times do. The bytes for a transaction depend on
# pgbench's rate, so --tps gives all systems the same rate. PostgreSQL gets only 16 MB of buffers, and its tables and
# the servers' files leave the page cache every two seconds.
#
# `--rows guest` uses four images, and compares each with a local file afterwards. The first three get the three kinds
# of reads, and then the mixed load. `--images` selects some: `lan.sh --rows guest --images aged shared gluster`.
#
#     fresh            Written once, in sequence. Each round of the mixed load then overwrites 0.5 % of its blocks.
#     aged             A third of its blocks of 4 KiB are overwritten at random before the first read.
#     compressible     Like fresh, but its data compress to about half, like a guest's system files.
#     writes           Begins like fresh, and gets the loads that only write.
. "${top_srcdir:-.}/tests/lib/own-net.sh"
. "${top_srcdir:-.}/tests/lib/lib.sh" || exit 1

chmod 755 "$work" # The nodes and PostgreSQL run as other users.
for directory in /usr/lib/postgresql/*/bin; do PATH=$directory:$PATH; done
# All processes, mounts, loop devices and links end with the namespaces of this process, which lib.sh's trap kills.
LAN_WORK=$work LAN_BUILD=$builddir PYTHONDONTWRITEBYTECODE=1 \
    sh "$top_srcdir/tests/isolate.sh" "$top_srcdir/tests/bench/lan.py" "$@" &
mount_pids+=($!)
wait $!
