#!/bin/bash
# A restore of more directories than one run of the tool fills, in a cluster of two groups, and of hard links between
# top-level directories, which no tool can create across the restore's mounts.
. "${top_srcdir:-.}/tests/lib/restore-lib.sh" || exit 1
limit 240
has rsync "its backups" || exit 77
names=(dir{1..18} file{1..5})
contents() { cat "$m"/{dir1/f,twin/link} | xargs; }

cluster_start 2
mount_start a acl && join_group 101 1 && join_group 102 2 && settled a || exit 1
use_tool rsync
mkdir "$m"/dir{1..18}
for i in {1..18}; do echo "$i" >"$m/dir$i/f"; done
for i in {1..5}; do echo "$i" >"$m/file$i"; done
describe "${names[@]}" >"$work/all"
must backs_up
rm -r "$m"/dir{4..18} "$m"/file{1,2} && echo new | tee "$m"/dir{1..3}/f >/dev/null
check "many directories are restored" restores --all
check "exactly" is_as all "${names[@]}"
check_same "in two runs of the tool" "$(grep -c ^downloading "$work/out")" 2

rm -r "$m"/dir{2..18} "$m"/file*
mkdir "$m/dir1/inner" && ln "$m/dir1/f" "$m/dir1/inner/link" && mv "$m/dir1/inner" "$m/twin" || die "no hard link"
must backs_up
rm -r "$m"/{dir1,twin}
check "a hard link between two directories is restored" restores --all
check_same "as two files" "$(contents)" "1 1"
rm -r "$m"/{dir1,twin} "$repository/.rgkvfs-manifest"
check "also without a manifest" restores --from "$repository" --all
check_same "as two files again" "$(contents)" "1 1"
check_same "nothing is left" "$(hidden)" ""
done_testing
