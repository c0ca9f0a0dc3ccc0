#!/bin/bash
# The units on two systems with systemd: a misspelt settings file, a change of the target, the death of each process,
# and a shutdown of a machine that reaches its cluster through a tunnel.
# shellcheck disable=SC2016 # the machines' shells expand it
set -euo pipefail
build=$(realpath "${top_builddir:-.build/dev}")
. "$(dirname "$0")/../../lib/machines-lib.sh"
machines_start 2
step "make install" install_build "$build"

# Machine 1 has the node. Machine 2 has the services, and a volume whose unit has an escape in its name.
root=$work/2/root mount='rgkvfs@srv-my\x2ddb.service' db='my\x2ddb.service'
sh_on() { on "$1" bash -ec "${@:2}"; }
# unit MACHINE NAME LINE…
unit() {
    printf '%s\n' '[Install]' WantedBy=multi-user.target '[Unit]' "${@:3}" >"$work/$1/root/etc/systemd/system/$2"
}
property() { on "$1" systemctl show -P "$3" "$2"; }
is() { [ "$(property "$1" "$2" ActiveState)" = "$3" ] && [ -z "$(property "$1" "$2" Job)" ]; }
logged() { on "$1" journalctl -u "$2" | grep -F -- "$3" >/dev/null; }
kill_unit() { on "$1" systemctl kill --kill-who=main --signal=KILL "$2"; }
is_new() { is "$1" "$2" active && [ "$(property "$1" "$2" InvocationID)" != "$3" ]; }
# returns MACHINE UNIT [VICTIM]: the unit starts anew after the victim's main process was killed.
returns() {
    local old
    old=$(property "$1" "$2" InvocationID) && kill_unit "$1" "${3:-$2}" && wait_until 90 is_new "$1" "$2" "$old"
}
set_up_cluster() {
    local token
    echo 'RGKVD_OPTIONS="--memory-bytes 64M --shards 16"' >"$work/1/root/etc/default/rgkvd"
    token=$(on 1 rgkvfs init /mnt/kv | grep -o 'rgkv1-[^ ]*') &&
        on 2 rgkvfs connect --client "$token" /mnt/kv >/dev/null &&
        sh_on 2 'mkdir -p /var/lib/kubelet/plugins_registry /srv/my-db; rgkvfs plugin enable' >/dev/null
}
step "a cluster" set_up_cluster
step "the page opens in the node's sandbox" sh_on 1 'umask 077; rgkvfs page on >/dev/null'

# ---- a settings file that no unit reads ----

right=/etc/default/${mount%.service}
is_refused() {
    echo RGKVFS_OPTIONS=volume=db,allow_other,ctrl=none >"$root/etc/default/rgkvfs@$1"
    ! on 2 systemctl start "$mount" 2>/dev/null && is 2 "$mount" failed &&
        wait_until 20 logged 2 "$mount" "no unit reads /etc/default/rgkvfs@$1"
}
mounts_as() {
    on 2 systemctl start "$mount" && on 2 test -e "/srv/my-db/$1" && on 2 systemctl stop "$mount"
}
for name in '-srv-my\x2ddb' 'srv-my\x2ddb.service' 'Srv_my\\x2ddb'; do
    step "the file rgkvfs@$name is refused" is_refused "$name"
    rm "$root/etc/default/rgkvfs@$name"
done
step "and so is rgkvfs@my-db, because nothing was mounted there yet" is_refused my-db
rm "$root/etc/default/rgkvfs@my-db"
step "and so is rgkvfs@srv-my-db" is_refused srv-my-db
step "with the remedy" logged 2 "$mount" "Run: mv /etc/default/rgkvfs@srv-my-db '$right'"
on 2 mkdir -p /srv/my/db
step "that name is right for /srv/my/db" mounts_as .ctrl
sh_on 2 'rm -r /srv/my; mkdir /mnt/kv/db; : >/mnt/kv/db/log; mkdir "/etc/systemd/system/$0.d"
    printf "[Service]\nEnvironmentFile=/etc/default/rgkvfs@srv-my-db\n" >"/etc/systemd/system/$0.d/file.conf"
    systemctl daemon-reload' "$mount"
step "and a drop-in may name any file" mounts_as log
sh_on 2 'rm -r "/etc/systemd/system/$0.d"; systemctl daemon-reload; mv /etc/default/rgkvfs@srv-my{-,x2d}db' "$mount"
step "systemd reads the name that has lost its backslash" mounts_as log
on 2 mv /etc/default/rgkvfs@{srv-myx2ddb,my-db}
has_lost_options() {
    ! on 2 systemctl start "$mount" 2>/dev/null && is 2 "$mount" failed &&
        wait_until 20 logged 2 "$mount" "this unit last mounted $1 at /srv/my-db, but its options are gone"
}
step "a unit whose volume has vanished from its settings is refused" has_lost_options volume=db
on 1 rgkvfs volume snapshot db@first /mnt/kv >/dev/null
for option in snapshot=db@first prefix=db; do
    echo "RGKVFS_OPTIONS=$option" >"$root$right"
    step "the unit mounts $option" mounts_as log
    rm "$root$right"
    step "and is refused without that" has_lost_options $option
done
echo RGKVFS_OPTIONS=allow_other >"$root$right"
step "options of its own may ask for all files" mounts_as .ctrl
rm "$root$right"
step "rgkvfs@my-db does not stop a mount that has worked" mounts_as .ctrl
step "but gets a warning" wait_until 20 logged 2 "$mount" "run: mv /etc/default/rgkvfs@my-db '$right'"
on 2 mv /etc/default/rgkvfs@my-db "$right"

# ---- another mount point than /mnt/kv ----

echo 'RGKVFS_BACKUP_COMMAND="pwd >/backed-up"' >"$work/1/root/etc/default/rgkvfs-backup"
echo 'RGKVFS_NOTIFY_COMMAND="cat >/notified"' >"$work/1/root/etc/default/rgkvfs-notify"
echo RGKVFS_OPTIONS=prefix=db >"$work/1/root/etc/default/rgkvfs@app"
sh_on 1 'mkdir /app /data; systemctl -q disable --now rgkvfs@mnt-kv; systemctl -q enable --now rgkvfs@{app,data}'
step "a backup uses the machine's mount" sh_on 1 \
    'echo text >/data/note; systemctl start rgkvfs-backup; grep -q ^/data/ /backed-up'
step "and so does a notification" sh_on 1 'systemctl start rgkvfs-notify; grep -q sound /notified'
sh_on 1 'systemctl -q disable --now rgkvfs@{app,data}; systemctl -q enable --now rgkvfs@mnt-kv'

# ---- passwords in the settings ----

# passes_password SERVICE LINE [ENCODING]: the service's command gets the password of that first line.
passes_password() {
    printf '%b\r\nRGKVFS_%s_COMMAND=printenv PASSWORD >/got\r\n' "$2" "${1^^}" |
        iconv -f LATIN1 -t "${3:-LATIN1}" >"$work/1/root/etc/default/rgkvfs-$1"
    sh_on 1 "rm -rf /got /var/lib/rgkvfs-notify; echo off >/mnt/kv/.ctrl/backup; systemctl reset-failed
        systemctl start rgkvfs-$1; grep -q ^hunter2 /got"
}
for service in backup notify; do
    step "$service takes a password after a byte order mark" passes_password $service '\xef\xbb\xbfPASSWORD=hunter2'
    step "after export" passes_password $service 'export PASSWORD=hunter2'
    step "in Latin-1" passes_password $service 'PASSWORD=hunter2\xe4'
    step "and in UTF-16" passes_password $service PASSWORD=hunter2 UTF-16
done
sh_on 1 'journalctl --sync; journalctl --all -o cat >/journal'
step "the journal has the backups" grep -aq 'rgkvfs backup' "$work/1/root/journal"
step "but not the password" test "$(grep -ac hunter2 "$work/1/root/journal")" = 0

# ---- the services of the recipe, and containers ----

bound=("BindsTo=$mount" "After=$mount" '[Service]')
unit 2 "$db" "${bound[@]}" "ExecStart=sh -c 'echo start >>/srv/my-db/log; sync /srv/my-db/log; exec sleep 1000'" \
    "ExecStop=-sh -c 'while [ -e /gate ]; do sleep 0.1; done; echo saved >/srv/my-db/dump; sync /srv/my-db/dump'"
slow_stop="ExecStop=sh -c 'while [ -e /gate ]; do sleep 0.1; done'"
unit 2 app.service "Requires=$db" "After=$db" '[Service]' 'ExecStart=sleep 1000' "$slow_stop"
unit 2 slow.service "${bound[@]}" 'ExecStart=sleep 1000' "$slow_stop"
for name in stopped quick cancelled; do unit 2 $name.service "${bound[@]}" 'ExecStart=sleep 1000'; done
step "the services start" on 2 systemctl enable -q --now "$db" app slow stopped quick cancelled
on 2 systemctl stop stopped

# A container logs its signals, and ends when /gate is gone. The engine "k3s" leaves its container running.
echo 'mount --bind /run/rgkvfs-volumes/pods /data; exec 3>>"/data/$1"; trap "echo signal >&3; ends=1" TERM
    : >"/run/$1.up"; until [ -n "${ends:-}" ] && [ ! -e /gate ]; do sleep 0.1; done; echo ended >&3' >"$root/container"
unit 2 k3s.service '[Service]' KillMode=process "ExecStart=sh -c 'unshare -m sh /container left & exec sleep 1000'"
unit 2 quadlet.service '[Service]' KillMode=mixed "ExecStart=unshare -m sh /container stopped"
containers_start() {
    sh_on 2 'mkdir /data; rgkvfs volume create pods; curl -sf --unix-socket /run/docker/plugins/rgkvfs.sock \
        -d "{\"Name\": \"pods\", \"ID\": \"id\"}" http://localhost/VolumeDriver.Mount
        systemctl enable -q --now k3s quadlet' >/dev/null && wait_until 30 on 2 ls /run/left.up /run/stopped.up
}
step "the containers start" containers_start

# ---- another target ----

our_units() { on "$1" systemctl list-units --state=active --plain --no-legend 'rgkv*' | cut -d' ' -f1; }
keeps_units() {
    local before
    unit "$1" other.target AllowIsolate=yes Requires=basic.target "Wants=$db app.service cancelled.service" \
        Wants={slow,quick,k3s,quadlet}.service
    before=$(our_units "$1") && on "$1" systemctl isolate other.target &&
        wait_until 20 eval "[ -z \"\$(on $1 systemctl list-jobs --no-legend)\" ]" &&
        diff <(echo "$before") <(our_units "$1")
}
on 2 systemctl start rgkvfs-notify.timer rgkvfs-backup.timer
for i in 1 2; do step "another target stops none of our units on machine $i" keeps_units $i; done

# ---- each process dies ----

step "the node returns" returns 1 rgkvd
step "the shared mount returns" returns 2 rgkvfs@mnt-kv
step "the plug-in returns" returns 2 rgkvfs-plugin
[ ! -x "$build/rgkvfs-csi" ] || step "the CSI driver returns" returns 2 rgkvfs-csi
step "and they work" sh_on 2 'echo new >/mnt/kv/file; rgkvfs volume list >/dev/null'

# The first attempts after the crash fail, because the mount point is not empty.
has_failed_twice() { [ "$(property 2 "$mount" NRestarts)" -gt 2 ]; }
has_started() { [ "$(on 2 grep -c start /srv/my-db/log)" = "$1" ]; }
sh_on 2 'unshare -m sh -ec "umount -l /srv/my-db; chattr -i /srv/my-db; : >/srv/my-db/obstacle"
    ls -ld /srv/my-db >/dev/null'
# Before the mount tries again, it waits for app and slow, which are slow to stop. The database stops only after app.
are_queued() { [ "$(on 2 systemctl list-jobs "$db" {app,slow,quick}.service | grep -cE ' (re)?start ')" = 4 ]; }
has_queued() { are_queued && is 2 "${mount/rgkvfs/rgkvfs-dependents}" inactive; }
: >"$root/gate"
kill_unit 2 "$mount"
step "the services are queued while the slowest still stops" wait_until 60 has_queued
on 2 sh -ec 'systemctl stop quick; systemctl stop --no-block slow; rm /gate'
step "the unit of a volume removes its dead mount" wait_until 60 logged 2 "$mount" "is not empty"
step "and tries again" wait_until 60 has_failed_twice
step "its service is down meanwhile" test "$(property 2 "$db" MainPID)" = 0
# The mount's next attempt hangs, because the node is frozen.
on 1 systemctl kill --signal=STOP rgkvd
on 2 rm /srv/my-db/obstacle
waits_for_node() { on 2 sh -c 'ss -Htnp | grep "pid=$0,"' "$(property 2 "$mount" MainPID)"; }
step "an attempt waits for the node" wait_until 60 waits_for_node
on 2 systemctl stop cancelled
on 1 systemctl kill --signal=CONT rgkvd
step "the service returns with the mount" wait_until 90 has_started 2
step "and so does the one that needs it" wait_until 30 is 2 app active
for name in stopped slow quick cancelled; do step "the $name service stays down" is 2 $name inactive; done

step "a mount is stopped and started by hand" sh_on 2 'systemctl stop "$0"; systemctl start "$0"' "$mount"
step "its service stays down" is 2 "$db" inactive
on 2 systemctl start "$db"

# ---- a shutdown behind a tunnel ----

# The tunnels' units are ordered like wg-quick@.service. When a tunnel stops, it records each rgkvd and rgkvfs that
# still runs.
tunnels=(wg-quick@wg0 tailscaled zerotier-one openvpn@a openvpn-client@a openvpn-server@a nebula)
tunnels_start() {
    local name
    echo 'pgrep -a "^rgkv(d|fs)$" >>/outlived; : >"/ended-$1"; ip link set eth0 down' >"$work/$1/root/tunnel-down"
    for name in "${tunnels[@]}"; do
        unit "$1" "${name/@*/@}.service" {After,Wants}=network-online.target '[Service]' Type=oneshot \
            RemainAfterExit=yes ExecStart=true "ExecStop=sh /tunnel-down $name"
    done
    types_example "$1" services/tunnels && on "$1" systemctl start "${tunnels[@]}"
}
is_off() { ! kill -0 "${pid[$1]}"; }
tunnels_ended_last() { (cd "$work/$1/root" && ls "${tunnels[@]/#/ended-}" >/dev/null && ! grep . outlived); }
for i in 1 2; do step "machine $i has tunnels" tunnels_start $i; done
: >"$root/gate"
on 2 systemctl poweroff || true
step "the volume signals the container that its engine has left" wait_until 50 logged 2 rgkvfs-volume@pods SIGTERM
rm "$root/gate"
step "the machine does not wait its minute" wait_until 50 is_off 2
unset "pid[2]"
step "its tunnels have ended last" tunnels_ended_last 2
step "the service could save" test "$(on 1 cat /mnt/kv/db/dump)" = saved
for name in left stopped; do
    step "the $name container has saved, after one signal" \
        diff <(printf 'signal\nended\n') <(on 1 cat /mnt/kv/pods/$name)
done

unit 1 wg-quick@late.service '[Service]' Type=oneshot 'ExecStart=sleep 1000'
step "a tunnel that does not come up holds up neither the node nor a mount" sh_on 1 'systemctl daemon-reload
    systemctl stop rgkvfs@mnt-kv rgkvfs-going-down rgkvd rgkvd-tunnels.target rgkvfs-tunnels.target
    systemctl start --no-block wg-quick@late; timeout 60 systemctl start rgkvd rgkvfs@mnt-kv'
on 1 systemctl poweroff || true
step "the machine of the node shuts down" wait_until 60 is_off 1
unset "pid[1]"
step "its tunnels have ended last" tunnels_ended_last 1
echo "units: all done"
