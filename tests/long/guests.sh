#!/bin/bash
# Types the recipes of rgkv-vms(7) on three hosts with libvirt, and causes each failure of that page. The guest is an
# emulated Linux that syncs numbered records to its ext4. No reported record may be lost, the guest may see no I/O
# error, and qemu-img and e2fsck must find no corruption. tests/system/locks/disk-images.sh needs no guest.
#
#     [FORMATS="raw qcow2"] tests/long/guests.sh [PART…]
set -euo pipefail
parts=${*:-discard migration node_death outage absence upgrade limit full_disk power_cut mount_crash frozen cut_off
    snapshot default_policy writeback}
top_builddir=$(realpath "${top_builddir:-.build/dev}")
. "$(dirname "$0")/../lib/libvirt-lib.sh"
disk=/mnt/kv/web/disk
host=1 # The guest runs here before and after each part.

next_host() { echo $((host % 3 + 1)); }
# follows EXAMPLE [SED_SCRIPT]: runs an example of the manual on the guest's host.
follows() { types_example "$host" "$@" >/dev/null; }
# refused PATTERN COMMAND…
refused() {
    local said
    ! said=$("${@:2}" 2>&1) && grep -qE "$1" <<<"$said" || { echo "$said"; return 1; }
}
writes() { writes_on "$host"; }
starts() { wait_until 90 slowly virsh_on "$host" start web && writes; }
pauses() { reaches_state "${1:-$host}" "paused (I/O error)"; }
shuts_down() { send_to_guest "$host" "mount -o remount,ro / && poweroff -f" && reaches_state "$host" "shut off"; }
all_sound() { all wait_until 180 slowly is_sound; }

# ---- the image ----

reported() { cat "$work"/console-? | sed -n 's/^synced \([0-9]* [-0-9a-f]\{36\}\)$/\1/p'; }
forget_reports() { truncate -s 0 "$work"/console-?; }
saw_no_error() { ! grep -aE 'I/O error|EXT4-fs error' "$work"/console-?; }
has_all_records() {
    debugfs -R "cat /records" "$1" >"$work/records" 2>/dev/null && reported >"$work/reported" &&
        [ -s "$work/reported" ] && ! grep -vxFf "$work/records" "$work/reported" &&
        awk '$1 != NR { print "record " NR " is " $0; exit 1 }' "$work/records"
}
# Status 3 means leaked clusters, which QEMU leaves at a crash on any file system.
qcow2_is_whole() { on "$1" qemu-img check -q $disk 2>"$work/said" || [ $? = 3 ] || { cat "$work/said"; return 1; }; }
ext4_is_whole() { e2fsck -fn "$1" >"$work/said" 2>&1 || { cat "$work/said"; return 1; }; }

shut_down_and_check() {
    local reader
    reader=$(next_host)
    step "the guest shuts down" shuts_down
    step "it has seen no error" saw_no_error
    [ "$format" = raw ] || step "qemu-img check" qcow2_is_whole "$reader"
    step "another host copies the image" on "$reader" qemu-img convert -f "$format" $disk /copy.img
    step "e2fsck" ext4_is_whole "$work/$reader/root/copy.img"
    step "all $(reported | wc -l) reported records are there" has_all_records "$work/$reader/root/copy.img"
}

# ---- a guest that keeps running ----

migrates_to() { follows vms/libvirt-2 "s/kv2/kv$1/" && host=$1 && writes; }

part_migration() {
    local first=$host second target
    second=$(next_host)
    step "a second start is refused" refused 'Failed to get .*lock' virsh_on "$second" start web
    step "libvirt demands --unsafe" refused 'without shared storage' \
        virsh_on "$host" migrate --live web "qemu+ssh://kv$second/system"
    for target in "$second" "$first" "$second" "$first"; do
        step "the guest begins a large file" in_guest "$host" "bulk 12"
        step "it migrates to kv$target" migrates_to "$target"
        step "the file is whole" in_guest "$host" "bulk_is_whole 12"
    done
    step "the lock has followed the guest" refused 'Failed to get .*lock' virsh_on "$second" start web
    step "the image has kept its owner" test "$(on 1 stat -c %U $disk)" = libvirt-qemu
}

# systemd would restart a killed node within a second.
kill_node() { on "$1" sh -ec 'systemctl kill -s KILL rgkvd; systemctl stop rgkvd'; }
start_node() { on "$1" systemctl start --no-block rgkvd; }

# One of the three nodes is the leader when it dies, and one is on the guest's host.
part_node_death() {
    for node in 1 2 3; do
        step "node $node is killed" kill_node $node
        step "the guest goes on" writes
        start_node $node
        step "the node is back" all_sound
    done
}

part_outage() {
    local synced rival
    step "all nodes are killed" all kill_node
    synced=$(count_synced "$host")
    refused 'Failed to get .*lock' virsh_on "$(next_host)" start web &
    rival=$!
    sleep 45 # Five lock leases, and more than the timeout of the guest's block layer.
    step "the guest waits" test "$(count_synced "$host")" -le $((synced + 1))
    step "and is not paused" state_is "$host" running
    all start_node
    step "it goes on by itself" writes
    step "a start on another host, typed in the outage, is refused" wait "$rival"
}

# No other host wants the image, so the lock outlasts its lease.
part_absence() {
    step "the guest's host is cut off" ip link set "v$host" nomaster
    sleep 20
    step "it comes back" ip link set "v$host" master br0
    step "the guest goes on by itself" writes
}

part_upgrade() {
    step "the guest begins a large file" in_guest "$host" "bulk 12"
    step "the mount's program is replaced" on "$host" sh -ec 'cd /usr/local/sbin; cp rgkvfs new; mv new rgkvfs'
    step "the mount is upgraded in place" on "$host" rgkvfs upgrade /mnt/kv
    step "the file is whole" in_guest "$host" "bulk_is_whole 12"
    step "the guest has kept its lock" refused 'Failed to get .*lock' virsh_on "$(next_host)" start web
}

# ---- space ----

used_mib() { echo $(($(on 1 getfattr --absolute-names --only-values -n user.rgkv.bytes /mnt/kv/web) >> 20)); }
free_mib() { on 1 df --output=avail -m /mnt/kv/web | tail -n 1; }
has_free_mib() { [ "$(free_mib)" -ge "$1" ]; }
trims() { in_guest "$host" "rm -f /bulk && sync && fstrim /"; }

part_discard() {
    local used free
    step "the guest writes 32 MiB" in_guest "$host" "bulk 32; bulk_is_whole 32"
    sleep 5 # df shows writes within three seconds.
    used=$(used_mib) free=$(free_mib)
    step "it deletes them, and trims" trims
    step "the directory shrinks from $used to $(used_mib) MiB" test "$(used_mib)" -le $((used - 30))
    step "df shows the space" wait_until 180 slowly has_free_mib $((free + 24))
}

part_limit() {
    step "the guest trims" trims
    step "a limit is set" on 1 rgkvfs volume set web "size=$(($(used_mib) + 4))M"
    send_to_guest "$host" "bulk 12"
    step "the guest pauses at the limit" pauses
    step "it is resumed too early" virsh_on "$host" resume web
    step "and pauses again" pauses
    step "the limit is raised" follows vms/failures
    step "the guest goes on" writes
    step "its file is whole" in_guest "$host" "bulk_is_whole 12"
}

# Leaves 20 MiB, which is less than a node's reserve. A node frees space by itself, so the caller repeats this.
fill_disk() {
    local free
    free=$(df --output=avail -m "$work/disk-$1" | tail -n 1)
    [ "$free" -le 20 ] || fallocate -l $((free - 20))M "$(mktemp "$work/disk-$1/filler.XXXXXX")"
}
pauses_on_full_disks() { all fill_disk && state_is "$host" "paused (I/O error)"; }

part_full_disk() {
    step "the guest trims" trims
    step "the disks are filled" all fill_disk
    send_to_guest "$host" "bulk 32"
    step "the guest pauses" wait_until 180 slowly pauses_on_full_disks
    rm "$work"/disk-?/filler.*
    step "the disks have room again" wait_until 60 slowly on "$host" dd if=/dev/zero of=/mnt/kv/probe bs=1M count=1
    step "the cluster is sound" all_sound
    step "the guest is resumed" types_line "$host" vms/failures "virsh resume"
    step "and goes on" writes
    step "its file is whole" in_guest "$host" "bulk_is_whole 32"
}

# ---- a guest that starts anew ----

part_power_cut() {
    local dead=$host
    step "the guest begins a large file" in_guest "$host" "bulk 12"
    step "its host loses power" halt "$dead"
    host=$(next_host)
    step "the guest starts on kv$host" starts
    step "the former host boots" power_on_with_sshd "$dead"
}

part_mount_crash() {
    step "the mount is killed" on "$host" systemctl kill -s KILL rgkvfs@mnt-kv
    step "the guest pauses" pauses
    step "it is destroyed" virsh_on "$host" destroy web
    step "and starts on the new mount" starts
}

checksum() { on "$host" cksum $disk; }
# stays_fenced HOST CHECKSUM: the guest there is resumed, also after QEMU has tried to reopen the image. If it
# reports a record, has_all_records will miss that record.
stays_fenced() {
    local reopen='qemu-io libvirt-1-storage "reopen -o cache.direct=off"'
    virsh_on "$1" resume web && pauses "$1" && virsh_on "$1" qemu-monitor-command --hmp web "$reopen" &&
        virsh_on "$1" resume web && pauses "$1" &&
        [ "$(checksum)" = "$2" ]
}

# comes_back COMMAND…: the guest's host is away, and the command brings it back.
comes_back() {
    local former=$host sum
    host=$(next_host)
    step "the guest starts on kv$host" starts
    step "it is suspended, so that the image must not change" virsh_on "$host" suspend web
    sum=$(checksum)
    step "the former host comes back" "$@"
    step "its guest pauses" pauses "$former"
    step "and cannot write" stays_fenced "$former" "$sum"
    step "the new guest is resumed" virsh_on "$host" resume web
    step "and goes on" writes
    shut_down_and_check
    step "the old guest cannot write to the unused image either" stays_fenced "$former" "$(checksum)"
    step "it is destroyed" virsh_on "$former" destroy web
    host=$former
    step "the guest starts on that host again" starts
}

part_frozen() {
    step "the guest begins a large file" in_guest "$host" "bulk 12"
    step "its host freezes" set_frozen "$host" 1
    comes_back set_frozen "$host" 0
}

part_cut_off() {
    step "the guest begins a large file" in_guest "$host" "bulk 12"
    step "its host is cut off" ip link set "v$host" nomaster
    comes_back ip link set "v$host" master br0
}

part_snapshot() {
    step "the guest begins a large file" in_guest "$host" "bulk 12"
    reported | sed 's/^/synced /' >"$work/before-snapshot"
    step "a snapshot is taken" follows vms/snapshots-1
    step "the guest makes a later file" in_guest "$host" "touch /later && sync"
    step "it has seen no error" saw_no_error
    step "it is rolled back" follows vms/snapshots-2
    forget_reports
    cp "$work/before-snapshot" "$work/console-0"
    step "the snapshot boots" writes
    step "without the later file" in_guest "$host" "test ! -e /later"
}

# ---- other options than the recipe's; they stay for the following parts ----

edit_disk() { on "$2" virt-xml -q web --edit --disk "$1"; }
restart_with() { shuts_down && all edit_disk "$1" && starts; }

part_default_policy() {
    step "the guest restarts without error_policy" restart_with error_policy=
    step "QEMU has no such option" refused '^0$' on "$host" pgrep -cf werror
    part_full_disk
}

part_writeback() {
    step "the guest restarts with cache=writeback" restart_with cache=writeback,io=threads,error_policy=stop
    part_migration
    part_frozen
}

undefine() { virsh_on "$1" undefine web; }

hosts_start "$top_builddir"
for format in ${FORMATS:-raw qcow2}; do
    host=1
    step "a guest with a $format image is created" follows vms/libvirt-1 "s/format=raw/format=$format/"
    step "it boots" writes
    step "QEMU runs without privileges" on 1 pgrep -u libvirt-qemu qemu-system
    for part in $parts; do
        step "---- $format, $part: the cluster is sound" all_sound
        "part_$part"
    done
    shut_down_and_check
    step "the guest is removed" all undefine
    on 1 rm -r /mnt/kv/web
    forget_reports
done
