#!/bin/bash
# The CSI driver's Controller service, with the calls that the sidecars send. RGKVFS_FULL=1 adds the cases that wait for
# a lease or a timeout: dead machines, killed calls and an outage.
. "${top_srcdir:-.}/tests/lib/plugin-lib.sh" || exit 1
. "$top_srcdir/tests/lib/csi-lib.sh" || exit 1
. "$top_srcdir/tests/lib/free-space-lib.sh" || exit 1
limit 600
machines_make 1
on 1 mount --mkdir -t tmpfs tmpfs /var/lib/rgkv
with_dictated_space init_first
kv=/mnt/kv MIB=1048576
controllers=10.0.0.1 sock=$work/csi.sock

gives() { checks=$((checks + 1)) && csi_expect "$1" "$sock" "${@:2}"; }
replies_with() { check "the reply has $1" grep -qF -- "$1" <<<"$csi_message$csi_reply"; }
access() { echo "volume_capabilities { mount {} access_mode { mode: $1 } }"; }
size() { echo "capacity_range { required_bytes: $(($1 * MIB)) }"; }
parameter() { echo "parameters { key: '$1' value: '$2' }"; }
claim() { parameter csi.storage.k8s.io/pvc/namespace shop && parameter csi.storage.k8s.io/pvc/name "$1"; }
from() { echo "volume_content_source { $1 { $1_id: '$2' } }"; }
once=$(access SINGLE_NODE_MULTI_WRITER) many=$(access MULTI_NODE_MULTI_WRITER)
# create STATUS NAME MIB FIELD…
create() { gives "$1" CreateVolume "name: '$2' $(size "$3") ${*:4}"; }
delete() { gives "$1" DeleteVolume "volume_id: '$2'"; }
snapshot() { gives "$1" CreateSnapshot "source_volume_id: '$2' name: '$3'"; }
values() { grep -o "\b$1: \"[^\"]*" <<<"$csi_reply" | cut -d'"' -f2 | xargs; }
# rows ARRAY KEY VALUE FIELD…: prints these fields of the objects with that value, from the last printed JSON.
rows() { python3 "$top_srcdir/tests/system/containers/json_rows.py" "$@" <"$work/out"; }
listed_as() { run 1 volume list --json && rows "$@"; }
described() { listed_as volumes name "$1" claim shared limit; }
snapshots() { listed_as snapshots own true name orphan; }
has_no_owner() { [ "$(listed_as volumes name "$1" owner)" = null ]; }
tops() { on 1 ls -A $kv | grep -c -- "$1"; }
# mount_volume OPTIONS: another user of a volume, at /mnt/user.
mount_volume() { on 1 mkdir -p /mnt/user && run 1 "$controllers" /mnt/user -o "$1" || die "$(cat "$work/out")"; }
csi_start 1 "$sock"

# ---- creating ----

gives OK ControllerGetCapabilities
replies_with SINGLE_NODE_MULTI_WRITER
db="$once $(claim data) $(parameter failover false) $(parameter uid 999)"
for asked in 8 8 4; do
    create OK db $asked "$db"
    check_same "each repetition describes the same volume" "$csi_reply" \
        'volume { capacity_bytes: 8388608 volume_id: "db" volume_context { key: "failover" value: "false" } }'
done
create ALREADY_EXISTS db 9 "$db"
create ALREADY_EXISTS db 8 "$db $many"
create ALREADY_EXISTS db 8 "$db $(parameter keep 0)"
create ALREADY_EXISTS db 8 "$db $(from volume other)"
check_same "no repetition has changed it" "$(described db) $(on 1 stat -c %u $kv/db)" "shop/data false 8388608 999"
says 0 "shop/data" 1 volume list
for words in "snapshot shop/data@x" "remove shop/data"; do
    says 3 "for a claim, write the NAME" 1 volume $words
done
plugin_start 1
check "a prune by Docker or Podman spares it" refuses "belongs to a claim" 1 Remove "$(named db)"
plugin_stop 1
create INVALID_ARGUMENT block 8 "volume_capabilities { block {} access_mode { mode: SINGLE_NODE_WRITER } }"
create INVALID_ARGUMENT typo 8 "$once $(parameter kep 0)"
replies_with "knows keep"

on 1 mkdir $kv/plain
put 1 file text
run 1 volume create docker size=8M
for name in plain file docker; do create ALREADY_EXISTS $name 8 "$once"; done
for name in plain file .volumes ../db db/ missing; do delete OK $name; done
check_same "foreign names stay" "$(tops '^plain$\|^file$\|^db$') $(tops removed)" "3 0"
create OK erased 8 "$once"
on 1 rmdir $kv/erased
delete OK erased
check "a volume that was deleted by hand loses its record" on 1 test ! -e $kv/.volumes/erased

create OK '../Größe,ro @' 8 "$many"
odd=$(values volume_id)
check_same "an odd name becomes a plain one" "${odd:0:4} $(described "$odd")" "csi- null true 8388608"
gives OK ValidateVolumeCapabilities "volume_id: '$odd' $many"
replies_with confirmed
gives OK ValidateVolumeCapabilities "volume_id: 'db' $many"
check_same "an owned volume is not for many nodes" "${csi_reply%%:*}" message
gives NOT_FOUND ValidateVolumeCapabilities "volume_id: 'plain' $once"

# ---- growing and paging ----

for asked in 16 16 12; do
    gives OK ControllerExpandVolume "volume_id: 'db' $(size $asked)"
    check_same "a volume only grows" "$csi_reply $(described db)" "capacity_bytes: 16777216 shop/data false 16777216"
done
gives NOT_FOUND ControllerExpandVolume "volume_id: 'plain' $(size 16)"

gives OK ListVolumes "max_entries: 1"
check_same "the first page" "$(values volume_id)" "$odd"
next=$(values next_token)
delete OK "$odd"
gives OK ListVolumes "max_entries: 2 starting_token: '$next'"
check_same "a token outlasts its volume, and the last page has none" "$(values volume_id)/$(values next_token)" \
    "db docker/"
gives ABORTED ListVolumes "starting_token: 'wrong'"

# ---- snapshots and clones ----

put 1 db/file first
snapshot OK db monday
replies_with 'size_bytes: 16777216 snapshot_id: "db@monday" source_volume_id: "db"'
first=$csi_reply
put 1 db/file second
snapshot OK db monday
check_same "a repetition takes no second snapshot" "$csi_reply" "$first"
snapshot ALREADY_EXISTS docker monday
snapshot NOT_FOUND plain tuesday
replies_with "there is no volume plain"

create OUT_OF_RANGE copy 8 "$once $(from snapshot db@monday)"
create OUT_OF_RANGE copy 8 "$once $(from volume db)"
create NOT_FOUND copy 16 "$once $(from snapshot db@sunday)"
for _ in 1 2; do
    create OK copy 32 "$many $(claim copy) $(from snapshot db@monday)"
    check_same "a copy names its source, but lacks its class" "$csi_reply" \
        'volume { capacity_bytes: 33554432 volume_id: "copy" content_source { snapshot { snapshot_id: "db@monday" } } }'
done
check_same "a copy is what its own claim asks" "$(described copy) $(get 1 copy/file)" "shop/copy true 33554432 first"
create OK twin 16 "$once $(parameter keep 0) $(from volume db)"
check_same "a clone has the present files" "$(get 1 twin/file)" second

# This mount and this record simulate a clone that another machine is still copying.
rival=.staging-0123456789abcdef-0
mount_volume volume=$rival
put 1 .volumes/$rival '{"name": "slow"}'
create ABORTED slow 16 "$once $(from volume db)"
replies_with "being copied on kv1"
check_same "no second copy begins" "$(tops '^.staging')" 1
on 1 umount /mnt/user
must wait_until 30 has_no_owner $rival

snapshot OK twin tuesday
run 1 volume snapshot twin@by-hand
on 1 mkdir $kv/.ctrl/snapshots/nightly
gives OK ListSnapshots "max_entries: 2"
check_same "snapshots are listed by age" "$(values snapshot_id)" "db@monday twin@tuesday"
gives OK ListSnapshots "starting_token: '$(values next_token)'"
check_same "but not those of the cluster" "$(values snapshot_id)" "twin@by-hand"
for id in db@nightly db@tuesday nightly @; do gives OK DeleteSnapshot "snapshot_id: '$id'"; done
check_same "a wrong id drops nothing" "$(snapshots) $(on 1 ls $kv/.ctrl/snapshots)" \
    "monday false tuesday false by-hand false nightly"

# ---- deleting ----

mount_volume volume=twin
delete FAILED_PRECONDITION twin
replies_with "in use on kv1"
on 1 umount /mnt/user
must wait_until 30 has_no_owner twin
delete OK twin
check_same "keep=0 leaves no files, and only the driver's snapshots" \
    "$(tops twin) $(snapshots)" "0 monday false tuesday true"

delete OK db
delete OK db
check_same "a removed volume has its claim" "$(listed_as removed name db claim)" shop/data
check "the claim's name restores it" run 1 volume restore shop/data
create OK db 8 "$db"
check_same "with its files" "$(get 1 db/file)" second
for name in early late; do create OK $name 8 "$once $(claim twice)" && delete OK $name; done
recipe=$(example_line kubernetes/restore-deleted-claim "rgkvfs volume restore")
namespace=shop claim=twice volume=early eval "run 1 ${recipe#rgkvfs }"
check_same "the manual's recipe restores the volume that it names" "$(tops '^early$') $(tops '^late$')" "1 0"

# The test edits the deadlines in the record, since it cannot wait for seven days.
delete OK db
on 1 sh -c "sed -i -E 's/(\"(expires_s|delete_logged_s)\": )[0-9]+/\\10/g' $kv/.volumes/.removed-db-*"
plugin_start 1
is_purged() { [[ $(on 1 ls -A $kv $kv/.volumes) != *removed-db-* ]]; }
check "the plug-in deletes the volume" wait_until 60 is_purged
create OK db 8 "$once"
snapshot ALREADY_EXISTS db monday
replies_with "an earlier volume of that name"
create OK back 16 "$once $(from snapshot db@monday)"
create OK again 16 "$once $(parameter keep 0) $(from snapshot twin@tuesday)"
check_same "snapshots outlive their volumes" "$(get 1 back/file) $(get 1 again/file)" "first second"

snapshot OK back friday
run 1 volume rename back renamed
gives OK ListSnapshots "source_volume_id: 'back'"
check_same "an id outlasts a rename" "$(values snapshot_id)" back@friday
long=snapshot-$(printf %070d 0)
run 1 volume create back && run 1 volume snapshot back@friday && run 1 volume snapshot "back@$long"
gives FAILED_PRECONDITION DeleteSnapshot "snapshot_id: 'back@friday'"
replies_with "volume remove VOLUME@SNAPSHOT"
says 0 "$(printf "%-$((${#long} + 7))sTAKEN" SNAPSHOT)" 1 volume list back
for name in friday "$long"; do run 1 volume remove "back@$name"; done
for id in db@monday db@monday twin@tuesday back@friday; do gives OK DeleteSnapshot "snapshot_id: '$id'"; done
check "no snapshot is left" prints_nothing snapshots
check "no record is left" prints_no snapshot on 1 ls -A $kv/.volumes

# Each night a backup tool clones a snapshot, and then deletes the clone and the snapshot.
traces() { on 1 ls -A $kv $kv/.volumes && snapshots; }
before=$(traces)
for night in $(seq "$([ -n "${RGKVFS_FULL:-}" ] && echo 30 || echo 1)"); do
    snapshot OK renamed "night-$night"
    create OK "backup-$night" 16 "$once $(parameter keep 0) $(from snapshot "renamed@night-$night")"
    delete OK "backup-$night"
    gives OK DeleteSnapshot "snapshot_id: 'renamed@night-$night'"
done
check_same "nothing piles up" "$(traces)" "$before"

snapshot OK renamed dropped
run 1 volume remove renamed@dropped
snapshot OK db dropped
gives OK DeleteSnapshot "snapshot_id: 'renamed@dropped'"
gives OK ListSnapshots
replies_with 'size_bytes: 8388608 snapshot_id: "db@dropped"'

# A share records that a machine uses a shared volume. A share prevents the deletion while it is new, since its mount
# may be starting, or while the volume is mounted. Otherwise a dead machine has left the share behind.
create OK web 8 "$many $(parameter keep 0)"
put 1 .volumes/web@dead@1 '{}'
delete FAILED_PRECONDITION web
on 1 touch -d '1 hour ago' $kv/.volumes/web@dead@1
mount_volume prefix=web
web_is() { run 1 status --json $kv; [ "$(rows mounts directory web state)" = "$1" ]; }
must wait_until 60 web_is up
delete FAILED_PRECONDITION web
on 1 umount /mnt/user
must wait_until 60 web_is ""
delete OK web
check_same "such a volume stays restorable" "$(tops removed-web-)" 1

# ---- dead machines, killed calls and an outage ----

is_ok() { csi_call "$sock" "$@"; }
worker_of() { children_of "$csi_pid" | grep .; }
if [ -n "${RGKVFS_FULL:-}" ]; then
    for how in volume prefix; do
        create OK "dead-$how" 8 "$([ $how = volume ] && echo "$once" || echo "$many")"
        mount_volume "$how=dead-$how"
        share=$kv/.volumes/dead-$how@kv1@1
        [ $how = volume ] || on 1 sh -c "echo {} >$share; touch -d yesterday $share"
        must wait_until 60 eval "run 1 status --verbose $kv; grep -q dead-$how '$work/out'"
        kill -KILL "$(pid_of 1 "/mnt/user -o $how=")"
        on 1 umount -l /mnt/user
        check "a dead mount does not block a deletion" wait_until 60 is_ok DeleteVolume "volume_id: 'dead-$how'"
    done

    on 1 sh -c "cd $kv/renamed && seq 2000 | xargs touch"
    request() { echo "name: '$1' $(size 16) $once $(from volume renamed)"; }
    (csi_files=$work/first csi_wait_s=2 && is_ok CreateVolume "$(request patient)") &
    until worker=$(worker_of); do :; done
    until grep -q " ${worker// /} " /proc/locks; do :; done
    kill -STOP "$worker"
    wait $!
    gives ABORTED CreateVolume "$(request patient)"
    kill -CONT "$worker"
    check "a copy goes on without its caller" wait_until 60 on 1 test -d $kv/patient

    for delay in 0 0.01 0.03 0.06 0.1 0.2 0.4; do
        (csi_files=$work/first && is_ok CreateVolume "$(request "killed-$delay")") &
        until worker=$(worker_of) || process_gone $!; do :; done
        sleep $delay
        kill -KILL "$worker" 2>/dev/null
        wait $!
        check "a repetition completes a killed call" wait_until 60 is_ok CreateVolume "$(request "killed-$delay")"
        check_same "with all files" "$(on 1 ls "$kv/killed-$delay" | wc -l)" 2001
    done

    node=$(processes 1 rgkvd)
    kill -STOP "$node"
    create UNAVAILABLE unheard 8 "$once"
    echo "an outage: $csi_message"
    delete UNAVAILABLE db
    kill -CONT "$node"
fi

# ---- full disks, and a credential ----

on 1 sh -c "echo 'guest admin /' >$kv/.ctrl/invite && umask 077 && cat $kv/.ctrl/invite >/mnt/guest.key"
mount_volume key=/mnt/guest.key # The first mount exchanges the invitation for a credential.
on 1 umount /mnt/user
dictate_free 20 "$(data_of 1)"
check "the cluster is full" wait_until 60 eval '! put 1 probe more 2>/dev/null'
create RESOURCE_EXHAUSTED more 8 "$once"
create OK db 8 "$once"
delete RESOURCE_EXHAUSTED db
delete OK again
check_same "keep=0 frees full disks" "$(tops again)" 0

sock=$work/guest.sock
csi_start 1 "$sock" --sidecars "$work/guest/csi.sock" "$controllers" -o key=/mnt/guest.key
check "a credential serves no sidecars" test ! -e "$work/guest"
create FAILED_PRECONDITION more 8 "$once"
replies_with "run the sidecars on a node"
gives FAILED_PRECONDITION ControllerExpandVolume "volume_id: 'db' $(size 16)"
snapshot FAILED_PRECONDITION db sunday
done_testing
