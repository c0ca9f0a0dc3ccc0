#!/bin/bash
# Types the recipes of rgkv-containers(7) for Docker and Swarm against Debian's docker.io, on three systems with
# systemd. PostgreSQL must keep each commit through a dead mount, an outage, a planned move, a dead machine, a
# shutdown and a power cut.
set -euo pipefail
. "$(dirname "$0")/../lib/engines-lib.sh"
engines_start
for i in 1 2 3; do step "machine $i has Docker" docker_prepare $i; done

# ---- Docker that runs before the plug-in is enabled ----

has_driver() { on "$1" docker info -f '{{.Plugins.Volume}}' | grep rgkvfs >/dev/null; }
on 3 sh -ec 'rm -f /etc/systemd/system/docker.service.d/rgkvfs.conf; systemctl daemon-reload; systemctl restart docker'
step "dockerd does not load a plug-in by itself" eval '! has_driver 3'
on 3 rgkvfs plugin enable >/dev/null
step "plugin enable makes it do so" has_driver 3

# ---- the two commands ----

# says TEXT COMMAND…: the command fails with that text.
says() {
    local output
    ! output=$("${@:2}" 2>&1) && [[ $output == *"$1"* ]] || { echo "$output"; return 1; }
}
step "the two commands start the database" types_example 1 containers/intro
step "it serves" has_new_table
step "from a top-level directory with the limit" on 3 \
    grep -q "^db owner=kv1 .* limit=21474836480 " /mnt/kv/.ctrl/volumes
step "another machine lists the volume" on 3 sh -c 'docker volume ls | grep "^rgkvfs  *db$"'
step "its container fails with the owner's host" says "owned by a mount on kv1" types_example 3 containers/intro
step "it cannot remove the volume" says kv1 on 3 docker volume rm db
step "prune leaves it alone" on 3 sh -ec 'docker volume prune --force >/dev/null; docker volume inspect db >/dev/null'

# ---- docker cp, and shared volumes ----

started=$(sql 1 "select pg_postmaster_start_time()")
step "docker cp reads from a running container" on 1 sh -ec \
    'docker cp db:/var/lib/postgresql/data/PG_VERSION /tmp/version; test -s /tmp/version'
on 1 systemctl restart rgkvfs-plugin
step "a stopped container has a shared volume" on 1 sh -ec 'docker volume create -d rgkvfs -o shared=true web
    docker create --name web --volume-driver rgkvfs -v web:/data busybox'
step "docker cp writes to it" on 1 docker cp /tmp/version web:/data/version
step "and leaves no mount" wait_until 20 is_released 1 web
on 1 docker start web >/dev/null
step "another machine reads it meanwhile" on 3 docker run --rm --volume-driver rgkvfs -v web:/data busybox \
    test -s /data/version
on 1 docker rm --force web >/dev/null
step "the mount ends with its container" wait_until 20 is_released 1 web
step "a new volume gets the files and the owner of the image's directory" on 1 sh -ec \
    'docker run --rm --volume-driver rgkvfs -v lib:/var/lib/postgresql -v own:/var/lib/postgresql/data postgres:17 true
    test -d /mnt/kv/lib/data -a "$(stat -c %U /mnt/kv/own)" = postgres; docker volume rm lib own'
step "Docker does not remove a volume that another machine has used" says "may still need" on 1 docker volume rm web
on 1 rgkvfs volume remove web >/dev/null
step "the database has not noticed" test "$(sql 1 "select pg_postmaster_start_time()")" = "$started"

# ---- a dead mount ----

step "the database's processes end with their mount" kill_database_mount db
step "--restart always starts it anew" has_all_rows

# The copy stalls on a pipe that nothing reads, until its reader ends.
on 1 sh -c 'docker cp db:/var/lib/postgresql/data - | until [ -e /run/copied ]; do sleep 0.1; done' &
copy=$!
step "docker cp binds the volume on the host" wait_until 30 on 1 grep /var/lib/docker/.*fuse.rgkvfs /proc/1/mountinfo
step "the processes end with their mount then, too" kill_database_mount db
has_killed_twice() { [ "$(on 1 journalctl -u rgkvfs-volume@db | grep -c "were killed")" = 2 ]; }
step "because the plug-in has found them" wait_until 30 has_killed_twice
on 1 touch /run/copied
wait $copy
step "the database starts after the copy" has_all_rows

# ---- a restart of dockerd in an outage ----

for i in 2 3; do on $i systemctl stop rgkvd; done
step "dockerd restarts during an outage" on 1 systemctl restart docker
step "it still knows the volume" on 1 sh -c '[ "$(docker volume inspect -f {{.Driver}} db)" = rgkvfs ]'
step "it has made no local one" on 1 test ! -e /var/lib/docker/volumes/db
for i in 2 3; do on $i systemctl start rgkvd; done
step "the container starts after the outage" wait_until 120 on 1 docker start db
step "with all rows" has_all_rows

# ---- a planned move ----

# Machine 3 plays the manual's kv2, because Swarm's part needs a machine 2 that has never used a volume.
moves_in() { types_example 3 containers/move-container-another-2 | grep -E '^db\s+kv3\s' >/dev/null; }
on 3 docker container prune --force >/dev/null # The refused start may have left its container.
step "the container is stopped and removed" types_example 1 containers/move-container-another-1
step "the volume is released" wait_until 60 is_released 1 db
step "the container starts on another machine, which the list names as the owner" moves_in
step "it serves" wait_until 300 sql 3 "select 1"
step "with all rows" test "$(sql 3 "select count(*) from t")" = $n_rows
step "the volume has kept its limit" on 2 grep -q "^db owner=kv3 .* limit=21474836480 " /mnt/kv/.ctrl/volumes
on 3 docker rm --force db >/dev/null
step "a forced removal releases the volume, too" wait_until 60 is_released 3 db

# ---- Compose and Swarm ----

# Machine 3 only manages. Machine 2 has never used a volume, like a new standby.
swarm_start() {
    local i token
    on 3 docker swarm init --advertise-addr 10.0.0.3 --availability drain >/dev/null || return 1
    token=$(on 3 docker swarm join-token -q worker)
    for i in 1 2; do on $i docker swarm join --token "$token" 10.0.0.3 >/dev/null || return 1; done
}
step "a swarm" swarm_start
step "it knows that the standby has the driver" wait_until 60 on 3 sh -c \
    'docker node inspect -f {{.Description.Engine.Plugins}} kv2 | grep "Volume rgkvfs"'
example containers/compose-swarm >"$work/3/root/compose.yaml"
step "the stack is deployed" on 3 docker stack deploy -c compose.yaml shop
step "it serves" has_new_table
step "from the volume shop_db with the limit" on 3 \
    grep -q "^shop_db owner=kv$active .* limit=21474836480 " /mnt/kv/.ctrl/volumes
step "the database's processes end with their mount" kill_database_mount shop_db
step "Swarm starts it anew" has_all_rows

dead=$active
halt $dead
step "the other machine takes over from a dead one" has_all_rows
step "that machine is back" power_on $dead
step "and ready" wait_until 120 on 3 sh -c "docker node ls | grep ' kv$dead  *Ready'"

stopped=$active
on $stopped systemctl poweroff || true
step "a machine shuts down" wait_until 180 eval "! kill -0 ${pid[$stopped]}"
unset "pid[$stopped]"
step "the other one takes over" has_all_rows
step "from a database that was shut down cleanly" on $active sh -c \
    'docker logs $(docker ps -q) 2>&1 | grep "database system was shut down at" >/dev/null'

all halt
step "after a power cut the machines boot without their cluster" boot_without_cluster
has_failed() { on 3 docker service ps --no-trunc shop_db | grep VolumeDriver >/dev/null; }
step "a start fails" wait_until 180 has_failed
cluster_returns
step "with the cluster the database is back" has_all_rows
echo "plugin-docker: all done"
