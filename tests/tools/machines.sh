#!/bin/bash
# Runs the manual setup of rgkv-setup(7) on three systems with systemd. It installs the packages, starts the
# nodes, copies the key, mounts by unit and by fstab, and joins. Then all three restart in another order, and the mounts
# must return.
#
#   tests/tools/machines.sh DIRECTORY        where `make deb` put the packages; as root
#
# The time that each step took is printed.
set -euo pipefail
packages=$(realpath "${1:?the directory of the packages is missing: make deb}")
. "$(dirname "$0")/../lib/machines-lib.sh"
for file in "$packages"/rgkvd_*.deb "$packages"/rgkvfs_*.deb; do [ -e "$file" ] || skip "there is no $file"; done
machines_start

install() {
    on "$1" sh -c "dpkg -i $packages/*.deb" >"$work/$1/dpkg" 2>&1 || { cat "$work/$1/dpkg"; return 1; }
}
step "dpkg -i on each" all install
nothing_runs() { ! on "$1" systemctl is-active rgkvd >/dev/null; }
step "nothing was started" all nothing_runs
says_how() { grep -qF "$(example setup/set-up-cluster-1)" "$work/$1/dpkg"; }
step "the package says what to write" all says_how
step "and names init" grep -q "rgkvfs init" "$work/1/dpkg"
configure() { types_example "$1" setup/set-up-cluster-1; }
step "one line in /etc/default/rgkvd" all configure
step "the first node starts" types_line 1 setup/set-up-cluster-2 systemctl
step "the key goes to the second" copy_key 2
step "and to the third" copy_key 3
step "the second node starts" types_line 2 setup/set-up-cluster-2 systemctl
step "and the third" types_line 3 setup/set-up-cluster-2 systemctl
by_unit() { types_example "$1" setup/set-up-cluster-3; }
step "the first mounts" by_unit 1
step "and the second" by_unit 2
by_fstab() {
    echo "10.0.0.1,10.0.0.2,10.0.0.3 /mnt/kv rgkvfs _netdev,nofail,x-systemd.mount-timeout=infinity 0 0" \
        >>"$work/$1/root/etc/fstab"
    on "$1" sh -c 'mkdir -p /mnt/kv && systemctl daemon-reload && mount /mnt/kv'
}
step "the third by a line in fstab" by_fstab 3
step "the group joins" types_example 1 setup/set-up-cluster-4
step "a file is written on one" on 1 sh -c 'echo hello >/mnt/kv/greeting'
reads_it() { [ "$(on "$1" cat /mnt/kv/greeting)" = hello ]; }
step "and read on all" all reads_it

# ---- mounts are upgraded in place, under a program that keeps a file open ----

# shellcheck disable=SC2016 # the machine's shell expands it
appends='exec >>/mnt/kv/log$0; i=0; while [ ! -e /run/stop ]; do i=$((i + 1)); echo $i || exit; sleep 0.05; done
    seq $i | cmp - /mnt/kv/log$0 >&2'
appenders=()
for i in 1 2 3; do
    on $i sh -c "$appends" $i </dev/null &
    appenders+=($!)
done
main_pid() { on "$1" systemctl show -p MainPID -p ActiveState -p NRestarts rgkvfs@mnt-kv; }
before=$(main_pid 1)
reload() { types_example 1 upgrade/upgrading-by-hand-3 's/.*: //'; }
step "systemctl reload" reload
step "has upgraded the mount" wait_until 20 on 1 sh -c 'journalctl -u rgkvfs@mnt-kv | grep "upgraded from"'
step "rgkvfs upgrade, of the mount in fstab" types_example 3 upgrade/upgrading-by-hand-3
upgrade_package() {
    on "$1" sh -c "dpkg -i $packages/rgkvfs_*.deb" | grep '/mnt/kv: upgraded from' &&
        ! on "$1" sh -c 'readlink /proc/[0-9]*/exe' | grep 'rgkvfs (deleted)'
}
step "dpkg -i upgrades the mounts" all upgrade_package
step "the unit has noticed nothing" [ "$(main_pid 1)" = "$before" ]
stop_appending() { on "$1" touch /run/stop && wait "${appenders[$1 - 1]}"; }
step "nor have the programs" all stop_appending

# restart I…: a power cut on all machines, which then boot in this order.
restart() { local i; for i in 1 2 3; do halt $i; done; for i in "$@"; do boot "$i"; done; }
for order in "3 1 2" "2 3 1"; do
    # shellcheck disable=SC2086
    step "all restart in the order $order" restart $order
    step "a mounted directory on each" all wait_until 90 reads_it
done
readdress() { ip -n "m$1" addr add "10.1.0.$1/24" dev eth0 && ip -n "m$1" addr del "10.0.0.$1/24" dev eth0; }
nodes_move() { types_example "$1" recovery/addresses-changed-1; }
step "all get new addresses" all readdress
step "the manual's commands reconfigure the nodes" all nodes_move
for i in 1 2; do step "the mount on $i" types_line $i recovery/addresses-changed-3 rgkvfs@mnt-kv; done
step "the mount in fstab" types_line 3 recovery/addresses-changed-3 'mount /mnt/kv'
step "the directory is there again" all wait_until 60 reads_it
on 1 systemd-analyze security rgkvd.service | tail -n 1
echo "machines: all done"
