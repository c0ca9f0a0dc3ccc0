#!/bin/bash
# In a volume, reads that miss the page cache run concurrently, and the mount reuses its memory for them.
. "${top_srcdir:-.}/tests/lib/volume-cases-lib.sh" || exit 1
limit 180
one_group
volume_start v v
reads() { python3 "$top_srcdir/tests/system/volume/volume_reads.py" "$1" "$work/v" "${@:2}"; }

check "16 direct reads of one file run at once" reads direct "${node_pid[@]}"
check "so do buffered ones" reads buffered "${node_pid[@]}"
# The sanitizers replace the allocator, so their builds skip this check.
sanitized || check "a long read reuses the heap" reads long "$(mount_pid v)"
done_testing
