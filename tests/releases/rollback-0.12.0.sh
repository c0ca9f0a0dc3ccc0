#!/bin/bash
# Mounts of release 0.12.0 know no rollbacks. If a volume's rollback is unfinished, they can neither mount that volume
# nor write to it.
#
# `make check-upgrades` builds the old release and runs this. RGKVFS_OLD names another directory with that build.
. "${top_srcdir:-.}/tests/lib/rollback-lib.sh" || exit 1
old=$(realpath -m "${RGKVFS_OLD:-$builddir/releases/0.12.0}")/rgkvfs
[ -x "$old" ] || skip "release 0.12.0 is not built as $old"
limit 120
one_group
rgkvfs=$old mount_start old || exit 1

volume create db private=false || die "no volume"
rgkvfs=$old owning db tree change "$v" 1 60
echo kept >"$m/db/file" && volume snapshot db@old && remember db old
rgkvfs=$old owning db tree change "$v" 2 60
interrupt db@old
evict db
remember db half

check_fails "an old mount does not own the volume" "$old" "$controllers" "$v" -o volume=db,wait=1
check_errno EROFS "it creates no file there" touch "$work/old/db/new"
check_errno EROFS "and changes no mode" chmod 700 "$work/old/db"
check_fails "nor does its transaction write" "$old" txn "$work/old" < <(printf '%s\n' "put db/new = x" commit)
check "the volume is as the rollback has left it" equals db half
check "an old mount can delete its files" find "$work/old/db" -mindepth 1 -delete
check "the rollback goes on" volume rollback db@old
check "to the snapshot" equals db old
check "a clone is made" volume clone db@old copy
for name in db copy; do
    rgkvfs=$old own $name
    check_same "an old mount owns $name then" "$(cat "$v/file")" kept
    disown_volume
done
done_testing
