#!/bin/bash
# A program's mapped memory in a volume never reverts to older contents, even after a limit, an outage, a time-out or an
# abort (V10).
. "${top_srcdir:-.}/tests/lib/volume-cases-lib.sh" || exit 1
limit 180
one_group
mapped_cases() {
    cases "$work/$1" "$m/$1" "${node_pid[@]}" <"$top_srcdir/tests/system/volume/volume_mapped.py"
}

volume_start plain plain
CASES='*_limit*' check "at a limit" mapped_cases plain
volume_start strict strict timeout=2,commit=write
CASES='*_outage*' check "in an outage" mapped_cases strict

# A byte in each unit of allocation uses the overdraft up quickly.
CASES='*_overdraft*' check "beyond the overdraft" mapped_cases plain
check "the unmount gives the reason" says 1 "overdraft of 64 MiB" "$rgkvfs" umount "$work/plain"
unset "mounted[plain]"
volume_start plain plain wait=0
check "a new mount deletes" rm -r "$work/plain"/case*
check "and writes again" dd if=/dev/zero of="$work/plain/new" bs=64k count=1 conv=fsync status=none
done_testing
