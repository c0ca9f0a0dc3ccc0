# One part of tests/long/file-systems.sh, on this machine or in a guest. The environment has $fs, $device and $part.
. "${top_srcdir:-.}/tests/lib/cluster-lib.sh" || exit 1
. "$top_srcdir/tests/lib/file-systems-lib.sh"
. "$top_srcdir/tests/lib/zfs-lib.sh"
limit 900
poll_seconds=2 # Processes are costly in a guest.
[ -z "${RGKVFS_GUEST:-}" ] || free_ports() { echo 7400; } # The node keeps its address through power cuts.

# ---- costs ----

written_sectors() {
    local name=$device
    [ -b "$name" ] || name=$(findmnt -no SOURCE "$disk")
    disk_settle
    awk '{ print $7 }' "/sys/class/block/${name##*/}/stat"
}

# cost NAME UNITS COMMAND…: prints the KiB that the disk has written for each unit.
cost() {
    local before
    before=$(written_sectors)
    check "$1 is measured" "${@:3}"
    figure "${fs}_$1" $((($(written_sectors) - before) / 2 / $2))
}

write_pages() { dd if=/dev/urandom of="$v/pages" bs=8k count=240 oflag=dsync conv=notrunc status=none; }

part_costs() {
    node_options=()
    node_begin
    cost kib_per_synced_8k 240 write_pages
    if [ "$fs" = f2fs ]; then # Extents give the live segment a second name, which can make a sync a checkpoint.
        must ln "$disk"/data/replicas/101-*/wal/*.wal "$disk"
        cost kib_per_synced_8k_linked 240 write_pages
    fi
    node_kill 1 TERM
    node_options=("${extent_options[@]}") # A short log, so that most of the file reaches the table.
    node_again 1
    must store small 1K
    cost kib_per_mib 24 store large 24M
}

# ---- extents ----

extents_kib() { extent_files 1 -printf '%k\n' | awk '{ sum += $1 } END { print sum + 0 }'; }
extents_are_below() { [ "$(extents_kib)" -lt "$1" ]; }

check_holes_free_space() {
    local before
    check "the file is in extents" eventually in_extents "$twin/photo" 1
    disk_settle
    before=$(extents_kib)
    must punch photo
    check "holes of 1.5 MiB return at least 1 MiB" wait_until 200 extents_are_below $((before - 1024))
}

part_extents() {
    node_begin
    must store photo 10M
    must push_log
    check "the table has the file" wait_until 60 table_reaches 4
    case $fs in
    btrfs) check "there are no extents" has_no_extents 1 ;;
    *) check_holes_free_space ;;
    esac
    check "the volume is whole" volume_is_whole
    check "the owner reads the same from the disk" cmp "$twin/photo" <(dd if="$v/photo" bs=1M iflag=direct status=none)
    check "verification finds no damage" copies_agree
    delete_all
    check "the space of the deleted file returns" wait_until 300 table_is_below 4
}

# ---- full disks ----

part_full() {
    node_begin
    check_deletion_on_full_disk 12
    check_start_on_full_disk
    check_recovery_with_room
}

# snapshot take|delete
snapshot() {
    case $fs/$1 in
    zfs/take) zfs snapshot pool/node@kept ;;
    zfs/delete) zfs destroy pool/node@kept ;;
    btrfs/take) btrfs -q subvolume snapshot -r "$disk" "$disk/kept" ;;
    btrfs/delete) btrfs -q subvolume delete -c "$disk/kept" && btrfs -q subvolume sync "$disk" ;;
    esac
}

check_refreservation() {
    must zfs set refreservation=200M pool/node
    must snapshot take
    disk_fill
    check "with a refreservation, files grow in a full pool with a snapshot" store reserved 1M
}

part_snapshots() {
    node_begin
    must store kept 200K
    must store deleted 1M
    check "the node warns at its start" said 1 "cannot hold its reserve"
    check_reserves
    must snapshot take
    disk_fill
    check "status names the snapshots" wait_until 60 status_says "delete the snapshots of that file system"
    rm "$twin/deleted" "$v/deleted"
    sync "$v" &
    sleep 10 # The node meets the full disk meanwhile.
    must snapshot delete
    check "without the snapshot a deletion is stored" wait $!
    check_recovery_with_room
    [ "$fs" != zfs ] || check_refreservation
}

# ---- power cuts ----

# Each step is a file, and then a line in the ledger with the file's checksum. Odd files are large, and each fourth
# step replaces the file `scratch`, so that there is garbage.
write_step() {
    local sum
    head -c $(($1 % 2 ? 1500 : 8))K /dev/urandom >"$work/step" && sum=$(cksum <"$work/step") &&
        copy_synced "$work/step" "$work/a/$1" &&
        { (($1 % 4 != 1)) || copy_synced "$work/step" "$work/a/scratch"; } &&
        echo "$1 $sum" | dd of="$work/a/ledger" oflag=append conv=notrunc,fsync status=none
}

check_steps() {
    local step
    check_fails "the cut has lost an unsynced write" grep -qx "unsynced" "$disk/witness"
    for step in $(seq "$synced"); do
        check "step $step has survived" grep -qx "$step $(cksum <"$work/a/$step")" "$work/a/ledger"
    done
    check "verification finds no damage" copies_agree
    check "the cluster is sound" wait_until 60 is_sound
}

write_until_cut() {
    local step=$synced
    : >"$disk/witness" && sync "$disk/witness" "$disk"
    while write_step $((++step)); do
        echo "synced $step." >/dev/console
        [ $step != $((synced + 5)) ] || : >"$work/enough"
    done &
    wait_until 200 test -e "$work/enough" || die "the writer has stopped"
    echo "the power fails, with $(extent_files 1 | wc -l) extent files" >/dev/console
    sleep "1.$RANDOM"
    echo unsynced >>"$disk/witness"
    echo b >/proc/sysrq-trigger
}

part_power() {
    export RGKVFS_KEY=$disk/key
    nodes_start 1 1 2
    mount_start a timeout=200 || exit 1
    if [ "$synced" = 0 ]; then join_all 101; else check_steps; fi
    [ -z "${cut:-}" ] || ! nothing_failed || write_until_cut
}

[ "$fs" != zfs ] || { zfs_load && device=$(zfs_partition "$device"); } || die "ZFS cannot be loaded"
[ "${synced:-0}" != 0 ] || disk_format || die "$fs cannot be made"
disk_mount defaults || die "$fs cannot be mounted"
"part_$part"
done_testing
