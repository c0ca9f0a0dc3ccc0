#!/bin/bash
# Takes the recipes for a standby and for Samba through a boot, an upgrade, a fail-over, a removal and a return. A small
# script stands in for Samba. RGKVFS_FULL=1 runs Samba itself if `tests/packages.sh --samba` has installed it.
# shellcheck disable=SC2016 # the machines' shells expand it
set -euo pipefail
. "$(dirname "$0")/../../lib/install-lib.sh"
distros_start debian12 debian12
step "kv1 has a clone" add_clone
setup=(--cluster /mnt/kv kv2)

sh_on() { on "$1" timeout 60 bash -ec "${@:2}"; }
state() { on "$1" systemctl is-active "${@:2}" | paste -sd' '; }
# unit MACHINE NAME LINE…
unit() {
    printf '%s\n' '[Install]' WantedBy=multi-user.target '[Unit]' "${@:3}" >"$work/$1/root/etc/systemd/system/$2"
}

echo 'RGKVD_OPTIONS="--memory-bytes 64M --shards 16"' | tee "$work"/{1,2}/root/etc/default/rgkvd >/dev/null
step "a cluster" installs_by install/intro 's/second third/kv2/'

# ---- the recipes ----

# Each service notes a start without the volume in /too-early. `later` needs no volume.
add_services() {
    local guard="ExecStartPre=sh -c 'mountpoint -q /srv/db || echo %n >>/too-early'"
    unit "$1" db.service '[Service]' "$guard" "ExecStart=sh -c 'hostname >>/srv/db/table; exec sleep infinity'"
    unit "$1" web.service {Requires,After}=db.service '[Service]' "$guard" 'ExecStart=sleep infinity'
    unit "$1" later.service After=multi-user.target '[Service]' 'ExecStart=sleep infinity'
}
# Like Samba, the stand-in keeps a file open in the volume.
add_samba() {
    local root=$work/$1/root
    [ -z "${RGKVFS_FULL:-}" ] || ! command -v smbd >/dev/null || return 0
    mkdir -p "$root/etc/samba"
    printf '#!/bin/sh\nexec sleep infinity >>/srv/nas/samba/open\n' | install /dev/stdin "$root/usr/local/sbin/smbd"
    ln -s /bin/true "$root/usr/local/sbin/arping"
    unit "$1" nmbd.service '[Service]' ExecStart=true
}
types_recipes() {
    add_services "$1" && add_samba "$1" &&
        example samba/share-survives-server-1 >"$work/$1/root/etc/systemd/system/smbd.service" &&
        sh_on "$1" "$(example failover/standby)" && sh_on "$1" "$(example samba/share-survives-server-2)" &&
        sh_on "$1" 'systemctl -q enable --now --no-block web later'
}
has_address() { [ -n "$(ip -n "m$1" address show to 10.0.0.9)" ]; }
runs_db() {
    [ "$(state "$1" rgkvfs@srv-db db web)" = "active active active" ] &&
        [ "$(on "$1" tail -n 1 /srv/db/table)" = "kv$1" ]
}
waits_for_db() {
    [ "$(state "$1" rgkvfs@srv-db db web)" = "activating inactive inactive" ] &&
        [ "$(state "$1" rgkvfs-waiting@{db,web}.service.service)" = "active active" ] &&
        [ -z "$(on "$1" systemctl list-jobs --no-legend rgkvfs@srv-db.service db.service web.service)" ]
}
is_listed() { [ "$(on 1 rgkvfs status --verbose /mnt/kv | grep -c "^  kv$1 .* now .*standby for $2\$")" = "${3:-1}" ]; }
owns_all() { runs_db "$1" && has_address "$1"; }
stands_by() { waits_for_db "$1" && ! has_address "$1" && is_listed "$1" db && is_listed "$1" nas; }
none_was_early() { ! grep -s . "$work"/[12]/root/too-early; }

step "the recipes return on the first machine" types_recipes 1
step "which serves" wait_until 60 owns_all 1
step "and on the second" types_recipes 2
step "which stands by, as the owner's status says" wait_until 60 stands_by 2
returns() { local status=0 && sh_on "$1" "$2" 2>/dev/null || status=$?; [ $status = 1 ]; }
step "a start that would wait for the volume returns" returns 2 'systemctl start web'
step "and the service waits on" wait_until 60 stands_by 2

# ---- a boot ----

has_booted() { [[ $(on "$1" systemctl is-system-running) =~ running|degraded ]] && [ "$(state "$1" later)" = active ]; }
step "the standby boots" eval 'halt 2 && boot 2'
step "the boot ends" wait_until 60 eval 'has_booted 2 && has_sshd 2'
step "no unit of ours has failed" eval '! on 2 systemctl --failed --no-legend | grep -E "rgkv|db|web"'
step "it stands by" wait_until 60 stands_by 2
step "without a time-out" test "$(on 2 systemctl show -P TimeoutStartUSec rgkvfs@srv-db)" = infinity
step "no service has started" none_was_early

# ---- an upgrade ----

standby_pids() { on "$1" pgrep -f '^[^ ]*rgkvfs .*/srv/(db|nas)'; }
all_run() {
    local id n=0
    for id in $(standby_pids "$2"); do
        [ "$(on "$2" tail -n 1 "/proc/$id/exe" | tr -d '\0')" != "$1" ] || n=$((n + 1))
    done
    [ $n = 2 ] # The parent of Samba's mount only waits for that mount.
}
before=$(standby_pids 2)
step "a program that cannot take over is refused" returns 2 'rgkvfs upgrade --program /bin/true /srv/db'
step "the clone gets another build" use_build second
step "and an origin" add_origin
step "the upgrade" installs_by upgrade/intro 's/second third/kv2/'
step "has pulled the sources" has_pulled
for place in db nas; do step "names the standby at /srv/$place" said "/srv/$place: upgraded from"; done
step "the standbys run the new build" all_run second 2
step "in the same processes" test "$(standby_pids 2)" = "$before"
step "and stand by" wait_until 60 stands_by 2

# ---- a fail-over ----

on 1 systemctl stop smbd rgkvfs@srv-db
step "the standby takes over" wait_until 60 owns_all 2
step "and is no standby any more" wait_until 60 eval 'is_listed 2 db 0 && is_listed 2 nas 0'
on 1 systemctl start --no-block smbd web
step "the former owner stands by" wait_until 60 stands_by 1
on 1 systemctl stop rgkvfs@srv-db
# No later mount at this place makes the cluster forget the standby, so the standby itself must say that it ends.
sh_on 1 'mkdir /srv/spare; systemd-run -q --unit spare rgkvfs /srv/spare -f -o volume=nas,wait=1h'
lists_spare() { [[ $(on 1 rgkvfs status --verbose /mnt/kv) = *"wait=3600 "*"standby for nas"* ]]; }
step "a standby by hand is listed" wait_until 60 lists_spare
on 1 systemctl stop spare
step "until it is stopped" wait_until 60 eval '! lists_spare'

on 1 systemctl start --no-block web
step "it stands by again" wait_until 60 stands_by 1

# ---- a removal that is cancelled ----

# Either machine may get either volume.
serves() {
    { { runs_db 1 && waits_for_db 2; } || { runs_db 2 && waits_for_db 1; }; } &&
        { { has_address 1 && is_listed 2 nas; } || { has_address 2 && is_listed 1 nas; }; }
}
step "kv2 gets a second node" sh_on 2 'systemd-run -q --unit rgkvd-two rgkvd --listen 10.0.0.2:7402 --data /srv/two \
    --controllers 10.0.0.1 --key /etc/rgkvfs/key --spare --memory-bytes 64M'
step "which the cluster lists" wait_until 60 on 1 grep '^machine 10.0.0.2:7402 .*state=up' /mnt/kv/.ctrl/machines
step "kv2 mounts a volume by hand" sh_on 2 'mkdir /mnt/busy; rgkvfs /mnt/busy -o volume=busy'
step "which a program uses" start_writer /mnt/busy 2
step "the removal stops there" ends_with 1 --remove localhost kv2
step "and asks for no host that is named" said "kv2: /mnt/busy cannot be unmounted"
step "the program has lost nothing" writers_end_well
for i in 1 2; do
    step "the services of kv$i are stopped" test "$(state $i db web smbd)" = "inactive inactive inactive"
done
step "--cluster gives the removal up" installs "${setup[@]}"
step "one machine serves, and the other stands by" wait_until 60 serves

# ---- a removal and a return ----

own_files() {
    (cd "$work/$1/root/etc" && grep -H . default/rgkvfs@srv-db systemd/system/{db.service.d/*,smbd.service} &&
        grep -o -e '--memory-bytes 64M --shards 16' default/rgkvd)
}
unit 1 files.service RequiresMountsFor=/srv/files '[Service]' 'ExecStart=sleep infinity'
step "a service uses a volume of /etc/fstab" sh_on 1 'mkdir /srv/files
    echo 10.0.0.1 /srv/files rgkvfs volume=files,_netdev,nofail 0 0 >>/etc/fstab
    systemctl daemon-reload; systemctl start files'
before=$(all own_files) rows=$(on 1 cat /mnt/kv/db/table)
step "the removal" ends_with 0 --remove localhost kv2
step "keeps what the user has written" test "$(all own_files)" = "$before"
step "and stops that service with its mount" test "$(state 1 files)" = inactive
step "the return" installs "${setup[@]}"
step "starts both again" wait_until 60 on 1 sh -c 'systemctl -q is-active files && mountpoint -q /srv/files'
step "one machine serves, and the other stands by" wait_until 60 serves
for i in 1 2; do step "the mount of kv$i is enabled" on $i systemctl -q is-enabled rgkvfs@srv-db; done
has_rows() { [[ $(on 1 cat /mnt/kv/db/table) = "$rows"$'\n'kv* ]] && on 1 test ! -e /mnt/kv/table; }
step "the database has its rows" wait_until 60 has_rows
step "no service has ever started without its volume" none_was_early
