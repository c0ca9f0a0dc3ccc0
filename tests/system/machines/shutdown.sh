#!/bin/bash
# Shuts all machines down with poweroff: three nodes, with PostgreSQL and Redis on volumes of the first, and a machine
# without a node whose service writes to a shared mount as it ends. RGKVFS_FULL=1 adds other sequences of shutdowns,
# each spread over a minute.
set -euo pipefail
. "$(dirname "$0")/../../lib/machines-lib.sh"
for program in psql redis-server; do command -v $program >/dev/null || skip "there is no $program"; done
pg=$(find /usr/lib/postgresql -path '*/bin/initdb' -printf '%h\n' | sort -V | tail -n 1)
[ -n "$pg" ] || skip "there is no PostgreSQL"

# ---- set-up ----

root() { echo "$work/$1/root"; }
# service MACHINE NAME MOUNT LINE…
service() {
    printf '%s\n' "[Unit]" "After=rgkvfs@$3.service" "[Install]" "WantedBy=multi-user.target" "[Service]" "${@:4}" \
        >"$(root "$1")/etc/systemd/system/$2.service"
    on "$1" systemctl -q enable --now "$2"
}
volume() {
    echo "RGKVFS_OPTIONS=volume=$1,allow_other,hard" >"$(root 1)/etc/default/rgkvfs@srv-$1"
    on 1 sh -ec "install -d -o $2 -m 700 /mnt/kv/$1; mkdir -p /srv/$1; systemctl -q enable --now rgkvfs@srv-$1"
}
has_three_voters() { [ "$(on 1 rgkvfs machines /mnt/kv | grep -c 'role=voter')" = 3 ] && on 1 rgkvfs check /mnt/kv; }
set_up_cluster() {
    local i token
    for i in 1 2 3; do echo 'RGKVD_OPTIONS="--memory-bytes 64M"' >"$(root $i)/etc/default/rgkvd"; done
    token=$(on 1 rgkvfs init /mnt/kv | grep -o 'rgkv1-[^ ]*') || return 1
    for i in 2 3; do on $i rgkvfs connect "$token" /mnt/kv >/dev/null || return 1; done
    on 4 rgkvfs connect --client "$token" /mnt/kv >/dev/null && wait_until 60 has_three_voters
}
set_up_programs() {
    volume pg postgres && volume redis root &&
        on 1 runuser -u postgres -- "$pg/initdb" --auth=trust --no-locale --no-sync /srv/pg/data >/dev/null &&
        service 1 pg srv-pg User=postgres KillMode=mixed KillSignal=SIGINT StandardError=append:/var/log/pg \
            "ExecStart=$pg/postgres -D /srv/pg/data -k /tmp -c shared_buffers=16MB" &&
        service 1 cache srv-redis "ExecStart=redis-server --dir /srv/redis --save '3600 1'" &&
        service 4 app mnt-kv RemainAfterExit=yes ExecStart=true \
            "ExecStop=sh -c 'while [ -e /gate ]; do sleep 0.1; done; echo end >>/mnt/kv/app'" &&
        wait_until 60 sql "create table t (n int)"
}

# ---- the programs ----

sql() { on 1 psql -h /tmp -U postgres -qAtc "$1"; }
n_writes=0 n_shutdowns=0
write() {
    n_writes=$((n_writes + 1))
    sql "insert into t values ($n_writes)" &&
        on 1 redis-cli eval "for i = 1, 10000 do redis.call('set', '$n_writes-' .. i, i) end" 0 >/dev/null
}
has_all_data() {
    [ "$(sql "select count(*) from t")" = $n_writes ] && [ "$(on 1 redis-cli dbsize)" = $((n_writes * 10000)) ] &&
        [ "$(on 4 grep -c end /mnt/kv/app)" = $n_shutdowns ]
}
needed_no_recovery() { [ "$(grep -c 'system was shut down at' "$(root 1)/var/log/pg")" = $((n_shutdowns + 1)) ]; }

# ---- the machines ----

# Redirects the machine's console to a file, and makes its journal persistent.
watch() {
    on "$1" sh -ec ': >/var/log/console; ln -sf /var/log/console /dev/console
        mkdir -p /var/log/journal; journalctl --flush'
}
shows() { grep -qF "$2" "$(root "$1")/var/log/console"; }
journal_has() { journalctl -D "$(root "$1")/var/log/journal" -u rgkvd | grep -F "$2" >/dev/null; }
power_off() {
    local i senders=()
    for i; do
        on "$i" systemctl poweroff 2>/dev/null &
        senders+=($!)
    done
    wait "${senders[@]}" || true # The shutdown may end the command.
}
are_off() { local i; for i; do ! kill -0 "${pid[$i]}" || return 1; done; }
is_on() { kill -0 "${pid[$1]}"; }
come_back() {
    step "all are off" wait_until 60 are_off 1 2 3 4
    n_shutdowns=$((n_shutdowns + 1))
    all boot
    step "all data is there after the boot" wait_until 120 has_all_data
    step "PostgreSQL has needed no recovery" needed_no_recovery
}

machines_start 4
step "make install" install_build "$(realpath "${top_builddir:-.build/dev}")"
step "a cluster" set_up_cluster
step "the programs" set_up_programs
all watch

step "systemctl restart does not hold a node" on 2 systemctl restart rgkvd
step "and runs no hold" eval '! journal_has 2 "the node stops"'
step "the cluster is sound" wait_until 60 has_three_voters

power_off 2 3
step "of two nodes that stop together, one is off" wait_until 60 eval 'are_off 2 || are_off 3'
if is_on 2 2>/dev/null; then held=2 gone=3; else held=3 gone=2; fi
step "because it leaves a majority" journal_has $gone "the cluster keeps its majority"
step "the console of the other one names the owner" wait_until 60 shows $held "s for kv1 (owns a volume)"
step "and so does its journal" wait_until 60 journal_has $held "s for kv1 (owns a volume)"
sleep 16 # This is longer than the node's TimeoutStopSec=.
step "the databases still write" write

touch "$(root 4)/gate"
power_off 4
step "a machine without a node is going down" wait_until 60 shows $held "10.0.0.4 (has not unmounted)"
power_off 1
for i in 1 $held; do
    step "machine $i waits for the one without a node" wait_until 60 shows "$i" "s for 10.0.0.4 (has not unmounted)"
done
rm "$(root 4)/gate"
come_back

# Each order has a minute between its first and its last poweroff. Machine 4 shuts down while there is a majority.
orders=("2 3 4 1" "4 1 2 3" "1 4 3 2")
[ -n "${RGKVFS_FULL:-}" ] || orders=()
for order in "${orders[@]}"; do
    step "the cluster is sound" wait_until 60 has_three_voters
    step "the databases write" write
    for i in $order; do
        power_off "$i"
        [ "$i" = "${order##* }" ] || sleep 20
    done
    come_back
done
if [ -n "${RGKVFS_FULL:-}" ]; then
    step "the cluster is sound" wait_until 60 has_three_voters
    step "the databases write" write
    power_off 1 2 3 4
    come_back
fi
echo "shutdown: all done"
