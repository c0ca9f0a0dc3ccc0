#!/bin/bash
# connect and the installer warn of a disk that is much smaller than the others. The recipe of rgkv-groups(7) for SSDs
# and hard disks keeps each volume on its kind of disk. All disks are tmpfs, on systems with systemd.
# shellcheck disable=SC2016 # The machines' shells expand it.
set -euo pipefail
build=$(realpath "${top_builddir:-.build/dev}")
. "$(dirname "$0")/../../lib/machines-lib.sh"
machines_start 3
step "make install" install_build "$build"

runs() { on "$1" timeout 120 "${@:2}" >"$work/said" 2>&1 || { cat "$work/said" && false; }; }
said() { grep -qE -- "$1" "$work/said" || { cat "$work/said" && false; }; }
said_not() { ! grep -E -- "$1" "$work/said"; }
# add_disk MACHINE SIZE DIRECTORY
add_disk() { on "$1" mount --mkdir -t tmpfs -o "size=$2" tmpfs "$3"; }
# installer_runs MACHINE COMMAND: runs a command with the functions that the installer sends to a machine.
installer_runs() { runs "$1" sh -c "$(cat "$source"/fuse/install/machine/*.sh)"$'\n'"$2"; }

# ---- a small disk ----

sizes=("" 8g 8g 900m)
for i in 1 2 3; do
    add_disk $i "${sizes[i]}" /var/lib/rgkv
    on $i sh -c 'echo "RGKVD_OPTIONS=\"--memory-bytes 64M --shards 16\"" >/etc/default/rgkvd'
done
step "init" runs 1 rgkvfs init /mnt/kv
token=$(grep -om 1 'rgkv1-[^ ]*' "$work/said")
step "growth is turned on, as by the installer" runs 1 rgkvfs grow on
step "a machine with an equal disk connects" runs 2 rgkvfs connect "$token" /mnt/kv
step "without a warning" said_not warning
step "the installer's last step" installer_runs 1 show_state
step "has none either" said_not Warning
step "a machine with a small disk connects" runs 3 rgkvfs connect "$token" /mnt/kv
warning='kv3 has space for only ([78][0-9.]+) MiB, .* At most \1 MiB of data fits with all its copies'
step "with a warning" said "^rgkvfs: warning: $warning"
step "df keeps its rule" test "$(on 1 df --output=size -BG /mnt/kv | tail -n 1 | tr -d ' ')" = 8G
step "the installer repeats connect" installer_runs 3 "without_hints rgkvfs connect $token /mnt/kv"
step "and hides that warning" said_not warning
step "its last step" installer_runs 1 show_state
step "shows it" said "^Warning: $warning"

# ---- SSDs and hard disks ----

start_second_node() {
    add_disk "$1" 32g /srv/hdd && types_example "$1" groups/ssds-hard-disks-2 "s/listen 10.0.0.1/listen 10.0.0.$1/"
}
# is_on PORT VOLUME: three nodes with that port hold the volume.
is_on() { runs 1 rgkvfs volume ls "$2" && said "holds it, on( 10\.0\.0\.[1-3]:$1){3}$"; }
are_placed() { is_on 7400 db && is_on 7401 films; }
# holds_text DIRECTORY TEXT
holds_text() { on 1 grep -rqF "$2" "$1"; }

step "growth is turned off" types_example 1 groups/ssds-hard-disks-1
step "each machine starts a second node" all start_second_node
step "the volumes are made and moved" types_example 1 groups/ssds-hard-disks-3
step "each is in its group" are_placed
step "both get files" runs 1 sh -ec 'echo a-row >/mnt/kv/db/file; echo a-frame >/mnt/kv/films/file'
step "the database is on the SSD" wait_until 30 holds_text /var/lib/rgkv/ a-row
step "the film is on the hard disk" wait_until 30 holds_text /srv/hdd a-frame
step "the cluster is healthy" wait_until 60 is_sound 1

step "healing is quick" runs 1 rgkvfs heal 5s
step "the node on one SSD ends" runs 3 systemctl stop rgkvd
is_overdue() { on 1 rgkvfs status --verbose | grep -E "10.0.0.3:7400 has been silent for (1[0-9]|[2-9][0-9]) s"; }
step "for twice the healing time" wait_until 90 is_overdue
step "no hard disk has taken its place" are_placed
