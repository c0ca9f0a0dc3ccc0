#!/bin/bash
# Data directories are damaged under load, and no acknowledged write is lost. bad_files.py says what a seed does.
#
#     SEEDS="$(seq 200)" JOBS=6 tests/system/disks/bad-files.sh
. "${top_srcdir:-.}/tests/lib/lib.sh" || exit 1

if [ $# = 1 ]; then # One seed, in its own namespaces.
    limit 400
    for i in 1 2 3 4; do
        mount --mkdir -t tmpfs -o size=320m tmpfs "$work/disk$i" || skip "no tmpfs"
        mounted[disk$i]=1
    done
    RGKVD=$rgkvd RGKVFS=$rgkvfs SICK_DISK=$builddir/tests/tools/sick-disk python3 -B -m bad_files "$1" "$work"
    exit
fi

# In order: a running node loses all its copies; an extent is damaged; a log loses its end; all members have bad rows.
seeds="2 6 375 4"
[ -z "${RGKVFS_FULL:-}" ] || seeds=$(seq 30)
check "all seeds pass" xargs -n 1 -P "${JOBS:-3}" "$top_srcdir/tests/isolate.sh" "$0" <<<"${SEEDS:-$seeds}"
done_testing
