#!/bin/bash
# Thirty events of ordinary days, drawn at random, hit three systems with systemd. Nobody mends anything in between.
# Docker runs PostgreSQL on the first, Podman runs Redis on the second, and Compose runs a writer on the third, whose
# node has a data disk. No confirmed write may be lost. SEED repeats a draw; EVENTS is a number, or a list of names.
# shellcheck disable=SC2016 # the machines' shells expand it
set -euo pipefail
more_packages=(needrestart)
. "$(dirname "$0")/../lib/engines-lib.sh"
. "$(dirname "$0")/../lib/podman-lib.sh"
for program in redis-server dpkg-shlibdeps mkfs.ext4; do
    command -v $program >/dev/null || skip "there is no $program"
done
seed=${SEED:-$SRANDOM}
RANDOM=$seed
echo "machines: SEED=$seed"
sh_on() { on "$1" sh -ec "$2" </dev/null; }

# ---- the machines ----

install_packages() { sh_on "$1" 'dpkg -i /root/rgkv*.deb' >"$work/dpkg" 2>&1 || { cat "$work/dpkg"; false; }; }
build_packages() {
    local i
    (cd "${top_builddir:-.build/dev}" && bash "$source/.package/deb.sh" "$source" 1 "$work/deb" >/dev/null) || return 1
    for i in 1 2 3; do
        cp "$work"/deb/*.deb "$work/$i/root/root/" || return 1
        rm -f "$work/$i/root/var/lib/man-db/auto-update" # That index takes long.
    done
}
# The third machine cannot mount its disks before it has the device files, and each boot removes them.
plug_disks() { sh_on 3 'mknod /dev/loop-control c 10 237; for i in $(seq 0 63); do mknod /dev/loop$i b 7 $i; done'; }
make_disks() {
    plug_disks && sh_on 3 'for disk in a b; do
        truncate -s 3G /$disk.img; mkfs.ext4 -qF -J size=4 /$disk.img; mkdir /srv/$disk
        echo "/$disk.img /srv/$disk ext4 loop,discard,nofail 0 0" >>/etc/fstab
        systemctl daemon-reload; mount /srv/$disk
    done'
}
make_cluster() {
    local i token
    for i in 1 2 3; do echo 'RGKVD_OPTIONS="--memory-bytes 64M"' >"$work/$i/root/etc/default/rgkvd"; done
    token=$(on 1 rgkvfs init /mnt/kv | grep -o 'rgkv1-[^ ]*') && on 2 rgkvfs connect "$token" /mnt/kv &&
        on 3 rgkvfs connect --data "/srv/$disk/rgkv" "$token" /mnt/kv || return 1
    for i in 1 2 3; do on $i rgkvfs plugin enable || return 1; done
} >/dev/null
unpack_needrestart() {
    local deb
    for deb in "$RGKVFS_ENGINE_DEBS"/{needrestart,lib*-perl}_*.deb; do
        [ ! -e "$deb" ] || unpack "$1" "$(dpkg-deb -f "$deb" Package)" || return 1
    done
}
disk=a
machines_start
make_images
step "the packages are built" build_packages
step "and installed" all install_packages
step "needrestart is installed" all unpack_needrestart
step "the third machine has two disks" make_disks
step "a cluster with the plug-in" make_cluster

# ---- the programs ----

redis_start() {
    local image=$work/images/redis
    local command='["/usr/bin/redis-server", "--dir", "/data", "--appendonly", "yes", "--appendfsync", "always"]'
    cp -a "$work/images/busybox" "$image" && add_programs "$image" /usr/bin/redis-server &&
        pack_image "$image" "$command" redis:latest && podman_prepare 2 && on 2 podman load -q <"$image.tar" &&
        sh_on 2 'podman volume create --driver rgkvfs cache; systemctl enable -q --now podman-restart
            podman run -d --name cache --restart always -v cache:/data redis'
} >/dev/null
postgres_start() {
    docker_prepare 1 && sh_on 1 'docker run -d --name db --restart unless-stopped -e POSTGRES_PASSWORD=secret \
            --volume-driver rgkvfs -v db:/var/lib/postgresql/data postgres:17
        docker run -d --name stopped --restart unless-stopped --volume-driver rgkvfs -v spare:/data busybox
        docker stop stopped' && wait_until 300 sql 1 "create table t (n int)"
} >/dev/null
# Debian 12 has no Compose for its Docker.
writer_start() {
    local writes='trap exit INT; while :; do echo line >>/data/log; sync /data/log; sleep 0.2; done'
    docker_prepare 3 || return 1
    printf '%s\n' 'volumes: {log: {driver: rgkvfs, name: log}}' "services: {writer: {image: busybox, network_mode: none,
        container_name: writer, restart: always, volumes: ['log:/data'], command: [sh, -ec, '$writes']}}" \
        >"$work/3/root/root/compose.yaml"
    if [[ ${docker_packages[*]} == *compose* ]]; then
        on 3 docker compose -f /root/compose.yaml up -d
    else
        on 3 docker run -d --name writer --restart always --volume-driver rgkvfs -v log:/data busybox sh -ec "$writes"
    fi
} >/dev/null
step "Docker runs PostgreSQL" postgres_start
step "Podman runs Redis" redis_start
step "the writer runs" writer_start

# The clients' loops run outside the machines, so that no event ends them. A reboot changes a machine's first process,
# so they read its pid from the machine's file `pid`.
redis() { on 2 timeout 20 redis-cli "$@"; }
store_postgres() { sql 1 "insert into t values ($1)"; }
store_redis() { [ "$(redis sadd t "$1")" = 1 ]; }
list_postgres() { sql 1 "select n from t"; }
list_redis() { redis smembers t; }
client() {
    local n=0
    while sleep 0.3; do
        pid[$2]=$(<"$work/$2/pid")
        ! "store_$1" $((++n)) </dev/null >/dev/null 2>&1 || echo $n >>"$work/confirmed-$1"
    done
}
for i in 1 2 3; do echo "${pid[$i]}" >"$work/$i/pid"; done
touch "$work"/confirmed-{postgres,redis}
client postgres 1 &
client redis 2 &

# ---- what must hold after each event ----

confirmed() { wc -l <"$work/confirmed-$1"; }
written() { on 3 timeout 20 docker exec writer wc -l /data/log | cut -d' ' -f1; }
exceeds() { [ "$("${@:2}")" -gt "$1" ]; }
has_lost_nothing() {
    sort "$work/confirmed-$1" >"$work/wanted"
    "list_$1" | sort >"$work/stored" && ! comm -23 "$work/wanted" "$work/stored" | grep .
}
uses_disk() {
    sh_on 3 "test /var/lib/rgkv/manifest -ef /srv/$disk/rgkv/manifest; ss -Hltn 'sport = 7400' | grep -q ."
}
all_is_well() {
    local database
    step "the third node uses its disk" wait_until 60 uses_disk
    step "the cluster is sound" all wait_until 180 is_sound
    for database in postgres redis; do
        step "$database takes writes" wait_until 180 exceeds "$(confirmed $database)" confirmed $database
        step "and has lost none of $(confirmed $database)" has_lost_nothing $database
    done
    step "the writer is back" wait_until 180 written
    step "and writes" wait_until 60 exceeds "$(written)" written
    step "the stopped container stays stopped" test "$(on 1 docker inspect -f '{{.State.Status}}' stopped)" = exited
}
starts() {
    on 1 docker inspect -f '{{.State.StartedAt}}' db && on 2 podman inspect -f '{{.State.StartedAt}}' cache &&
        on 3 docker inspect -f '{{.State.StartedAt}}' writer
}
recoveries() { on 1 docker logs db 2>&1 | { grep -c "not properly shut down" || true; }; }
redis_exits() { on 2 podman logs cache 2>&1 | { grep -c "ready to exit" || true; }; }

# ---- the events ----

# draw and shuffle return their results in variables, because a subshell would draw the same numbers again.
draw() { local choices=("$@") && drawn=${choices[RANDOM % $#]}; }
shuffle() { draw "1 2 3" "1 3 2" "2 1 3" "2 3 1" "3 1 2" "3 2 1" && read -ra order <<<"$drawn"; }
starts_up() { power_on "$1" && echo "${pid[$1]}" >"$work/$1/pid"; }
boots() { starts_up "$1" && { [ "$1" != 3 ] || plug_disks; }; }
is_off() { ! kill -0 "${pid[$1]}"; }
goes_off() { wait_until 120 is_off "$1" && unset "pid[$1]"; }
# one_by_one GAPS WHAT COMMAND: the command for each machine, in a random order and with random gaps in seconds.
one_by_one() {
    local i gaps
    read -ra gaps <<<"$1"
    shuffle
    for i in "${order[@]}"; do
        draw "${gaps[@]}"
        [ "$i" != "${order[0]}" ] || drawn=0
        sleep "$drawn"
        step "after $drawn s machine $i $2" "$3" "$i"
    done
}
all_boot() { one_by_one "0 0 5 45" boots boots; }
powers_off() { on "$1" systemctl poweroff || true; } # The shutdown may end the command, too.

all_shut_down() {
    local recovered exited
    recovered=$(recoveries) exited=$(redis_exits)
    one_by_one "0 0 1 5 60" "shuts down" powers_off
    step "all are off" all goes_off
    all_boot
    all_is_well
    step "PostgreSQL needed no recovery" test "$(recoveries)" = "$recovered"
    step "Redis had ended by itself" test "$(redis_exits)" -gt "$exited"
}
all_lose_power() { all halt && all_boot; }
one_reboots() {
    local recovered
    recovered=$(recoveries)
    draw 1 2 3
    powers_off "$drawn"
    step "machine $drawn is off" goes_off "$drawn"
    step "it boots" boots "$drawn"
    all_is_well
    step "PostgreSQL needed no recovery" test "$(recoveries)" = "$recovered"
}
one_loses_power() {
    shuffle
    halt "${order[0]}"
    draw 0 15
    sleep "$drawn"
    step "machine ${order[0]} boots after $drawn s" boots "${order[0]}"
}

replace_libssl() {
    sh_on "$1" 'cd /usr/lib/*-linux-gnu/ossl-modules/.. && cp libssl.so.3 new && mv new libssl.so.3
        needrestart -r a' >"$work/said" 2>&1 || { cat "$work/said"; false; }
}
mounts_are_current() {
    sh_on "$1" 'pids=$(pgrep -f "^/usr/sbin/rgkvfs .*(/mnt/kv|/run/rgkvfs-volumes/)")
        for pid in $pids; do ! grep "/usr/.* (deleted)" /proc/$pid/maps || exit; done'
}
updates() {
    local before
    before=$(starts)
    one_by_one 0 "${@}"
    step "the mounts run the new files" all mounts_are_current
    all_is_well
    step "no container has restarted" test "$(starts)" = "$before"
}
libssl_is_updated() { updates "gets a new libssl" replace_libssl; }
rgkvfs_is_updated() { updates "gets new packages" install_packages; }

node_waits() { on 3 systemctl status rgkvd | grep "waits for its data disk"; }
disk_is_late() {
    powers_off 3
    step "machine 3 is off" goes_off 3
    step "it boots without its disk" starts_up 3
    step "its node waits" wait_until 60 node_waits
    step "its container uses the other nodes" wait_until 120 written
    step "the system's disk has no data" on 3 test ! -e /var/lib/private/rgkv/manifest
    step "the disk comes" plug_disks
}
data_moves() {
    local old=$disk recipe
    disk=$(tr ab ba <<<"$disk")
    recipe=$(example disks/moving-data)
    step "the recipe moves the data to /srv/$disk" on 3 bash -ec \
        "mountpoint -q /srv/$disk || mount /srv/$disk; ${recipe/\/srv//srv/$disk}"
    step "the old copy is gone" test -z "$(on 3 find "/srv/$old/rgkv" -mindepth 1)"
}

kinds=(all_shut_down all_lose_power one_reboots one_loses_power libssl_is_updated rgkvfs_is_updated
    disk_is_late data_moves)
read -ra events <<<"${EVENTS:-30}"
if [[ ${events[0]} == [0-9]* ]]; then
    for ((n = events[0] - 1; n >= 0; n--)); do draw "${kinds[@]}" && events[n]=$drawn; done
fi
all_is_well
for n in "${!events[@]}"; do
    echo "== event $((n + 1)): ${events[n]}"
    "${events[n]}"
    all_is_well
done
echo "ordinary-days: all done"
