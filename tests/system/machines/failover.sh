#!/bin/bash
# The recipes of rgkv-failover(7) on three systems with systemd: a database is moved by hand, and then by standbys with
# an address that follows it. The database is a web server that appends its host name to a file at each start.
set -euo pipefail
build=$(realpath "${top_builddir:-.build/dev}")
. "$(dirname "$0")/../../lib/machines-lib.sh"
for program in arping busybox curl; do command -v $program >/dev/null || skip "there is no $program"; done
address=10.0.0.9

add_database() {
    printf '%s\n' '[Service]' "ExecStartPre=sh -c 'hostname >>/srv/db/table && sync /srv/db/table'" \
        'ExecStart=busybox httpd -f -p 8080 -h /srv/db' '[Install]' WantedBy=multi-user.target \
        >"$work/$1/root/etc/systemd/system/db.service"
}
table_at() { curl -fsS --noproxy '*' --max-time 2 "http://$1:8080/table" | xargs; }
# serves MACHINE ROWS
serves() { [ "$(table_at "10.0.0.$1")" = "$2" ]; }
state() { on "$1" systemctl is-active "${@:2}" | paste -sd' '; }
# lists_owner OWNER MACHINE NAME: the example ends with a list of the volumes, in which db has that owner.
lists_owner() {
    types_example "$2" "$3" >"$work/said" && grep -qE "^db .* $1( |\$)" "$work/said" || { cat "$work/said" && false; }
}
# A machine's network namespace outlives its processes, so a power cut also takes the link and the addresses away.
cut_power() { ip link set "v$1" down && halt "$1" && set_address "$1" "10.0.0.$1"; }
restore_power() { ip link set "v$1" up && power_on "$1"; }

machines_start 3
ip address add 10.0.0.254/24 dev br0 # This script is the database's client.
step "make install" install_build "$build"
step "a cluster" init_and_connect
all add_database
step "kv1 runs the database" lists_owner kv1 1 failover/move-database-another-2
step "which serves" wait_until 30 serves 1 kv1

# ---- a rollback, as in rgkv-snapshots(7) ----

step "a snapshot" types_example 1 snapshots/upgrade-went-wrong-1
on 1 sh -c 'echo ruined >/srv/db/table'
step "the volume is rolled back" types_example 1 snapshots/upgrade-went-wrong-3
step "the database has started again, with its old row" wait_until 30 serves 1 "kv1 kv1"

# ---- moves by hand ----

step "kv1 releases the volume" lists_owner - 1 failover/move-database-another-1
step "and has stopped both units" test "$(state 1 db rgkvfs@srv-db)" = "inactive inactive"
step "kv2 takes it" lists_owner kv2 2 failover/move-database-another-2
step "and serves all rows" wait_until 30 serves 2 "kv1 kv1 kv2"

step "kv2 dies" cut_power 2
step "kv3 takes the volume" lists_owner kv3 3 failover/move-database-another-2
step "and serves all rows" wait_until 30 serves 3 "kv1 kv1 kv2 kv3"
step "kv2 returns" restore_power 2
keeps_trying() { on 2 journalctl -b -u rgkvfs@srv-db | grep "owned by a mount on kv3"; }
step "its mount asks for the volume" wait_until 60 keeps_trying
step "its units are disabled, and kv3 stays the owner" lists_owner kv3 2 failover/move-database-another-1
step "kv2 has written nothing" serves 3 "kv1 kv1 kv2 kv3"

# ---- standbys, and an address that follows ----

types_recipes() {
    types_example "$1" failover/standby &&
        save_example "$1" failover/address-follows-service-1 /etc/systemd/system/db-address.service &&
        types_example "$1" failover/address-follows-service-2
}
holders() {
    local i
    for i in "${!pid[@]}"; do [ -z "$(ip -n "m$i" address show to $address)" ] || echo "$i"; done
}
another_has_address() { holders | grep -vx "$owner"; }
# Sets `owner` to the only machine with the address. The client must find all rows there, and that machine's new one.
has_started() { owner=$(holders) && [[ $owner = [123] ]] && [ "$(table_at $address)" = "$rows kv$owner" ]; }
stands_by() {
    [ "$(state "$1" rgkvfs@srv-db db rgkvfs-waiting@db.service.service)" = "activating inactive active" ] &&
        [ -z "$(ip -n "m$1" address show to $address)" ]
}
is_taken_over() {
    former=$owner
    step "another machine takes the address" wait_until 60 another_has_address
    step "the client finds the database there" wait_until 60 has_started
    rows+=" kv$owner"
}

rows="kv1 kv1 kv2 kv3"
step "all machines follow the recipes" all types_recipes
step "the database is restarted" on 3 systemctl restart db
step "the client finds it at the address" wait_until 60 has_started
rows+=" kv$owner"
for i in 1 2; do step "kv$i stands by" wait_until 60 stands_by $i; done

# The page gives these two commands in its prose.
step "the owner hands the database over" on "$owner" systemctl stop db rgkvfs@srv-db
is_taken_over
step "the former owner does not wait" test "$(state "$former" rgkvfs@srv-db db)" = "inactive inactive"
step "until it is made a standby again" on "$former" timeout 60 systemctl start rgkvfs-standby@db
step "it stands by" wait_until 60 stands_by "$former"

step "the owner loses power" cut_power "$owner"
is_taken_over
step "the former owner returns" restore_power "$former"
step "as a standby" wait_until 90 stands_by "$former"
step "the cluster is healthy" wait_until 90 is_sound 1

step "the owner is cut off" ip link set "v$owner" nomaster
is_taken_over
step "the former owner is connected again" ip link set "v$former" master br0
has_lost_volume() { on "$former" journalctl -b -u rgkvfs@srv-db | grep "volume db is lost"; }
step "and learns that it has lost the volume" wait_until 60 has_lost_volume
step "it does not take the address again" test "$(holders)" = "$owner"
step "its mount is restarted, as the page's prose says" on "$former" systemctl restart --no-block rgkvfs@srv-db
step "which makes it a standby" wait_until 90 stands_by "$former"
step "the client still finds all rows" test "$(table_at $address)" = "$rows"

# ---- an outage after which the owner still has the volume ----

on_others() {
    local i
    for i in 1 2 3; do [ $i = "$owner" ] || on $i "$@" || return 1; done
}
has_no_holder() { [ -z "$(holders)" ]; }
has_rows() { [ "$(table_at $address)" = "$rows" ]; }
step "the other machines stop their standbys" on_others systemctl stop rgkvfs@srv-db
step "and their nodes" on_others systemctl stop rgkvd
step "the address expires" wait_until 60 has_no_holder
step "the nodes start again" on_others systemctl start rgkvd
step "the client finds the database, which has not restarted" wait_until 60 has_rows
