#!/bin/bash
# Runs the recipes of rgkv-samba(7) for one server and for fail-over, on three systems with systemd. A fourth is the
# client, which must find its files and its password under the same address after each fault of the volume's owner.
#
#     tests/long/samba-address.sh [power_cut | cut_off | dead_mount | dead_samba | evicted | restart | all_reboot]…
set -euo pipefail
build=$(realpath "${top_builddir:-.build/dev}")
sh "$(dirname "$0")/../packages.sh" --samba || { echo "SKIP: Samba cannot be installed" && exit 77; }
. "$(dirname "$0")/../lib/machines-lib.sh"
address=10.0.0.9 laptop=4
[ $# != 0 ] || set -- power_cut cut_off dead_mount dead_samba evicted restart all_reboot

machines_start 4
n_machines=3
step "make install" install_build "$build"
start_node() {
    types_example "$1" setup/set-up-cluster-1 && { [ "$1" = 1 ] || copy_key "$1"; } &&
        types_line "$1" setup/set-up-cluster-2 'enable --now rgkvd'
}
mount_cluster() { types_example "$1" setup/set-up-cluster-3; }
step "the nodes start" all start_node
step "all mount" all mount_cluster
step "the group joins" types_example 1 setup/set-up-cluster-4

holders() {
    local i
    for i in "${!pid[@]}"; do [ -z "$(ip -n "m$i" address show to $address)" ] || echo "$i"; done
}
# Sets `owner` to the only machine with the address, which must own the volume.
find_owner() {
    owner=$(holders)
    [[ $owner == [123] ]] && on "$owner" timeout 5 ls /srv/nas/samba
}
smb() { on $laptop timeout 10 smbclient -U "anna%${password:-secret}" "${share:-//$address/files}" -c "$1"; }
is_refused() { [[ $(password=wrong smb ls 2>&1) == *NT_STATUS_LOGON_FAILURE* ]]; }
has_file() { smb "get file /root/got" && on $laptop cmp /root/file /root/got; }
is_stored() { on "$owner" cmp - /mnt/kv/nas/files/file <"$work/$laptop/root/root/file"; }
writes_file() {
    on $laptop sh -c 'head -c 100K /dev/urandom >>/root/file' && smb "put /root/file file" && wait_until 30 is_stored
}

# ---- one server ----

# This password stays on machine 1, so it must differ from the password that moves with the volume.
uploads_document() { share=//10.0.0.1/documents password=first smb "put /etc/hostname file"; }
on 1 useradd anna
example samba/intro-1 >>"$work/1/root/etc/samba/smb.conf"
step "one server shares a directory" types_example 1 samba/intro-2 <<<$'first\nfirst'
step "the client writes there" wait_until 60 uploads_document
step "another machine has the file" wait_until 30 on 2 grep -qx kv$laptop /mnt/kv/documents/file
step "the server and the user are removed" on 1 sh -ec 'systemctl stop smbd; userdel anna'

# ---- a share that survives its server ----

# Debian's package starts Samba.
type_recipe() {
    on "$1" systemctl -q enable --now smbd nmbd &&
        example samba/share-survives-server-1 | on "$1" sh -c 'cat >/etc/systemd/system/smbd.service' &&
        types_example "$1" samba/share-survives-server-2
}
step "the recipe is typed" all type_recipe
step "one machine has the address" wait_until 60 find_owner
step "the user gets a password" types_example "$owner" samba/share-survives-server-3 <<<$'secret\nsecret'
step "the client connects" wait_until 60 smb ls
step "and writes" writes_file

is_standby() { is_up "$1" && ! on "$1" pidof smbd && on "$1" pgrep -f '^rgkvfs .*volume=nas'; }
another_has_address() { holders | grep -vx "$owner"; }
main_pid() { on "$owner" systemctl show -P MainPID smbd; }
main_pid_is_not() { [ "$(main_pid)" != "$1" ]; }
# ends_service COMMAND…: runs the command on the owner, and waits until the service there has ended.
ends_service() {
    local before
    before=$(main_pid) && on "$owner" "$@" && wait_until 120 main_pid_is_not "$before"
}

# A machine's network namespace outlives its processes, so the link goes down, too.
power_cut() {
    ip link set "v$owner" down && halt "$owner" && set_address "$owner" "10.0.0.$owner" || return 1
    step "another machine takes the address" wait_until 60 another_has_address
    step "the client reads there" wait_until 60 has_file
    ip link set "v$owner" up && power_on "$owner" && wait_until 60 is_standby "$owner"
}
cut_off() {
    ip link set "v$owner" nomaster || return 1
    step "another machine takes the address" wait_until 60 another_has_address
    step "the old owner has dropped the address before" test "$(holders | wc -l)" = 1
    step "the client reads at the new owner" wait_until 60 has_file
    ip link set "v$owner" master br0 && wait_until 120 is_standby "$owner"
}
dead_mount() { ends_service sh -c 'kill -KILL "$(pgrep -of "^rgkvfs .*volume=nas")"'; }
dead_samba() { ends_service sh -c 'kill -KILL "$(pgrep -ox smbd)"'; }
evicted() { ends_service rgkvfs evict nas /mnt/kv; }
restart() { ends_service systemctl restart smbd; }
all_reboot() { all halt && all power_on; }
others_stand_by() { [ "$1" = "$owner" ] || wait_until 60 is_standby "$1"; }

for fault; do
    step "$fault of machine $owner" "$fault"
    step "one machine has the address" wait_until 120 find_owner
    step "the client finds its file" wait_until 60 has_file
    step "and writes" writes_file
    step "a wrong password is refused" is_refused
    step "the other machines stand by" all others_stand_by
done
step "the cluster is sound" wait_until 120 is_sound 1
