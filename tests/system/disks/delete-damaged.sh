#!/bin/bash
# Damaged files can be removed, replaced and emptied, and that halts nobody (P124). The group has only one member, so
# this is also the recipe of rgkv-damage(7): new members finish their copy once the damaged files are gone.
. "${top_srcdir:-.}/tests/lib/cluster-lib.sh" || exit 1
. "$top_srcdir/tests/lib/free-space-lib.sh"
. "$top_srcdir/tests/lib/extents-lib.sh"
limit 300
m=$work/a
photos=({v,shared}/{removed,overwritten,renamed-over,emptied}) # These get extents.
texts=(v/short-text v/long-text shared/text)                   # These stay in the table's files.

path_of() { if [[ $1 = v/* ]]; then echo "$work/$1"; else echo "$m/$1"; fi; }
has_three_voters() { [ "$(grep -c 'role=voter' "$m/.ctrl/groups/101/members")" = 3 ] && members_are_up 3; }
has_halted() { grep -h halts "$work"/node?.log; }
is_decided() { has_three_voters || has_halted; }
get_rid_of_photos() (
    cd "$1" && rm removed && cp "$twin/v/whole" overwritten && echo new >new && mv new renamed-over &&
        truncate -s 0 emptied && sync .
)

for i in 1 2 3; do mount --mkdir -t tmpfs -o size=500m tmpfs "$work/node$i" && mounted[node$i]=1; done
node_options=("${extent_options[@]}")
with_dictated_space nodes_start 3 3 2
mount_start a timeout=60 || exit 1
echo "101 ${node_addr[1]}" >"$m/.ctrl/join" && settled a || die "the group does not join"
mount_start v volume=v,timeout=60 || exit 1
mkdir "$m/shared" "$twin"/{v,shared}
for name in "${photos[@]}" v/whole; do head -c 3M /dev/urandom >"$twin/$name"; done
random_text 200K >"$twin/v/short-text"
random_text 300K >"$twin/shared/text"
random_text 2M >"$twin/v/long-text"
for name in "${texts[@]}" v/whole "${photos[@]}"; do
    copy_synced "$twin/$name" "$(path_of "$name")" && copies_agree || die "$name is not stored"
done
eventually in_extents "$twin/${photos[-1]}" 1 || die "the photos get no extents"
mount_stop v
mount_stop a

node_kill 1 TERM
replica=$(echo "$work"/node1/replicas/101-*)
for name in "${photos[@]}"; do extents ruin "$twin/$name" "$replica" || die "$name is not damaged"; done
for name in "${texts[@]}"; do
    python3 "$top_srcdir/tests/system/disks/damage_rows.py" "$twin/$name" "$replica"/table.* || die "no damage"
done
with_dictated_space node_again 1
mount_start a timeout=60 && mount_start v volume=v,timeout=60 || exit 1
for name in "${photos[@]}" "${texts[@]}"; do check_errno EIO "$name is damaged" md5sum "$(path_of "$name")"; done
echo "copies 3" >"$m/.ctrl/machines" && echo "heal 30m" >"$m/.ctrl/machines" || die "$(cat "$m/.ctrl/error")"
check "new members get no copy" wait_until 60 said 1 "the table here cannot be read"

for directory in "$v" "$m/shared" "$twin"/{v,shared}; do
    check "the photos of $directory go" get_rid_of_photos "$directory"
done
check "the texts go" rm "$v"/*-text "$twin"/v/*-text {"$m","$twin"}/shared/text
sync "$v"
hurry_garbage 1
must wait_until 150 is_decided
! has_halted || die "a member has halted"
check "the new members catch up" has_three_voters
restore_free "$work/node1"
check "the cluster becomes sound" wait_until 100 "$rgkvfs" check "$m"
check "the damaged copy is replaced" wait_until 60 test ! -e "$replica"
for name in v shared; do check "the files of $name are right" diff -r -x filler "$twin/$name" "$m/$name"; done
check "the copies agree" copies_agree
done_testing
