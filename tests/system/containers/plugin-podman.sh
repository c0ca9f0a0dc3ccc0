#!/bin/bash
# Types the recipe of rgkv-containers(7) for Podman on three systems with systemd. PostgreSQL must keep each commit
# through a dead mount, a dead machine, a shutdown and a power cut of all machines.
set -euo pipefail
. "$(dirname "$0")/../../lib/containers-lib.sh"
. "$(dirname "$0")/../../lib/podman-lib.sh"
engines_start
set_up_podman() { podman_prepare "$1" && on "$1" podman load -q <"$work/images/postgres.tar" >/dev/null; }
for i in 1 2; do step "machine $i has Podman" set_up_podman $i; done

follows_recipe() {
    example containers/podman >"$work/$1/root/etc/systemd/system/db.service" && on "$1" systemctl enable --now db
}

step "the recipe starts the database" follows_recipe 1
step "it serves" has_new_table
step "its files are a top-level directory" wait_until 20 on 3 test -s /mnt/kv/db/PG_VERSION
step "with the limit" on 3 grep -q "^db owner=kv1 .* limit=21474836480 " /mnt/kv/.ctrl/volumes
step "the recipe starts a standby" follows_recipe 2
for unit in rgkvd rgkvfs@mnt-kv rgkvfs-volume@db; do
    step "$unit is the last for the out-of-memory killer" unit_has 1 $unit OOMScoreAdjust -999
done

# ---- restarts that a container does not notice ----

started=$(sql 1 "select pg_postmaster_start_time()")
on 1 sh -ec 'systemctl restart rgkvfs-plugin; systemctl kill -s KILL rgkvfs-plugin; rgkvfs upgrade >/dev/null'
step "a shared volume works beside it" on 1 sh -ec 'podman volume create --driver rgkvfs -o shared=true web >/dev/null
    podman run --rm -v web:/data busybox sh -c "echo one >/data/log"'
step "on both machines" on 2 sh -ec 'podman volume create --driver rgkvfs web >/dev/null
    [ "$(podman run --rm -v web:/data busybox cat /data/log)" = one ]'
step "its unit ends with its container" wait_until 30 is_released 2 web
step "the database has not noticed" test "$(sql 1 "select pg_postmaster_start_time()")" = "$started"
step "the standby names the owner" wait_until 60 logged 2 db "owned by a mount on kv1"

# ---- a snapshot in a container ----

step "the busy database gets a snapshot" on 2 sh -ec 'rgkvfs volume snapshot db@busy >/dev/null
    mkdir -p -m 700 /run/snapshots; mkdir /run/snapshots/db; rgkvfs /run/snapshots/db -o snapshot=db@busy,allow_other'
step "a container reads it as the database's user, and cannot write" on 2 sh -ec '
    podman run --rm --user "$(stat -c %u /mnt/kv/db)" -v /run/snapshots/db:/data busybox sh -ec "
        test -s /data/PG_VERSION; touch /data/new 2>&1 | grep -q Read-only"'
step "it is unmounted and dropped" on 2 sh -ec 'umount /run/snapshots/db; rgkvfs volume remove db@busy'

# ---- a dead mount ----

on 1 podman run -d --name plain --restart always -v web:/data busybox sleep 1000 >/dev/null
first=$(on 1 podman inspect -f '{{.State.Pid}}' plain)
on 1 kill -0 "$first"
on 1 systemctl kill -s KILL rgkvfs-volume@web
has_stopped() { on 1 test ! -e "/proc/$first"; } # Podman may have started it again already, on a new mount.
step "a container does not stay up on a dead mount" wait_until 60 has_stopped
step "and gets its files at its next start" \
    wait_until 60 on 1 sh -c 'podman start plain; podman exec plain test -s /data/log'
on 1 podman rm --force --time 0 plain >/dev/null

step "the database's processes end with their mount" kill_database_mount db
step "it starts anew" has_all_rows

restarted() { ! unit_has 3 "$1" MainPID "$2" && unit_has 3 "$1" ActiveState active; }
for unit in rgkvfs@mnt-kv rgkvd; do
    step "$unit restarts at once" unit_has 3 $unit RestartUSec 250ms
    for _ in 1 2 3 4 5 6; do
        main=$(on 3 systemctl show -P MainPID $unit)
        on 3 kill -KILL "$main"
        step "$unit is back" wait_until 60 restarted $unit "$main"
    done
done

# ---- machines ----

dead=$active
halt $dead
since=@$((EPOCHSECONDS + 1))
step "the standby takes over from a dead machine" has_all_rows
step "that machine is back" power_on $dead
step "as the standby" wait_until 120 logged $dead db "owned by a mount on kv$active"

stopped=$active
on $stopped systemctl poweroff || true
step "a machine shuts down" wait_until 120 eval "! kill -0 ${pid[$stopped]}"
unset "pid[$stopped]"
step "the other one takes over" has_all_rows
step "from a database that was shut down cleanly" eval \
    "on $active podman logs db 2>&1 | grep 'database system was shut down at' >/dev/null"

all halt
step "after a power cut one machine boots alone" power_on 1
step "its start fails" wait_until 120 eval '[ "$(on 1 systemctl show -P NRestarts db)" -gt 0 ]'
step "it has restored no mount" on 1 test ! -e /run/rgkvfs-volumes/web
power_on 3
step "with a majority the database is back" has_all_rows

# ---- volume prune ----

on 1 systemctl stop db
step "prune refuses to remove the stopped database" on 1 sh -c \
    'podman volume prune --force 2>&1 | grep "run: rgkvfs volume remove db" >/dev/null'
step "which keeps its files" on 3 test -s /mnt/kv/db/PG_VERSION
step "that command removes it" on 1 sh -ec 'rgkvfs volume remove db >/dev/null; test ! -e /mnt/kv/db'
step "one command restores it" on 3 rgkvfs volume restore db
on 1 systemctl start db
step "with all rows" has_all_rows
echo "plugin-podman: all done"
