#!/bin/bash
# A default mount can be shared again through bindfs and mergerfs: a file that is opened after a change shows that
# whole change, even while an earlier reader has it open (follow_layers.py). tests/long/virtiofs.sh has virtiofsd.
#     TARGETS=ext4       some of "shared ext4"; RGKVFS_FULL=1 runs both, to check the test itself
. "${top_srcdir:-.}/tests/lib/cases-lib.sh" || exit 1
[ -z "${RGKVFS_FULL:-}" ] || : "${TARGETS:=shared ext4}"
limit 200
before_cleanup() { umount -l "$work/layer" 2>/dev/null; }

# through LAYER OPTIONS: runs the cases on that layer. It keeps its page cache, but no names and attributes, which would
# hide a change for a second on any file system.
through() {
    has "$1" "the cases through $1" || return 0
    "$1" -o "$2,attr_timeout=0,entry_timeout=0" "$lower" "$work/layer" || die "$1 does not start"
    check "the cases through $1: $target" cases "$work/layer" "$other" \
        <"$top_srcdir/tests/system/shared/follow_layers.py"
    must umount "$work/layer"
}

mkdir "$work/layer"
for target in ${TARGETS:-shared}; do
    case $target in
    shared) one_group && mount_start lower && mkdir "$m/media" && lower=$work/lower/media other=$m/media ;;
    ext4) ext4_start && lower=$ext4 other=$ext4 ;;
    *) false ;;
    esac || die "no target $target"
    through mergerfs cache.files=partial,minfreespace=0
    through bindfs no-allow-other
    [ -z "${RGKVFS_FULL:-}" ] || through bindfs no-allow-other,multithreaded
done
done_testing
