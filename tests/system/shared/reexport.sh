#!/bin/bash
# With -o reexport a layer with its own page cache can share a mount again (fuse/shared/open/version.h). The layers here
# are mergerfs and bindfs; tests/long/virtiofs.sh has virtiofsd and a guest.
. "${top_srcdir:-.}/tests/lib/cases-lib.sh" || exit 1
limit 120
hold_timers
one_group
before_cleanup() { umount -l "$work/layer" 2>/dev/null; }
option() { awk -v name="$2" '$1 == name { print $2 }' "$work/$1/.ctrl/mount/options"; }
remount() { "$rgkvfs" "$controllers" "$work/$1" -o "remount,$2" 2>&1; }
announces() { "$rgkvfs" status --verbose "$m" | grep -qw "$1"; }

# through LAYER [OPTION…]: runs the cases on that layer.
through() {
    has "$1" "the cases through $1" || return 0
    must "$@" "$work/lower" "$work/layer"
    check "the cases through $1" cases "$work/layer" "$m" <"$top_srcdir/tests/system/shared/reexport.py"
    must umount "$work/layer"
}

mkdir "$work/layer"
mount_start lower reexport || exit 1
check_same "the option leaves write buffers on" "$(option lower reexport) $(option lower commit)" "1 auto"
check "the controller learns of it" wait_until 20 announces reexport
through mergerfs -o cache.files=partial,minfreespace=0
must "$rgkvfs" upgrade "$work/lower"
through bindfs

check "a remount may repeat the option" remount lower reexport,hard
check_same "a remount cannot add it" "$(remount "${m##*/}" reexport | grep -c 'cannot add the option reexport')" 1
check_same "a default mount lacks it" "$(option "${m##*/}" reexport)" 0
mount_start volume volume=disk,reexport || exit 1
check_same "a volume accepts it" "$(option volume reexport)" 1
done_testing
