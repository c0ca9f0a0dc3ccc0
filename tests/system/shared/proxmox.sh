#!/bin/bash
# The calls that Proxmox VE 9.2 makes on a directory storage, in the layout of rgkv-vms(7). Proxmox itself does not run.
# The calls are those in the sources of pve-storage 9.1.7, qemu-server 9.2.6, pve-qemu 11.0.0, pve-container 6.1.10
# and pve-manager 9.2.11. The mounts `a` and `b` are two hosts. proxmox_migration.py has the calls of QEMU.
#
#     ONLY='templates backups'    runs only these parts
. "${top_srcdir:-.}/tests/lib/lib.sh" || exit 1
PATH=$PATH:/usr/sbin
hash qemu-img qemu-io qemu-system-x86_64 mkfs.ext4 || skip "QEMU or e2fsprogs is not installed"
losetup --find >/dev/null || skip "there is no loop device"
limit 600
cluster_start 1
mount_start a allow_other,hard && join_all 101 && mount_start b allow_other,hard || exit 1
a=$work/a/pve b=$work/b/pve
must mkdir -p "$a"/images "$work"/a/pve-files/{dump,import,template/iso} "$work"/root-{a,b}
head -c 2M /dev/urandom >"$work/data"

before_cleanup() { umount -lq "$work"/root-{a,b}; }

quietly() { "$@" >"$work/output" 2>&1 || { cat "$work/output"; return 1; }; }
kib() { du -k "$1" | cut -f 1; }

# Unlike mv(1), Proxmox does not copy after EXDEV.
rename() { perl -e 'rename $ARGV[0], $ARGV[1] or die "$!\n"' "$@"; }

# allocate PATH SIZE [PREALLOCATION]: the extension of PATH is the format.
allocate() { mkdir -p "${1%/*}" && qemu-img create -q -o "preallocation=${3:-off}" -f "${1##*.}" "$1" "$2"; }

# overlay PATH BACKING: BACKING is relative to the directory of PATH.
overlay() {
    mkdir -p "${1%/*}" &&
        qemu-img create -q -F qcow2 -b "$2" -f qcow2 -o extended_l2=on,cluster_size=128k,preallocation=off "$1"
}

# guest_io IMAGE COMMAND: a command of qemu-io, with Proxmox's defaults for a disk.
guest_io() {
    quietly qemu-io -t none -i io_uring -c "$2" --image-opts "driver=${1##*.},file.filename=$1,file.locking=off"
}

activation() {
    check "is_mountpoint finds the mount" grep -qF " $work/b fuse.rgkvfs " /proc/mounts
    check "the other host finds the storage" test -d "$b/images"
    check "the status has free space" test "$(stat -f -c %a "$b")" -gt 0
    node_stop 1
    check_status 124 "in an outage a signal ends the probe of a storage" timeout 2 test -d "$work/b/pve-files/import"
    node_continue 1
    check "the probe succeeds after the outage" test -d "$work/b/pve-files/import"
}

allocation() {
    local kind disk
    for kind in {off,falloc,full}.raw {off,metadata,falloc,full}.qcow2; do
        disk=images/100/vm-100-$kind
        check "$kind: the image is made" allocate "$a/$disk" 4M "${kind%.*}"
        check "$kind: the other host resizes it" \
            qemu-img resize -q "--preallocation=${kind%.*}" -f "${kind#*.}" "$b/$disk" 8M
        check "$kind: the new part is zero" guest_io "$a/$disk" 'read -P 0 7M 1M'
    done
    check_errno ENOTEMPTY "the directory of a guest stays while it has disks" rmdir "$b/images/100"
    must rm "$a"/images/100/*
    check "and goes with the last disk" rmdir "$b/images/100"
}

templates() {
    local disk=images/101/vm-101-disk-0.qcow2 base=101/base-101-disk-0.qcow2 clone=images/102/vm-102-disk-0.qcow2
    must allocate "$a/$disk" 32G
    must guest_io "$a/$disk" 'write -P 1 0 1M'
    check "a disk becomes a template" rename "$a/$disk" "$a/images/$base"
    must chmod 444 "$a/images/$base"
    check_fails "the immutable flag is refused, which Proxmox only logs" chattr +i "$a/images/$base"
    check "the other host makes a linked clone" overlay "$b/$clone" "../$base"
    must guest_io "$b/$clone" 'write -P 2 0 4k'
    check "the clone has its own data" guest_io "$a/$clone" 'read -P 2 0 4k'
    check "and the template's" guest_io "$a/$clone" 'read -P 1 4k 1020k'

    disk=pve2/images/103/vm-103-disk-0.raw
    must allocate "$work/a/$disk" 32G
    check "a full clone goes to another storage" qemu-img convert -n -f qcow2 -O raw "$a/$clone" "$work/a/$disk"
    check "with the same data" qemu-img compare -q "$b/$clone" "$work/b/$disk"
    check "and with holes" test "$(kib "$work/b/$disk")" -le 2048
}

snapshots() {
    local disk=images/104/vm-104-disk-0.qcow2 snapshot=snap-monday-vm-104-disk-0.qcow2
    must allocate "$a/$disk" 1G
    must guest_io "$a/$disk" 'write -P 1 0 128k'
    must qemu-img snapshot -c monday "$a/$disk"
    must guest_io "$a/$disk" 'write -P 2 0 128k'
    must qemu-img snapshot -a monday "$b/$disk"
    must qemu-img snapshot -d monday "$b/$disk"
    check "the other host has rolled an internal snapshot back" guest_io "$a/$disk" 'read -P 1 0 128k'

    must rename "$a/$disk" "$a/images/104/$snapshot"
    must overlay "$a/$disk" $snapshot
    must guest_io "$a/$disk" 'write -P 3 0 4k'
    must qemu-img commit -q "$b/$disk"
    must rename "$b/images/104/$snapshot" "$b/$disk"
    check "a merged volume chain has the new data" guest_io "$a/$disk" 'read -P 3 0 4k'
    check "and the old data" guest_io "$a/$disk" 'read -P 1 4k 124k'
    check "and no corruption" qemu-img check -q "$a/$disk"
}

imports() {
    local disk=images/105/vm-105-disk-0.raw reassigned=images/106/vm-106-disk-0.raw unpacked=$b/images/105/tmp_1_105
    must tar -cf "$work/a/pve-files/import/guest.ova" -C "$work" data
    must mkdir -p "$unpacked" "$b/images/106"
    must tar -x --no-same-owner -C "$unpacked" -f "$work/b/pve-files/import/guest.ova" data
    must allocate "$b/$disk" 1M
    check "an imported disk replaces its placeholder" rename "$unpacked/data" "$b/$disk"
    check "a disk is reassigned to another guest" rename "$a/$disk" "$a/$reassigned"
    check "with its data" cmp "$work/data" "$b/$reassigned"
}

backups() {
    local name=pve-files/dump/vzdump-qemu-107
    must mkdir "$work/a/$name.tmp"
    must gzip -1 <"$work/data" >"$work/a/$name.vma.dat"
    check "a finished backup gets its name" rename "$work/a/$name.vma.dat" "$work/a/$name.vma.gz"
    must rmdir "$work/a/$name.tmp"
    must perl -MFcntl -e 'sysopen F, $ARGV[0], O_CREAT, 0644 or die "$!\n"' "$work/a/$name.vma.gz.protected"
    check "the other host sees the protection, which a read-only open has made" test -e "$work/b/$name.vma.gz.protected"
    check "and restores the backup" cmp "$work/data" <(zcat "$work/b/$name.vma.gz")
}

migration() {
    must mkdir "$a/images/108"
    check "guests migrate without locks" python3 -m proxmox_migration "$a/images/108" "$b/images/108" "$work"
}

binds() {
    must install -d -o 100000 -g 100000 "$work/a/media"
    must mount -o bind "$work/a/media" "$work/root-a"
    check_same "a bind has the identity of its source" \
        "$(stat -c %d:%i "$work/root-a")" "$(stat -c %d:%i "$work/a/media")"
    check "the root user of an unprivileged container writes there" \
        env -C "$work/root-a" setpriv --reuid 100000 --regid 100000 --clear-groups dd of=data status=none <"$work/data"
    check "for all hosts" cmp "$work/data" "$work/b/media/data"
    must mount -o bind,remount,ro "$work/root-a"
    check_errno EROFS "a read-only bind refuses changes" touch "$work/root-a/data"
    must umount "$work/root-a"
}

# trims_below IMAGE KIB: ext4 may release deleted blocks only a moment after the sync.
trims_below() { fstrim "$work/root-a" && [ "$(kib "$1")" -lt "$2" ]; }

# A loop device takes no lock. ext4's multiple mount protection (MMP) rewrites a block of the image every 5 seconds, and
# a second host watches that block before it mounts.
containers() {
    local disk=images/109/vm-109-disk-0.raw used
    must allocate "$a/$disk" 64M
    must quietly mkfs.ext4 -b 4096 -O mmp -E root_owner=100000:100000 "$a/$disk"
    mount -o loop "$a/$disk" "$work/root-a" || die "a container's image cannot be mounted"
    must tee "$work/root-a/kept" <"$work/data" >"$work/root-a/deleted"
    must sync -f "$work/root-a"
    used=$(kib "$b/$disk")
    must rm "$work/root-a/deleted"
    must sync -f "$work/root-a"
    check "fstrim frees space" wait_until 30 trims_below "$b/$disk" $((used - 1024))
    must qemu-img resize -q -f raw "$a/$disk" 96M
    must losetup --set-capacity "$(findmnt -no SOURCE "$work/root-a")"
    check_same "a running container's disk grows" \
        "$(blockdev --getsize64 "$(findmnt -no SOURCE "$work/root-a")")" $((96 << 20))
    check_status 32 "MMP refuses a second host" mount -o loop "$b/$disk" "$work/root-b"

    must umount "$work/root-a"
    check "a stopped container starts on the other host" mount -o loop "$b/$disk" "$work/root-b"
    must dd if="$work/root-b/kept" of="$work/root-b/synced" bs=1M conv=fsync status=none
    must kill -KILL "$(mount_pid b)"
    must umount "$work/root-b"
    check "the container of a dead host starts again" mount -o loop "$a/$disk" "$work/root-a"
    check "with all that it has synced" cmp "$work/data" "$work/root-a/synced"
    must umount "$work/root-a"
    check "and without corruption" quietly e2fsck -fn "$a/$disk"
}

# `containers` is last because it kills the mount b.
for part in ${ONLY:-activation allocation templates snapshots imports backups migration binds containers}; do
    echo "$part"
    "$part"
done
done_testing
