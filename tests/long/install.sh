#!/bin/bash
# fuse/install.sh on Debian 12, Debian 13 and a system without apt: the upgrade of 0.16.0, an interruption at each
# step, power cuts, the roles of machines, and removal. Without an argument all parts run, each on new machines.
#
#     tests/long/install.sh [PART]      upgrade, container, roles, refusals, troubles, power_cuts, sigint or sigkill
#
# RGKVFS_TRIXIE=DIR keeps Debian 13 for the next time. tests/releases/one-stop-0.15.0.sh upgrades older clusters.
set -euo pipefail
if [ $# = 0 ]; then
    for part in upgrade container roles refusals troubles power_cuts sigint sigkill; do
        echo "==== $part"
        "$0" $part
    done
    exit
fi

with_debian13=true
with_network() {
    local build=${top_builddir:-.build/dev}
    make -s -C "$build" releases/0.16.0/rgkvfs || return 1
    [ -d "$build/old-packages/0.16.0-debian13" ] || "$(dirname "$0")/../tools/build-release-debs.sh" 0.16.0 \
        "$build/old-packages/0.16.0-debian13" --system "$RGKVFS_TRIXIE"
}
. "$(dirname "$0")/../lib/old-install-lib.sh"
. "$(dirname "$0")/../lib/busy-postgres-lib.sh"

start() {
    distros_start "$@"
    step "kv1 has a clone" add_clone
}

# ---- the upgrade of the previous release ----

runs_this_release() {
    on "$1" grep -q "^10\.0\.0\.$1:7400 .* version=$version " /mnt/kv/.ctrl/nodes &&
        [ "$(on "$1" "/proc/$(mount_of "$1")/exe" --version)" = "rgkvfs $version" ]
}
# Here the real Makefile packs.
installs_from_build_directory() {
    local clone=$source before_install=(env "RGKVFS_BUILD=$build")
    installs "$@"
}
has_no_package() { ! on "$1" dpkg-query -W -f '${Package} ${Status}\n' | grep ^rgkv; }

upgrade() {
    local i before
    start debian12 debian13 debian12 bare
    step "kv1 has the build directory" share_build 1 "$build"
    step "0.16.0 is packed" pack_old 0.16.0 "$build/releases/0.16.0"
    for i in 1 3; do step "kv$i has 0.16.0" install_old 0.16.0 $i; done
    step "kv2 has Debian 13's packages of 0.16.0" install_old 0.16.0-debian13 2
    step "a cluster" runs rgkvfs init /mnt/kv
    for i in 2 3; do step "kv$i joins" connect $i; done
    step "the plug-in" quietly on 3 rgkvfs plugin enable
    step "a busy database on kv3" busy_postgres_start 3
    step "a program on kv2 keeps a file open" start_writer /mnt/kv 2
    before=$(for i in 1 2 3; do mount_of $i; done)

    step "the upgrade" installs_from_build_directory kv2 kv3
    step "names both releases" said "kv2: upgrading from 0.16.0 to $version (bundle)"
    for i in 1 2 3; do step "kv$i runs this release" runs_this_release $i; done
    step "the mounts are the same processes" test "$(for i in 1 2 3; do mount_of $i; done)" = "$before"
    for i in 1 3; do step "kv$i has the packages" has_packages $i; done
    step "kv2 has the bundle" has_bundle 2
    step "and no package any more" has_no_package 2
    step "a second run" installs_from_build_directory kv2 kv3
    step "packs nothing" said_not packing
    step "and skips each machine" test "$(grep -c 'has this build already' "$work/said")" = 3
    step "the database has noticed nothing" busy_postgres_end
    step "kv2 loses power, and boots" eval 'writers_end_well && halt 2 && power_on_with_sshd 2'
    step "its node and its mount start from the bundle" wait_until 120 runs_this_release 2
    step "a machine without apt is added" installs_from_build_directory --cluster /mnt/kv kv4
    step "and runs this release" runs_this_release 4
}

# A bare machine lacks some libraries of Podman and psql, and the Perl that Debian's /usr/bin/psql needs.
complete_engine() {
    local psql
    psql=$(find /usr/lib/postgresql -name psql | sort -V | tail -n 1)
    ln -s "$psql" "$work/$1/root/usr/local/bin/psql" &&
        libraries_of /usr/bin/{podman,crun,conmon} "$psql" |
        while read -r library; do [ -e "$work/$1/root$library" ] || cp "$library" "$work/$1/root$library" || exit; done
}

container() {
    start debian12 bare
    step "kv2 can run Podman" complete_engine 2
    step "a cluster of two" installs --cluster /mnt/kv kv2
    step "kv2 has the bundle" has_bundle 2
    step "a busy database on a volume of its plug-in" busy_postgres_start 2
    step "the clone gets another build" use_build second
    step "the upgrade" installs kv2
    step "includes the volume's mount" said "/run/rgkvfs-volumes/db: upgraded from"
    step "both run that build" all runs_build second
    step "the database has noticed nothing" busy_postgres_end
}

# ---- roles ----

n_logins() { on "$1" journalctl --no-pager -u ssh | grep -c Accepted; }
identity_of() { on "$1" sh -c 'md5sum /etc/rgkvfs/key /etc/default/rgkv*; systemctl is-enabled rgkvd; true'; }
identities() { for i in 4 5 6; do identity_of $i; done; }

roles() {
    local i before logins
    start debian12 debian13 bare debian12 bare debian12
    step "three systems make a cluster" installs --cluster /mnt/kv kv2 admin@kv3
    step "with three voters" gets_three_voters
    step "kv1 has the packages" has_packages 1
    for i in 2 3; do step "kv$i has the bundle" has_bundle $i; done
    step "kv2 has no engine, and no plug-in" eval '! has_plugin 2'
    step "kv2 writes" greet 2

    step "kv1 is reinstalled, and has another build" eval 'reset 1 && add_clone && use_build second'
    step "the first command is typed again" installs --cluster /mnt/kv kv2 admin@kv3
    step "kv1 makes no new cluster" said_not "making the cluster"
    step "and reads the file" reads_greeting 1
    step "the cluster has three voters again" gets_three_voters
    for i in 1 2 3; do step "kv$i runs that build" runs_build second $i; done

    logins=$(n_logins 2)
    step "a host is added" installs --cluster /mnt/kv kv4
    step "and adds room" said "of capacity, so that the cluster can hold"
    step "as a member" wait_until 60 has_role 4 voter
    step "and reads the file" reads_greeting 4
    step "the grown cluster is upgraded" eval 'use_build grown && installs kv3 kv4'
    step "also its fourth machine" runs_build grown 4
    step "it is removed from the cluster" runs rgkvfs remove 10.0.0.4
    step "and listed so" wait_until 60 has_role 4 removed
    step "two more get only the programs" installs kv5 kv6
    step "and no node" eval '! daemons 5 && ! daemons 6'
    step "kv5 becomes a client" connect 5 --client
    step "kv6 makes another cluster" quietly on 6 rgkvfs init /mnt/kv

    before=$(identities)
    step "the clone gets a third build" use_build third
    step "all but kv2 are named" installs --cluster /mnt/kv kv3 kv4 kv5 kv6
    for i in 4 5 6; do step "kv$i is said to keep its role" said "kv$i keeps its role"; done
    step "their keys and settings are as before" test "$(identities)" = "$before"
    step "kv4 is still removed" wait_until 60 has_role 4 removed
    step "the client reads, and has no node" eval 'reads_greeting 5 && ! on 5 pgrep -x rgkvd'
    step "its mount has the new build" test "$(on 5 tail -n 1 "/proc/$(mount_of 5)/exe")" = third
    step "kv6 has its own files" on 6 test -d /mnt/kv/.ctrl -a ! -e /mnt/kv/greeting
    for i in 1 3 6; do step "kv$i runs the new build" runs_build third $i; done
    step "kv2 has seen no login" test "$(n_logins 2)" = "$logins"
    for i in 4 5 6; do halt $i; done

    step "the bundle of kv3 is removed" quietly on 3 sh /usr/local/lib/rgkvfs/bundle.sh remove
    step "the command installs it again" installs kv3
    step "and the node returns with its data" gets_three_voters
    step "the packages are purged" quietly on 1 apt-get -y purge rgkvd rgkvfs
    for i in 2 3; do
        step "the bundle of kv$i is purged" quietly on $i sh /usr/local/lib/rgkvfs/bundle.sh purge
        step "none of its files is left" has_no_file_of_bundle $i
    done
    for i in 1 2 3; do
        step "kv$i has no settings" has_no_settings $i
        step "and no file of install.sh" has_no_unfinished_step $i
        step "but its data" on $i test -s /var/lib/rgkv/manifest
    done
}

# ---- unusual machines ----

refusals() {
    start debian12 debian12 debian12
    on 2 sh -c 'mkdir /var/lib/rgkvfs-install && touch /var/lib/rgkvfs-install/founding'
    step "no second machine makes a cluster" ends_with 1 --cluster /mnt/kv kv2 kv3
    step "while the init of another is unfinished" said "kv2: it was interrupted while it made a cluster"
    on 2 rm -r /var/lib/rgkvfs-install

    step "kv1 has the programs" installs
    step "and a cluster without a secret" quietly on 1 sh -ec '
        echo RGKVD_OPTIONS=\"--controllers 10.0.0.1 --insecure\" >/etc/default/rgkvd; systemctl enable --now rgkvd'
    step "which admits no host" ends_with 1 --cluster /mnt/kv kv2
    step "as the checks say" eval 'said "kv1: its cluster has no secret" && said "nothing was changed"'
}

use_ipv6() { ip -n "m$1" address flush dev eth0 && ip -n "m$1" address add "fd00::$1/64" dev eth0 nodad; }
has_full_disk() { on 1 rgkvfs status --json | grep '"disk_full"'; }

troubles() {
    local i reader hosts=(admin@kv2 kv3) bundle
    start debian12 debian12 debian12
    bundle=(--bundle "$clone/.build/quickstart/bundle/${unpacked##*/}.tar.gz")
    step "the machines have only IPv6" all use_ipv6
    for i in 1 2 3; do echo "fd00::$i kv$i"; done >"$root/etc/hosts"
    ip -n m1 link add vpn type veth && ip -n m1 address add 172.16.0.1/24 dev vpn && ip -n m1 link set vpn up
    echo 'printf "half a line"' >"$work/2/root/home/admin/.bashrc"
    on 3 mount -t tmpfs -o size=1100M tmpfs /srv
    step "a cluster, although kv1 has a stray IPv4 address" \
        installs "${bundle[@]}" --cluster /mnt/kv --data /srv/rgkv "${hosts[@]}"
    step "has the address that leads to the hosts" said "Making a cluster at [fd00::1]:7400"
    step "--bundle has saved the build" eval 'said_not Building && all has_bundle'

    on 3 sh -c 'cat /dev/zero >/srv/filler' 2>/dev/null || true
    step "the disk of kv3 is full" wait_until 60 has_full_disk
    step "the clone gets another build" use_build second
    step "no sound machine is restarted" ends_with 1 "${bundle[@]}" admin@kv2
    step "and the full one is named" said "[fd00::3]:7400 has the problem disk_full"
    step "the upgrade stops, also if the full machine is named" ends_with 1 "${bundle[@]}" "${hosts[@]}"
    step "the full machine is upgraded first" grep -q "^== kv3: upgrading" <(grep -m 1 ^== "$work/said")
    step "and was not refused" said_not "kv3: the cluster cannot spare"
    on 3 rm /srv/filler
    step "with room again, the upgrade ends" eval 'gets_three_voters && installs "${bundle[@]}" "${hosts[@]}"'

    for i in 1 2 3; do on $i systemctl stop rgkvd; done
    on 1 mkdir /mnt/kv/waits &
    reader=$!
    step "a program waits for the stopped cluster" wait_until 30 on 1 grep waits /mnt/kv/.ctrl/mount/inflight
    step "the clone gets a third build" use_build third
    step "the upgrade cannot end" ends_with 1 "${bundle[@]}" "${hosts[@]}"
    step "but reaches all machines" eval 'said "kv3: upgrading" && said "mounts on kv1 wait for their cluster"'
    for i in 1 2 3; do on $i systemctl start rgkvd; done
    step "the program goes on" wait $reader
    step "the same command finishes" installs "${bundle[@]}" "${hosts[@]}"
    step "all run that build" all runs_build third
}

# ---- interruptions ----

has_finished() {
    step "the cluster has three voters" gets_three_voters
    step "growth is on" test "$(on 1 rgkvfs grow /mnt/kv)" = on
    step "no step is unfinished" all has_no_unfinished_step
    step "kv1 writes" greet 1
    step "all machines read" all reads_greeting
}

# cut_power MACHINE PROGRAM CONDITION ARGUMENT…: the machine loses power when install.sh makes it start the program, if
# the shell's condition holds then. It boots again after install.sh has ended.
cut_power() {
    local disk=$work/$1/root installer
    mkdir "$disk/opt/held" && mv "$disk/usr/bin/$2" "$disk/opt/held/" || return 1
    printf '#!/bin/sh\nif %s; then : >/opt/held/reached; exec sleep infinity; fi\nexec /opt/held/%s "$@"\n' "$3" "$2" |
        install /dev/stdin "$disk/usr/bin/$2"
    ends_with 1 "${@:4}" &
    installer=$!
    wait_until 600 test -e "$disk/opt/held/reached" && halt "$1" && wait $installer &&
        said "stopped at kv$1." && mv "$disk/opt/held/$2" "$disk/usr/bin/" && rm -r "$disk/opt/held" &&
        power_on_with_sshd "$1"
}

# shellcheck disable=SC2016 # The machine's shell expands the conditions.
power_cuts() {
    local setup=(--cluster /mnt/kv kv2 kv3)
    local between_programs='[ "$2" = /usr/local/sbin/rgkvfs~ ]' in_dpkg='[ "$DPKG_MAINTSCRIPT_PACKAGE" = rgkvd ]'
    local at_mount='[ "$1" != is-enabled ] && echo "$*" | grep -q rgkvfs@mnt-kv'
    start debian12 bare debian12
    step "kv2 loses power with a part of the bundle" cut_power 2 mv "$between_programs" "${setup[@]}"
    step "kv3 loses power while dpkg runs" cut_power 3 systemctl "$in_dpkg" "${setup[@]}"
    step "kv2 loses power while it joins" cut_power 2 systemctl "$at_mount" "${setup[@]}"
    step "the same command finishes" installs "${setup[@]}"
    has_finished

    step "a program on kv1 keeps a file open" start_writer /mnt/kv
    step "the clone gets another build" use_build second
    step "kv2 loses power between its two programs" cut_power 2 mv "$between_programs" kv2 kv3
    step "kv3 loses power while dpkg upgrades its node" cut_power 3 systemctl "$in_dpkg" kv2 kv3
    step "the same command finishes" installs kv2 kv3
    step "all run the new build" all runs_build second
    step "no write has failed" writers_end_well
    has_finished
}

# Prints the steps of the last watched run, each once, with half of its duration.
# verify_setup changes nothing, and runs only in the run that has set a machine up.
list_steps() {
    awk '{ seconds = $1; $1 = "" } !/verify_setup/ && !seen[$0]++ { print seconds / 2 $0 }' "$root/opt/steps/log"
}

# interrupt_each SIGNAL ARGUMENT…: each run gets one step of $work/steps further, and is interrupted in its middle.
interrupt_each() {
    local seconds name
    while read -r -u 3 seconds name; do
        step "SIG$1 after $seconds s of \"$name\"" interrupt "$1" "$name" "$seconds" "${@:2}"
        [ ! -s "$root/etc/rgkvfs/key" ] || md5sum <"$root/etc/rgkvfs/key" >>"$work/secrets"
    done 3<"$work/steps"
    step "the same command finishes" installs "${@:2}"
    step "the cluster was never replaced" test "$(sort -u "$work/secrets")" = "$(md5sum <"$root/etc/rgkvfs/key")"
}
has_steps() {
    local name
    list_steps >"$work/steps"
    for name; do grep -q " $name\$" "$work/steps" || { echo "there is no step $name" && return 1; }; done
}

# interruptions SIGNAL KIND
interruptions() {
    local before
    start debian12 "$2" debian12
    step "an installation" watching_steps installs --cluster /mnt/kv kv2 admin@kv3
    step "shows its steps" has_steps "kv1 look" "kv2 copy bundle.tar.gz" "kv3 install_packages" "kv1 init" "kv3 connect"
    step "all machines are reinstalled" eval 'all reset && add_clone'
    interrupt_each "$1" --cluster /mnt/kv kv2 admin@kv3
    has_finished

    step "the clone gets another build" use_build second
    step "an upgrade" watching_steps installs kv2 admin@kv3
    step "shows its steps" has_steps "kv1 install_packages" "kv2 install_bundle" "kv3 finish"
    step "the clone gets a third build" use_build third
    step "a program on each machine keeps a file open" all start_writer /mnt/kv
    before=$(all mount_of)
    interrupt_each "$1" kv2 admin@kv3
    step "all run that build" all runs_build third
    step "the mounts are the same processes" test "$(all mount_of)" = "$before"
    step "no write has failed" writers_end_well
    has_finished
}

case $1 in
upgrade | container | roles | refusals | troubles | power_cuts) "$1" ;;
sigint) interruptions INT debian13 ;;
sigkill) interruptions KILL bare ;;
*) echo "there is no part $1" && exit 2 ;;
esac
