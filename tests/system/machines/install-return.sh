#!/bin/bash
# fuse/install.sh takes back machines that were purged, reinstalled or removed, and replaces a dead machine. --remove
# undoes the installation, and keeps the data.
set -euo pipefail
. "$(dirname "$0")/../../lib/install-lib.sh"
. "$(dirname "$0")/../../lib/busy-postgres-lib.sh"
distros_start debian12 bare bare bare
step "kv1 has a clone" add_clone
setup=(--cluster /mnt/kv --data /srv/rgkv)
mkdir "$work/disk-3" && echo "$work/disk-3 /srv" >"$work/binds-3"
step "kv3 has a data disk" eval 'halt 3 && power_on_with_sshd 3'
step "a cluster of three" installs "${setup[@]}" kv2 kv3
step "warns of a disk that a boot may not mount" said "Warning for kv3: --data: /srv is not in /etc/fstab"
step "kv1 shows the page" runs rgkvfs page on 7300
step "the cluster gets a file" eval 'greet 1 && gets_three_voters'
members() { on 1 cut -d ' ' -f 1-3 /mnt/kv/.ctrl/groups/101/members; }
has_members() { gets_three_voters && [ "$(members)" = "$1" ]; }
before=$(members)

# ---- old copies are reused ----

step "kv3 gets a new system disk" reset 3
is_silent() { on 1 grep "host=kv$1 .*state=silent" /mnt/kv/.ctrl/machines; }
step "the cluster notices" wait_until 60 is_silent 3
step "a command that forgets --data is refused" ends_with 1 --cluster /mnt/kv kv3
step "for the old copy" said "kv3: it was a member, and /srv/rgkv has the data of a node."
step "the first command is typed again" installs "${setup[@]}" kv2 kv3
step "it says what it will do" said "kv3 has the data of a node in /srv/rgkv. It will reuse that copy"
step "the members are the same" has_members "$before"
step "and kv3 reads" reads_greeting 3

for i in 2 3; do on $i sh /usr/local/lib/rgkvfs/bundle.sh purge >/dev/null; done
step "the command brings a purged majority back" installs --cluster /mnt/kv kv2 kv3
step "the members are the same" has_members "$before"

# ---- a dead machine ----

step "a member is not removed" ends_with 1 --remove kv2 kv3
step "but told what comes first" said 'kv3: it still belongs to its cluster. First let "rgkvfs remove 10.0.0.3:7400"'
step "or which machine is missing" said "also name: kv1"
on 3 systemctl stop rgkvd
step "nor is a member whose node is stopped" ends_with 1 --remove kv3
step "for the same reason" said "kv3: it still belongs to its cluster"

step "kv3 dies, and gets a new system disk" reset 3
step "the cluster notices" wait_until 60 is_silent 3
step "the other machines are not the whole cluster" ends_with 1 --remove kv1 kv2
step "until the dead one is removed" said "If 10.0.0.3:7400 is dead, first run: rgkvfs remove --force 10.0.0.3:7400"
step "a machine that lives is not replaced" ends_with 1 "${setup[@]}" --replace kv2 kv4
step "as the checks say" said "kv2 is not dead"
step "the clone gets another build" use_build second
step "a new host alone does not let the upgrade pass" ends_with 1 "${setup[@]}" kv2 kv4
step "but the option is named" said "--replace 10.0.0.3 HOST"
step "with that option the upgrade passes" installs "${setup[@]}" --replace kv3 kv2 kv4
step "and is not advised any more" said_not --replace
step "the page has outlived the upgrade" runs curl -fs http://127.0.0.1:7300/metrics
step "the new host votes" has_role 4 voter

# ---- a removed machine ----

logs_of_kv3() { find "$work/disk-3" -path '*/replicas/*' -type f -printf '%i %s %T@\n' | sort; }
before=$(logs_of_kv3)
keeps_old_copy() { [ -n "$before" ] && ! grep -vxFf <(logs_of_kv3) <<<"$before"; }
step "a copy that the cluster no longer lists is not used" ends_with 1 "${setup[@]}" kv3
step "the option is named" said "With --rejoin it becomes a new member"
step "no node has started" eval '! on 3 pgrep -x rgkvd && keeps_old_copy'
step "growth is turned off" runs rgkvfs grow off
step "with the option the machine returns" installs "${setup[@]}" --rejoin kv3
step "as a spare, and has deleted nothing" eval 'has_role 3 spare && keeps_old_copy'

step "it is removed from the cluster" runs rgkvfs remove kv3
step "and named in a later run" installs --cluster /mnt/kv kv3
step "it keeps its role" eval 'said "kv3 keeps its role" && said "--rejoin it returns" && has_role 3 removed'
step "it returns by the option" eval 'installs --cluster /mnt/kv --rejoin kv3 && has_role 3 spare'
step "it is removed once more" runs rgkvfs remove kv3

# ---- --remove ----

on 1 mkdir /mnt/kv/{near,far}
mounts_volume() { on "$1" sh -ec "mkdir /mnt/$2; rgkvfs 10.0.0.1,10.0.0.2 /mnt/$2 -o volume=$2"; }
step "kv3 owns a volume" mounts_volume 3 far
step "its cluster is not removed" ends_with 1 --remove localhost kv2 kv4
step "because of the volume" said "kv3 has mounted the volume far"

start_restarting_container() {
    runs podman volume create --driver rgkvfs app && runs systemd-run --unit app -p Restart=always \
        -p StartLimitIntervalSec=0 -p RestartSec=1 podman run --rm --replace --name app --stop-timeout 1 -v app:/data \
        --entrypoint sleep postgres:17 9999 && wait_until 120 on 1 podman exec app true
}
is_undone() {
    has_no_settings "$1" && has_no_unfinished_step "$1" && has_no_file_of_bundle "$1" &&
        on "$1" sh -c '! grep fuse.rgkvfs /proc/mounts && ! pgrep -ax rgkvd && ! command -v rgkvfs && touch /mnt/kv' &&
        on "$1" test -s /srv/rgkv/manifest -a -s /etc/rgkvfs/key
}
step "--remove takes the removed machine" ends_with 0 --remove kv3
step "which keeps only data and secret" is_undone 3
step "the others go on" gets_three_voters

before=$(members)
echo "of the backups" >"$root/etc/rgkvfs/password"
echo "# of the notifications" >"$root/etc/default/rgkvfs-notify"
step "a container on kv1 runs a busy database" busy_postgres_start 1
step "and a unit restarts another container at once" start_restarting_container
step "kv4 owns a volume" mounts_volume 4 near
step "which a program uses" start_writer /mnt/near 4
step "the removal stops there" ends_with 1 --remove kv1 kv2 kv4
step "with the cause" said "kv4: /mnt/near cannot be unmounted"
step "the containers were stopped" said "Stopping the containers that use volumes: app db"
step "by their own signal" test "$(on 1 podman inspect -f '{{.State.ExitCode}}' db)" = 0
step "the program has lost nothing" writers_end_well
step "--cluster gives the removal up" installs --cluster /mnt/kv kv2 kv4
step "the mounts are back" eval 'reads_greeting 1 && reads_greeting 4'
step "and the unit's container" wait_until 120 on 1 podman exec app true
on 1 systemctl stop --no-block app
on 4 sh -c 'echo unsent >/mnt/near/file'
step "the removal is killed after most nodes have stopped" interrupt KILL "kv2 uninstall" 1 --remove kv1 kv2 kv4
step "the same command finishes" ends_with 0 --remove kv1 kv2 kv4
step "all machines keep only data and secret" all is_undone
step "and passwords" test -s "$root/etc/rgkvfs/password" -a -s "$root/etc/default/rgkvfs-notify"

step "the first command brings the cluster back" installs "${setup[@]}" kv2 kv4
step "and names a timer that is off" said "Note for kv1: rgkvfs-notify has settings, but its timer is off."
step "it has the same members" has_members "$before"
step "the database starts again" eval 'runs podman start db && wait_until 300 sql 1 "select 1"'
step "with all commits" test "$(sql 1 "select count(*) from t where n <= $(n_acknowledged)")" = "$(n_acknowledged)"
step "the other volume has its last change" test "$(on 2 cat /mnt/kv/near/file)" = unsent

# ---- machines that have only a key ----

on 3 find /srv/rgkv -mindepth 1 -delete
step "a node whose data was deleted joins anew" eval 'installs "${setup[@]}" kv3 && has_role 3 spare'
step "it is removed" runs rgkvfs remove kv3
step "and becomes a client" on 3 rgkvfs connect --client --fresh "$(on 1 rgkvfs token)" /mnt/kv
step "a client is uninstalled at any time" ends_with 0 --remove kv3
step "it gets the programs again" installs kv3
step "and then its mount" eval 'installs --cluster /mnt/kv kv3 && reads_greeting 3 && ! on 3 pgrep -x rgkvd'
