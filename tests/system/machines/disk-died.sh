#!/bin/bash
# The manual's steps for a node's disk, on three systems with systemd: the disk is enlarged, it dies, the node loses its
# identity, and its copies are replaced after a failed sync. The disks are images with XFS, which,
# unlike ext4, can grow without CAP_SYS_RESOURCE.
# shellcheck disable=SC2016 # the machines' shells expand it
set -euo pipefail
build=$(realpath "${top_builddir:-.build/dev}")
. "$(dirname "$0")/../../lib/machines-lib.sh"
[ -e /dev/loop-control ] && command -v mkfs.xfs >/dev/null || skip "no loop devices, or no mkfs.xfs"

sh_on() { on "$1" sh -ec "$2"; }
fails() { ! "$@"; }
# new_disk MACHINE NAME: makes an image, and names it in /etc/fstab as the disk for /srv.
new_disk() {
    sh_on "$1" "truncate -s 1G /$2.img; mkfs.xfs -qK /$2.img
        sed -i '\, /srv ,d' /etc/fstab; sed -i '1i /$2.img /srv xfs loop,nofail 0 0' /etc/fstab"
}
add_disk() {
    sh_on "$1" 'mknod /dev/loop-control c 10 237; for i in $(seq 0 63); do mknod /dev/loop$i b 7 $i; done
        echo "# disks" >/etc/fstab' && new_disk "$1" old && sh_on "$1" 'systemctl daemon-reload; mount /srv'
}
# connects MACHINE NAME [SED_SCRIPT]: runs the example's line with `connect`, and gives it $token.
connects() { types_line "$1" "$2" connect "${3:-}" <<<"$token" >/dev/null; }
new_token() { token=$(types_line 3 recovery/disk-died-3 'rgkvfs token'); }
identity() { on "$1" cksum /var/lib/rgkv/key; }
has_three_voters() { is_sound 3 && [ "$(on 3 grep -c ' role=voter state=up ' /mnt/kv/.ctrl/machines)" = 3 ]; }
stores_note() { on "$1" grep -rqF a-note-to-keep "$2"; }

machines_start 3
step "make install" install_build "$build"
all use_small_node
for i in 1 2; do step "kv$i has a disk at /srv" add_disk $i; done
step "init" types_example 1 disks/data-another-disk
step "binds the directory" on 1 grep -qx '/srv/rgkv /var/lib/private/rgkv none bind,nofail 0 0' /etc/fstab
sh_on 1 'echo a-note-to-keep >/mnt/kv/note'
step "and the node writes there" stores_note 1 /srv/rgkv

# ---- the file system is enlarged ----

is_full() { on 1 rgkvfs status --json | grep '"disk_full"'; }
writes_large_file() { on 1 timeout 60 dd if=/dev/urandom of=/mnt/kv/large bs=1M count=4 conv=fsync status=none; }
shows_larger_size() { [ "$(on 1 df --output=size /mnt/kv | tail -n 1)" -gt $((1 << 20)) ]; }
started=$(on 1 systemctl show -P InvocationID rgkvd)
sh_on 1 'fallocate -l $(($(df --output=avail /srv | tail -n 1) - 1024))K /srv/filler'
step "the disk is full" wait_until 60 is_full
step "and a write fails" fails writes_large_file
step "the file system grows to 2 GiB" sh_on 1 \
    'truncate -s 2G /old.img; losetup -c $(findmnt -no SOURCE /srv); xfs_growfs /srv >/dev/null'
step "the cluster is healthy again" wait_until 60 is_sound 1
step "the write succeeds" writes_large_file
step "df shows the new size" wait_until 60 shows_larger_size
step "the node has not restarted" test "$(on 1 systemctl show -P InvocationID rgkvd)" = "$started"

token=$(on 1 rgkvfs token)
step "kv2 connects with its disk" connects 2 disks/data-another-disk 's/.*# or: //'
step "kv3 connects" on 3 rgkvfs connect - /mnt/kv <<<"$token"
step "the cluster has three voters" wait_until 90 has_three_voters
step "the copy of kv2 is on its disk" stores_note 2 /srv/rgkv

# ---- a disk died; kv1 has created the cluster, and kv2 has not ----

for i in 1 2; do
    before=$(identity $i)
    step "kv$i gives up its disk" types_example $i recovery/disk-died-1
    step "its mount keeps working" on $i timeout 60 grep -q a-note /mnt/kv/note
    new_disk $i new
    step "the new disk is mounted" types_example $i recovery/disk-died-2
    step "and lacks the data's directory" on $i test ! -e /srv/rgkv
    step "a token" new_token
    step "kv$i connects again" connects $i recovery/disk-died-3
    step "the cluster has three voters" wait_until 90 has_three_voters
    step "the node is a new one" test "$(identity $i)" != "$before"
    step "and has the files on the new disk" stores_note $i /srv/rgkv
done

# ---- a node has lost its identity ----

logged() { on 2 journalctl -u rgkvd | grep -F "$1"; }
sh_on 2 'systemctl stop rgkvd; rm /var/lib/rgkv/manifest; systemctl start --no-block rgkvd'
step "the node says so" wait_until 60 logged "put that file back. A node has lost its identity without it."
step "it connects as a new node" connects 2 recovery/node-lost-identity
step "the cluster has three voters" wait_until 90 has_three_voters
step "the old data is set aside" stores_note 2 /srv/rgkv/former-1
step "and the new node has its own copy" stores_note 2 /srv/rgkv/replicas

# ---- the copies are replaced after a failed sync, as in rgkv-releases(7) ----

member_ids() { on 3 awk '$2 == "addr=10.0.0.2:7400" { print $1 }' /mnt/kv/.ctrl/groups/{ctl,101}/members; }
are_replaced() {
    [ -z "$(on 2 find /srv/rgkv/replicas -name wal.suspect)" ] && has_three_voters &&
        [ "$(member_ids | grep -cvxF "$before")" = 2 ]
}
before=$(member_ids)
step "healing is turned off, or it would repair at once" on 3 rgkvfs heal off
step "the logs are moved away" types_example 2 releases/replacing-copies-after '/^rgkvfs repair/d'
# The node has two copies, and the cluster may find the damage of each at another time. A repair exits with 1 if it
# leaves the other copy damaged.
advises_repair() { [[ $(on 3 rgkvfs status) = *$'\n    rgkvfs repair\n'* ]]; }
names_damage() { [[ $(on 3 rgkvfs status --verbose) = *"has damaged files"* ]]; }
repairs() {
    local said
    said=$(types_line 2 releases/replacing-copies-after 'rgkvfs repair') || [ $? = 1 ] || return 1
    [[ $said = *"has damaged files"* ]] || { echo "$said" && false; }
}
step "the status names the damage" wait_until 60 names_damage
step "the repair" repairs
step "it replaces both copies, or is advised again" wait_until 120 eval 'are_replaced || advises_repair'
are_replaced || step "the second repair" repairs
step "both copies are new" wait_until 120 are_replaced
step "and have the files" stores_note 2 /srv/rgkv/replicas
