# Checks that services and containers recover by themselves. They run on the first of three systemd machines. Bash.
# The caller includes containers-lib.sh, sets $engine to docker or podman, and gives machine 1 the image busybox.
#
#     workload_start                            # services, a line in fstab, and containers
#     boots_alone 45                            # a power cut; the second machine boots at least 45 s after the first
#     reboots; volume_is_taken                  # these need all three machines, and leave the workload running
#     mount_is_stuck; addresses_change

engine() { on 1 "$engine" "$@"; }
runs() { [ "$(engine container inspect -f '{{.State.Status}}' "$1")" = running ]; }
is_down() { ! runs "$1"; }
writes() { engine exec "$1" sh -c 'test -s /data/first && echo more >>/data/log && sync /data/log'; }
is_active() { on 1 systemctl -q is-active "$1"; }

# run_container NAME POLICY OPTION…
run_container() {
    engine run -d --name "$1" --restart "$2" --stop-timeout 5 "${@:3}" busybox \
        sh -c 'trap "sleep 0.3; echo ended >/data/ended; exit" INT TERM; sleep 100000 & wait' >/dev/null
}
# add_service NAME LINE…: the lines are for [Unit].
add_service() {
    printf '%s\n' '[Unit]' "${@:2}" '[Service]' "ExecStart=sh -c 'echo start >>/srv/$1/log; exec sleep 100000'" \
        '[Install]' WantedBy=multi-user.target >"$work/1/root/etc/systemd/system/$1.service"
    on 1 sh -ec "systemctl daemon-reload; systemctl enable -q --now $1"
}

services_start() {
    types_example 1 volumes/mount-volume-each-1 2>/dev/null || return 1
    on 1 sed -i 's/volume=db/&,timeout=1/' /etc/default/rgkvfs@srv-db # A start at boot must outlast this.
    add_service db BindsTo=rgkvfs@srv-db.service After=rgkvfs@srv-db.service || return 1
    example volumes/mount-volume-each-2 | sed 's/\<db\>/tab/g' >>"$work/1/root/etc/fstab"
    on 1 mkdir /srv/tab && add_service tab RequiresMountsFor=/srv/tab
}
containers_start() {
    local name policy=unless-stopped needs=(--network container:one)
    [ "$engine" = docker ] || policy=always needs=(--requires one) # Podman starts no other policy at a boot.
    for name in one two three; do engine volume create --driver rgkvfs $name >/dev/null || return 1; done
    run_container one $policy -v one:/data && run_container two always -v two:/data -v three:/more &&
        run_container beside always "${needs[@]}" && run_container plain always &&
        run_container stopped unless-stopped -v one:/data && engine stop stopped >/dev/null || return 1
    for name in one two; do engine exec $name sh -c 'echo first >/data/first; sync /data/first' || return 1; done
    [ "$engine" = docker ] || on 1 systemctl enable -q podman-restart
}
workload_start() {
    on 1 ln -s /lib/systemd/system/systemd-user-sessions.service /etc/systemd/system/multi-user.target.wants
    step "services of the recipes" services_start
    step "containers with restart policies" containers_start
    on 1 sync /srv/db/log /srv/tab/log
}

has_restarted() { is_active "$1" && [ "$(on 1 grep -c start "/srv/$1/log")" -gt 1 ]; }
waits() { on 1 journalctl -b -u "$1" | grep "waiting for the other machines"; }
boots_alone() {
    local since name starter=podman-restart
    [ "$engine" = podman ] || starter=docker
    all halt
    since=$SECONDS
    step "one machine boots alone" power_on 1
    step "users can log in" wait_until 25 is_active systemd-user-sessions
    step "$starter has started" wait_until 60 is_active $starter
    step "a container without a volume runs" runs plain
    step "one with a volume does not" is_down one
    for name in rgkvfs@srv-db srv-tab.mount; do step "$name waits" wait_until 30 waits $name; done
    sleep $((since + $1 > SECONDS ? since + $1 - SECONDS : 0))
    step "a second machine boots" power_on 2
    for name in one two; do step "the container $name is back" wait_until 90 writes $name; done
    step "and the one that needs it" wait_until 30 runs beside
    for name in db tab; do step "the service $name is back" wait_until 60 has_restarted $name; done
    step "the stopped container stays stopped" is_down stopped
    step "the mount will stop after the sessions" wait_until 30 is_active rgkvfs-mounted@mnt-kv.target
    on 1 systemctl restart rgkvfs-plugin
    step "a restart of the plug-in leaves the containers alone" writes one
}

reboots() {
    printf '%s\n' '[Unit]' After=remote-fs.target '[Service]' Type=oneshot RemainAfterExit=yes \
        'ExecStart=mountpoint /mnt/kv' '[Install]' WantedBy=multi-user.target \
        >"$work/1/root/etc/systemd/system/web.service"
    on 1 systemctl -q enable web
    on 1 sh -c 'rm -f /run/rgkvfs-volumes/two/ended; systemctl poweroff' || true
    step "the first machine shuts down" wait_until 60 eval "! kill -0 ${pid[1]}"
    unset "pid[1]"
    step "a container could write until its end" on 2 test -s /mnt/kv/two/ended
    step "it boots" power_on 1
    step "a service after remote-fs.target finds the mount" wait_until 60 is_active web
    step "the container is back" wait_until 60 writes two
    step "the stopped one is not" is_down stopped
}

freeze_mount() { mount=$(on 1 pgrep --oldest -f "/run/rgkvfs-volumes/$1 -f") && on 1 kill -STOP "$mount"; }
mount_is_stuck() {
    local mount
    freeze_mount three
    on 1 umount --lazy --internal-only --no-canonicalize /run/rgkvfs-volumes/three
    step "a mount that does not end is killed" wait_until 120 on 1 test ! -e "/proc/$mount"
    step "its container is back" wait_until 60 writes two
}

# The other machine mounts the volume while the owner's mount is frozen.
take_volume() {
    local mount
    freeze_mount "$1" || return 1
    on 2 sh -ec "mkdir -p /srv/$1; rgkvfs --config /etc/default/rgkvfs /srv/$1 -o volume=$1,wait=60" 2>/dev/null &&
        on 1 kill -CONT "$mount"
}
volume_is_taken() {
    step "another machine takes a volume" take_volume two
    sleep 25 # Outlasts the container engine's own restart attempt, which waits 15 s for the volume.
    step "its container is down" is_down two
    on 2 umount /srv/two
    step "it is back when the volume is free" wait_until 60 writes two

    engine stop two >/dev/null
    step "a container that is stopped leaves its volume" on 2 rgkvfs --config /etc/default/rgkvfs /srv/two -o volume=two
    step "the plug-in forgets its refusals" wait_until 90 on 1 sh -c '[ -z "$(ls /run/rgkvfs-plugin/wanted)" ]'
    step "a start by hand fails" eval '! engine start two 2>/dev/null'
    on 2 umount /srv/two
    sleep 15
    step "and is not repeated" is_down two
    engine start two >/dev/null
}

addresses_change() {
    local i started
    started=$(engine container inspect -f '{{.State.StartedAt}}' one)
    for i in 1 2 3; do set_address $i 10.1.0.$i; done
    for i in 1 2 3; do step "machine $i gets the new settings" types_example $i recovery/addresses-changed-2; done
    step "a container writes again" on 1 timeout 90 "$engine" exec one sh -c 'echo new >/data/new && sync /data/new'
    step "without a restart" test "$(engine container inspect -f '{{.State.StartedAt}}' one)" = "$started"
    step "and can be restarted" engine restart two
}
