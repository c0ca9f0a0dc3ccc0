#!/bin/sh
# The installer and the packages take the floor from src/base/format.h, and judge manifests and the lists of mounts
# by it. tests/releases/one-stop-0.15.0.sh has real clusters.
set -eu
cd "${top_srcdir:-.}"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
floor_format='' floor_release=''
eval "$(sh fuse/install/print-floor.sh .)"
for script in common floor node survey; do . "fuse/install/machine/$script.sh"; done
fail() { echo "FAIL: $*" && exit 1; }

cat >"$work/floor.c" <<'END'
#include <stdio.h>
#include "base/format.h"
int main(void) { printf("%d %s\n", FORMAT_FLOOR, FLOOR_RELEASE); }
END
cc -Isrc -o "$work/floor" "$work/floor.c"
[ "$("$work/floor")" = "$floor_format $floor_release" ] || fail "the floor is not $floor_format $floor_release"

for archive in tests/data/cluster-[0-9]*[0-9].tar.xz; do
    release=${archive##*/cluster-} release=${release%.tar.xz}
    mkdir "$work/$release" && tar -C "$work/$release" -xf "$archive" --wildcards '*/manifest'
    manifest=$(find "$work/$release" -name manifest | head -n 1)
    if is_below_floor "${manifest%/*}"; then
        is_older "$release" "$floor_release" || fail "the manifest of $release counts as below the floor"
    else
        ! is_older "$release" "$floor_release" || fail "the manifest of $release does not count as below the floor"
    fi
done
! is_below_floor "$work" || fail "a directory without a manifest counts as below the floor"

# mount HOST VERSION DIRECTORY STATE, as in src/ctrl/status/roster.c
mount() {
    printf '{"host":%s,"addr":"10.0.0.9","version":%s,"options":"rw,hard","credential":false,"scope":"all",' "$1" "$2"
    printf '"directory":%s,"volume_lost":false,"state":"%s","age_us":5}' "$3" "$4"
}
# summary MOUNTS OMITTED
summary() { view="json:{\"mounts\":$1,\"mounts_omitted\":$2,\"events\":[]}" && summarize_json; }
mounts="[$(mount null null null up),$(mount '"a"' '"0.8.0"' '"db"' silent),$(mount '"b"' "\"$floor_release\"" null up)]"
view=$(summary "$mounts" 0)
[ "$(report_listed_mounts | xargs)" = \
    "fact old_mount 10.0.0.9 null null up null fact old_mount 10.0.0.9 a 0.8.0 silent db" ] ||
    fail "the old mounts are: $(report_listed_mounts)"
summary "$mounts" 0 | grep -qx lists_mounts || fail "a complete list is not recognised"
! summary "$mounts" 3 | grep -qx lists_mounts || fail "a list with omissions counts as complete"
! summary null 0 | grep -qx lists_mounts || fail "a cluster without a list counts as having one"
