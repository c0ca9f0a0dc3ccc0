#!/bin/bash
# The socket and path units of a service that waits for a standby are down, and they work after the takeover.
set -euo pipefail
. "$(dirname "$0")/../../lib/standby-lib.sh"
machines_start 1
step "make install" install_build "$build"
step "a cluster" make_cluster
step "another mount owns the volume" hold_volume

# server NAME PORT LINE…: a service that answers on the socket that systemd passes to it.
server() {
    unit "$1" "${@:3}" '[Service]' 'ExecStart=python3 /server.py'
    printf '%s\n' '[Socket]' "ListenStream=127.0.0.1:$2" '[Install]' WantedBy=sockets.target >"$units/$1.socket"
}
printf '%s\n' 'import socket' 'listener = socket.socket(fileno=3)' 'while True:' \
    '    with listener.accept()[0] as client: client.send(b"hello")' >"$root/server.py"
connect() { runs ": </dev/tcp/127.0.0.1/$1"; }
answers() { [ "$(runs "cat </dev/tcp/127.0.0.1/$1")" = hello ]; }

# `db` follows the recipe. The others have the drop-in of 0.16.0, and only their triggers are enabled.
unit prepare StartLimitIntervalSec=1h StartLimitBurst=1 '[Service]' Type=oneshot ExecStart=true
server db 7001
server old 7002 {Requires,After}=prepare.service
server 'tied\x2dup' 7003 'Requires=tied\x2dup.socket'
server stopped 7004
unit spool '[Service]' Type=oneshot 'ExecStart=mv /run/letter /srv/db/'
printf '%s\n' '[Path]' PathExists=/run/letter >"$units/spool.path"
unit job '[Service]' Type=oneshot 'ExecStart=touch /srv/db/job'
printf '%s\n' '[Timer]' OnActiveSec=1ms AccuracySec=1ms >"$units/job.timer"
for name in old 'tied\x2dup' stopped spool job; do bind_service "$name" BindsTo; done
sockets=({db,old,'tied\x2dup'}.socket)
on 1 systemctl -q enable --now "${sockets[@]}" stopped.socket
on 1 systemctl start spool.path

step "the recipe" runs "$(example failover/standby)"
step "the socket of a waiting service waits, too" eventually stands_by db db.socket
step "and is down" all_are inactive db.socket

for port in 7002 7003 7004; do step "a client connects to port $port" connect $port; done
runs 'touch /run/letter; systemctl start job.timer'
waiting=(db old 'tied\x2dup' stopped spool job "${sockets[@]}" stopped.socket spool.path)
step "the triggered services wait without a job" eventually stands_by "${waiting[@]}"
step "their socket and path units are down" all_are inactive "${sockets[@]}" stopped.socket spool.path
step "the timer is not" all_are active job.timer

on 1 systemctl stop stopped stopped.socket
step "the owner unmounts" release_volume
step "the takeover starts the services and their triggers" \
    eventually has_taken_over db old 'tied\x2dup' "${sockets[@]}" spool.path
for port in 7001 7002 7003; do step "port $port answers" answers $port; done
step "the services of the path and the timer have run" on 1 ls /srv/db/letter /srv/db/job
step "a stopped socket stays down" all_are inactive stopped stopped.socket

# A socket outlasts a stop of the mount, as it does where the volume is mounted.
on 1 systemctl stop rgkvfs@srv-db
step "the other mount owns the volume again" hold_volume
on 1 systemctl start rgkvfs-standby@db
step "the service and its socket wait again" eventually stands_by db db.socket
runs 'systemctl stop rgkvfs@srv-db; systemctl start rgkvfs-standby@db'
step "the owner unmounts" release_volume
step "the takeover starts both, although the standby was stopped in between" eventually has_taken_over db db.socket
step "the socket answers" answers 7001
