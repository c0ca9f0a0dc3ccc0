#!/bin/bash
# The data's disk on systems with systemd: --data, a boot without the disk, and the manual's recipe that moves the data.
# The disks are images with ext4. RGKVFS_FULL=1 interrupts the recipe at each step, and adds further set-ups.
# shellcheck disable=SC2016 # the machines' shells expand it
set -euo pipefail
build=$(realpath "${top_builddir:-.build/dev}")
. "$(dirname "$0")/../../lib/machines-lib.sh"
[ -e /dev/loop-control ] && command -v mkfs.ext4 >/dev/null || skip "no loop devices, or no mkfs.ext4"
machines_start 3
step "make install" install_build "$build"
data=/var/lib/private/rgkv

sh_on() { on "$1" sh -ec "$2"; }
says() {
    local status=0
    on "$3" timeout 120 "${@:4}" >"$work/said" 2>&1 || status=$?
    [ $status = "$1" ] && grep -qE -- "$2" "$work/said" || { cat "$work/said"; false; }
}
# A machine can mount no image until it has the device files, and each boot removes them.
plug() {
    sh_on "$1" 'mknod /dev/loop-control c 10 237; for i in $(seq 0 63); do mknod /dev/loop$i b 7 $i; done'
}
new_disk() { sh_on "$1" "truncate -s 1G /$2.img; mkfs.ext4 -qF -E nodiscard -J size=4 /$2.img; mkdir -p $3"; }
declare_disk() { sh_on "$1" "echo '/$2.img $3 ext4 loop,nofail${4:-} 0 0' >>/etc/fstab; systemctl daemon-reload"; }
mount_disk() { on "$1" mount -o loop "/$2.img" "$3"; }
reboots() { on "$1" sync -f /var/lib/rgkv/ && halt "$1" && power_on "$1" && wait_until 60 is_up "$1"; }
is_empty() { [ -z "$(on "$1" find "$2" -mindepth 1)" ]; }
identity() { on "$1" cksum /var/lib/rgkv/key; }
listens() { [ -n "$(on "$1" ss -Hltn 'sport = 7400')" ]; }
runs_as() { wait_until 60 listens "$1" && [ "$(identity "$1")" = "$2" ]; }
runs_anew() { wait_until 60 listens "$1" && [ "$(identity "$1")" != "$2" ]; }
unit_status_says() { on "$1" systemctl status rgkvd | grep "Status: .*$2" >/dev/null; }
logged() { on "$1" journalctl -u rgkvd | grep "$2" >/dev/null; }
waits_for() {
    local text="waits for its data disk: $2 is not mounted. To go on without"
    wait_until 60 unit_status_says "$1" "$text" && wait_until 60 logged "$1" "$text" &&
        ! listens "$1" && is_empty "$1" $data
}
stores_in() {
    on 1 timeout 60 sh -c "echo mark-$((++marks)) >/mnt/kv/mark" && wait_until 60 on "$1" grep -rqF "mark-$marks" "$2"
}
marks=1000

# ---- --data ----

for i in 1 2 3; do
    plug $i
    sh_on $i 'echo "RGKVD_OPTIONS=\"--memory-bytes 64M --shards 16\"" >/etc/default/rgkvd'
done
new_disk 1 a /var/lib/rgkv && declare_disk 1 a /var/lib/rgkv && on 1 mount /var/lib/rgkv
step "init uses a disk at /var/lib/rgkv" says 0 "file system /var/lib/rgkv, which has 9[0-9.]* MiB free" \
    1 rgkvfs init /mnt/kv
token=$(grep -om 1 'rgkv1-[^ ]*' "$work/said")
step "a second init moves nothing" says 1 "keeps its data in /var/lib/rgkv already" 1 rgkvfs init --data /opt/x /mnt/kv

new_disk 2 a /srv && mount_disk 2 a /srv
refuses() { says "$1" "$2" 2 rgkvfs connect "${@:3}" "$token" /mnt/kv; }
step "--data refuses other files" refuses 1 "/etc is not an empty directory" --data /etc
step "a missing parent" refuses 1 "no directory /srv/disk" --data /srv/disk/rgkv
step "the mount point" refuses 3 "in the rgkvfs mount" --data /mnt/kv/data
step "and a client" refuses 3 "needs no --data" --client --data /srv/rgkv
step "the refusals wrote nothing" on 2 test ! -s /etc/fstab
sh_on 2 'mkdir /late; echo "disk /late tmpfs noauto 0 0" >/etc/fstab'
step "--data refuses a disk that is not mounted" refuses 1 "not mounted. Run: mount /late" --data /late/rgkv
sh_on 2 ': >/etc/fstab'
for what in "connect takes a relative --data" "it can be repeated"; do
    step "$what" says 0 "goes to /srv/my data, on the file system /srv, which has" \
        2 env -C /srv rgkvfs connect --data "my data/" "$token" /mnt/kv
done
step "/etc/fstab has one line" test "$(on 2 grep -c . /etc/fstab)" = 1
step "without --data the system's disk is named" says 0 "goes to /var/lib/rgkv, on the file system /, which has" \
    3 rgkvfs connect "$token" /mnt/kv
step "the node writes to its disk" stores_in 2 "/srv/my data"

# ---- a boot without a disk that is not in /etc/fstab ----

node=$(identity 2)
on 2 rm /etc/rgkvd-disk
step "an older set-up is protected after a restart" sh_on 2 'systemctl try-restart rgkvd; grep -qx /srv /etc/rgkvd-disk'
step "the machine boots without the disk" reboots 2
step "the node waits" waits_for 2 /srv
step "the machine's mount works" wait_until 60 on 2 grep -q mark /mnt/kv/mark
step "connect starts no new node" refuses 1 "/srv is not mounted"
step "--lost names the disk" says 1 "/srv is not mounted" 2 rgkvd --data /var/lib/rgkv --lost 10.0.0.9
plug 2 && mount_disk 2 a /srv
step "with the disk it is the same node" runs_as 2 "$node"
step "and writes there" stores_in 2 "/srv/my data"

# ---- the recipe ----

recipe() { example disks/moving-data | sed "1s|/srv/rgkv|'$1'|"; }
moves() { on "$1" bash -ec "$(recipe "$2")"; }
# interrupted I DIR TEXT [COMMAND]: runs rgkvd-move-data up to its first line with TEXT. There the script runs COMMAND,
# which must succeed, and exits.
interrupted() {
    local status=0 cut
    cut=$(text=$3 line="${4:-:}; exit 9" awk 'index($0, ENVIRON["text"]) && !n++ { print ENVIRON["line"] } 1' \
        "$source/src/rgkvd/rgkvd-move-data")
    on "$1" sh -c "$cut" rgkvd-move-data "$2" || status=$?
    [ $status = 9 ] && wait_until 60 listens "$1"
}
nothing_is_beneath() { [ -z "$(on "$1" unshare -m sh -ec "while umount -q $data; do :; done; ls -A $data")" ]; }

# A verification makes the node save its rows. The log is short, so it keeps the linked segments.
verifies() { wait_until 120 on 3 timeout 100 rgkvfs verify; }
has_extents() { [ -n "$(on 3 find $data -name '*.ext' -links "$1")" ]; } # LINKS
becomes_sound() { wait_until 120 on 3 timeout 20 rgkvfs check; }
step "the cluster is sound" becomes_sound
step "a large file is written" sh_on 3 'head -c 4M /dev/urandom >/mnt/kv/large'
step "and saved" verifies
step "the unit's sandbox allows extents" has_extents 2
# A restarted node soon drops those segments, so one extent gets a second link that lasts.
on 3 find $data -name '*.ext' -exec ln {} $data/second-link ';' -quit

node=$(identity 3)
new_disk 3 a /srv && declare_disk 3 a /srv && on 3 ln -s srv /link
for dir in /srv/rgkv /link/rgkv /srv; do
    step "the recipe refuses $dir without its disk" says 1 "not mounted. Run: mount /srv$" 3 bash -ec "$(recipe $dir)"
done
sh_on 3 'mkdir /unit; printf "[Mount]\nWhat=disk\nWhere=/unit\nType=tmpfs\n" >/etc/systemd/system/unit.mount'
step "also the disk of a mount unit" says 1 "not mounted" 3 bash -ec "$(recipe /unit/rgkv)"
step "and writes nothing there" is_empty 3 /srv
on 3 mount /srv
step "the recipe spares other files" says 1 "not empty" 3 bash -ec "$(recipe /usr/share/misc)"
on 3 mount --mkdir -t tmpfs -o nr_inodes=4 tmpfs /small
step "a disk is too small" says 1 "goes on with the old directory" 3 bash -ec "$(recipe /small/rgkv)"
step "and is left empty" is_empty 3 /small
on 3 mount -o remount,size=1M /small
step "a lack of room is seen before the node stops" says 1 "has only 1 MiB free" 3 bash -ec "$(recipe /small/rgkv)"
step "a restart during the copy runs no node, but its end does" interrupted 3 /srv/rgkv "touch /etc/fstab" \
    'systemctl restart rgkvd; [ -z "$(ss -Hltn "sport = 7400")" ]'
step "the node goes on" stores_in 3 $data
step "it is interrupted before the deletion" interrupted 3 /srv/rgkv readlink
step "it is repeated" moves 3 /srv/rgkv
step "the copy is not the outdated one" on 3 grep -rqF "mark-$marks" /srv/rgkv
step "the old copy is gone" nothing_is_beneath 3
step "the copy has the hard links" test "$(on 3 stat -c %h $data/second-link)" -ge 2
step "once more does no harm" moves 3 /srv/rgkv
step "the node is the same" runs_as 3 "$node"

# The second disk needs a unit that waits, as a LUKS device waits for its passphrase.
sh_on 3 'printf "[Unit]\nDefaultDependencies=no\n[Service]\nType=oneshot\nRemainAfterExit=yes\nExecStart=%s\n" \
    "sh -c \"until [ -e /dev/loop63 ]; do sleep 0.1; done\"" >/etc/systemd/system/unlock.service'
new_disk 3 b /big && declare_disk 3 b /big ,x-systemd.requires=unlock.service && on 3 systemctl start /big
sh_on 3 'cat >/faults.so' <"$build/tests/tools/faults.so"
step "the data moves to a bigger disk, which refuses hard links" on 3 env LD_PRELOAD=/faults.so RGKV_FAULT_CALLS=l \
    RGKV_FAULT_ERROR=1 RGKV_FAULT_TIMES=0 bash -ec "$(recipe /big/rgkv)"
step "the links are split" has_extents 1
step "and the extents are whole" verifies
step "the first disk is empty" is_empty 3 /srv/rgkv
step "the node writes to the second" stores_in 3 /big/rgkv

# ---- a disk of /etc/fstab that comes late ----

step "the machine boots while the disk is locked" reboots 3
step "the node waits" waits_for 3 /big
step "the process that awaits the disk is killed" on 3 systemctl kill --kill-who=main --signal=KILL rgkvd-disk
step "the machine's mount works" wait_until 60 on 3 grep -q mark /mnt/kv/mark
plug 3
step "with the disk it is the same node" runs_as 3 "$node"
is_after() { on 3 systemctl show -P After "$1" | grep -F "$2" >/dev/null; }
unmounts_last() { is_after rgkvd rgkvd-disk.target && is_after rgkvd-disk.target var-lib-private-rgkv.mount; }
step "it will stop before the disk is unmounted" wait_until 60 on 3 systemctl is-active rgkvd-disk.target
step "by the order of the units" unmounts_last

# ---- the disk is lost ----

node=$(identity 2)
sh_on 2 "systemctl stop rgkvd; umount $data /srv; systemctl start rgkvd"
step "the node waits" waits_for 2 /srv
step "the manual goes on without the disk" types_example 2 disks/disk-missing
step "as a new node" runs_anew 2 "$node"

[ -n "${RGKVFS_FULL:-}" ] || exit 0

# ---- the long form ----

step "the cluster heals" becomes_sound
node=$(identity 3)
on 3 systemctl start /srv
places=(/srv/rgkv /big/rgkv) n=0
for line in "rm -rf" "ln -s" "flock 8" "cp -aT" escaped= "mv /etc" "|| [ -e \$notice" "exec 8>&-" \
    unshare 'rm "$new'; do
    new=${places[n % 2]} old=${places[++n % 2]}
    step "the recipe is interrupted before $line" interrupted 3 "$new" "$line"
    step "the node goes on" stores_in 3 $data
    step "it is repeated" moves 3 "$new"
    step "nothing is lost" on 3 grep -rqF "mark-$marks" "$new"
    step "the old copy is gone" is_empty 3 "$old"
done
step "the node is the same" runs_as 3 "$node"

sh_on 3 "systemctl stop rgkvd; umount $data /big"
new_disk 3 b /big
step "a new disk takes the place" on 3 systemctl start rgkvd
step "it gets a new node" runs_anew 3 "$node"
step "which copies the files" stores_in 3 /big/rgkv
step "the cluster heals" becomes_sound

node=$(identity 1)
step "the machine with a disk at /var/lib/rgkv boots without it" reboots 1
step "the node waits" waits_for 1 /var/lib/rgkv
plug 1
step "the service mounts the disk when it has come" runs_as 1 "$node"
step "the recipe moves that data, too" moves 1 "/opt/my data"
step "the node is the same" runs_as 1 "$node"
step "and writes there" stores_in 1 "/opt/my data"
step "the data moves on" moves 1 /opt/rgkv
step "and leaves nothing" is_empty 1 "/opt/my data"
step "the system's disk needs no record" on 1 test ! -e /etc/rgkvd-disk
