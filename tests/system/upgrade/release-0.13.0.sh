#!/bin/bash
# A data directory of release 0.13.0 (commit 07f1d2c1) can be opened. It has all that release-0.8.0.sh checks, and a
# Kubernetes claim with two snapshots and a dead owner. make-release-data.sh made release-0.13.0.tar.gz.
. "${top_srcdir:-.}/tests/lib/own-net.sh" # The node needs the address that it had.
. "${top_srcdir:-.}/tests/lib/cases-lib.sh" || exit 1
. "$top_srcdir/tests/lib/release-lib.sh"
. "$top_srcdir/tests/lib/claim-lib.sh"
. "$top_srcdir/tests/lib/extents-lib.sh"
limit 200

# check_volume DIRECTORY STATE TABLE: the file `state` tells which version of the volume DIRECTORY shows.
check_volume() {
    check_same "$1: the names and the state" "$(cd "$1" && echo *) $(cat "$1/state")" "reserved state table $2"
    check "$1: the table" cmp "$work/$3" "$1/table"
    check "$1: the reserved range" cmp <(head -c 2M /dev/zero) "$1/reserved"
}
volume() { "$rgkvfs" volume "$@" "$m"; }
replies_with() { check "the reply has $1" grep -qF -- "$1" <<<"$csi_reply"; }

open_release 0.13.0
yes 0123456789abcde | head -c 300000 | tee "$work/written" >"$work/overwritten"
for page in 3 20; do patch_at "$work/overwritten" $((page * 4096)) "$(printf '%4096d' $page)"; done
check_volume "$m/db" last overwritten
check_errno EROFS "the dead mount still owns the volume" touch "$m/db/new"
check "the directory gets the new format" wait_until 20 has_new_format
check "the old rows are not converted" has_no_extents 1
check "a large file is written" store random 4M "$m"
check "a verification saves its rows" copies_agree
check "it gets extents" wait_until 60 has_extents 1
check "and is whole" cmp "$twin/random" "$m/random"
rm "$m/random"

driver_start "$csi_program"
check "the volume has its claim" grep -q shop/data <(volume list)
check_same "and its user" "$(stat -c %u "$m/db")" 999
csi_expect OK "$csi" CreateVolume "$claim_request"
replies_with 'capacity_bytes: 8388608 volume_id: "db"'
csi_expect OK "$csi" ListSnapshots
replies_with 'snapshot_id: "db@by-driver"'
csi_expect OK "$csi" CreateVolume "$(copy_request copy by-driver)"
check_volume "$m/copy" by-driver written

mount_start v volume=db,wait=60 || exit 1
check_volume "$v" last overwritten
check_errno EDQUOT "the limit counts the reserved range" dd if=/dev/zero of="$v/large" bs=1M count=7 conv=fsync
csi_expect OK "$csi" ControllerExpandVolume "volume_id: 'db' capacity_range { required_bytes: 16777216 }"
check "the claim grows" wait_until 30 dd if=/dev/zero of="$v/large" bs=1M count=7 conv=fsync status=none
check "the volume is released" "$rgkvfs" umount "$v"
check "it is rolled back to the command's snapshot" volume rollback db@by-command
check_volume "$m/db" by-command overwritten

for name in copy db; do csi_expect OK "$csi" DeleteVolume "volume_id: '$name'"; done
csi_expect OK "$csi" DeleteSnapshot "snapshot_id: 'db@by-driver'"
driver_stop
check "the removed volumes can be deleted" rm -r "$m"/.removed-{copy,db}-* "$m/.volumes"

check_later_release
done_testing
