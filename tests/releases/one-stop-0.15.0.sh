#!/bin/bash
# A cluster of 0.15.0 is upgraded with one stop: the installer, the packages and the bundle first refuse whatever may
# hold unsent writes, the installer asks, and a dead machine blocks nothing. RGKVFS_FULL=1 lets that machine return, and
# adds the other parts:
#
#     one-stop-0.15.0.sh [PART]      dead_machine, by_hand, forgotten, lost_quorum, old_format, rolling or interruptions
#
# `make check-upgrades` builds the old releases and runs this. RGKVFS_OLD names another directory with the build of
# 0.15.0. The parts old_format and rolling also need the build of 0.16.0.
set -euo pipefail
if [ $# = 0 ] && [ -n "${RGKVFS_FULL:-}" ]; then
    for part in dead_machine by_hand forgotten lost_quorum old_format rolling interruptions; do
        echo "==== $part"
        "$0" $part
    done
    exit
fi
. "$(dirname "$0")/../lib/old-install-lib.sh"
builddir=$build # The plan of CI finds the release that a script needs by this name.
old=${RGKVFS_OLD:-$builddir/releases/0.15.0}
[ -x "$old/rgkvfs" ] || skip "release 0.15.0 is not built in $old"

# kv2 counts as another distribution, so it gets the bundle. kv4 is a client.
start() {
    distros_start debian12 debian12 debian12 debian12
    sed -i 's/^ID=.*/ID=other/' "$work/2/root/usr/lib/os-release"
    step "kv1 has a clone" add_clone
    step "0.15.0 is packed" pack_old 0.15.0 "$old"
    step "a cluster of 0.15.0" make_old_cluster 0.15.0
    step "and a client" eval 'install_old 0.15.0 4 && connect 4 --client'
}
pack_floor_release() {
    [ -x "$build/releases/0.16.0/rgkvfs" ] || skip "release 0.16.0 is not built"
    step "0.16.0 is packed" pack_old 0.16.0 "$build/releases/0.16.0"
}
on_each() { local i; for i in $1; do on "$i" "${@:2}" || return 1; done; }
stop_mounts() { on_each "$*" systemctl stop rgkvfs@mnt-kv; }
format_of() { types_example "$1" one-stop/which-format-cluster | tr -d " "; }
is_raised() { [ "$(format_of "$1")" -ge 39 ]; }
nodes_of() { on_each "$*" systemctl show -P InvocationID rgkvd; }
has_version() { [[ $(on "$1" "/proc/$(on "$1" systemctl show -P MainPID "$2")/exe" --version) == *" $version" ]]; }
is_upgraded() {
    is_raised "$1" && has_version "$1" rgkvd && has_version "$1" rgkvfs@mnt-kv && reads_greeting "$1" &&
        has_no_unfinished_step "$1" &&
        on "$1" test ! -e /var/lib/rgkv/upgrade-agreed -a ! -e /etc/systemd/system/rgkvd.service.d/one-stop.conf
}
is_old_mount() { grep -qE "$1 \(process [0-9]+\) is older than release 0.16.0" "$work/said" || ! cat "$work/said"; }

# Leaves out the files that running nodes and mounts change by themselves, and dpkg's record of a refusal.
state_of() {
    [ -n "${pid[$1]:-}" ] || return 0
    changes_of "$1" | grep -vE '/rgkv/(replicas|spare-segments|manifest|disk-test)|key\.controllers-|/var/lib/dpkg/' &&
        nodes_of "$1" && { format_of "$1" 2>/dev/null || true; }
}
changes_nothing() { all state_of >"$work/before" && "$@" && all state_of | diff "$work/before" -; }
is_refused() { changes_nothing ends_with 1 "$@" && said "nothing was changed"; }
fails_on() { ! on "$1" sh -c "$2" >"$work/said" 2>&1 </dev/null; }
packages_refuse() {
    changes_nothing fails_on "$1" 'dpkg -i /debs/*.deb' && on "$1" dpkg --audit rgkvd rgkvfs | diff /dev/null -
}
bundle_refuses() { changes_nothing fails_on "$1" 'sh /bundle/bundle.sh install'; }
offer_files() { install -Dt "$work/$1/root/debs" "$packed"/deb/*.deb && cp -r "$unpacked" "$work/$1/root/bundle"; }

# ---- what may hold unsent writes, and settings that would stop working ----

driver=/usr/libexec/kubernetes/kubelet-plugins/volume/exec/rgkvfs~volume
pod=/var/lib/kubelet/pods/uid/volumes/rgkvfs~volume/claim
drop_in=/etc/systemd/system/rgkvd.service.d/mine.conf
add_obstacles() {
    on 1 sh -ec "rgkvfs plugin enable; mkdir -p $driver $pod ${drop_in%/*}
        printf '#!/bin/sh\nexec rgkvfs plugin flexvolume \"\$@\"\n' | install /dev/stdin $driver/volume
        $driver/volume mount $pod '{\"kubernetes.io/pvOrVolumeName\": \"claim\"}'
        printf '[Service]\nEnvironment=RGKVD_OPTIONS=--upgraded\n' >$drop_in
        echo '@daily root rgkvfs plugin list' | install -D /dev/stdin /etc/cron.d/mine" &&
        on 2 sh -ec 'mkdir /mnt/detached /mnt/standby; rgkvfs 10.0.0.1 /mnt/detached
            systemd-run -q --unit holder -p Type=exec -p WorkingDirectory=/mnt/detached sleep infinity
            umount -l /mnt/detached
            systemd-run -q --unit standby rgkvfs 10.0.0.1 /mnt/standby -f -o volume=claim,wait=forever'
}
remove_obstacles() {
    on 2 systemctl stop holder standby &&
        on 1 sh -ec "$driver/volume unmount $pod; rm -r ${drop_in%/*} /etc/cron.d/mine" &&
        types_example 1 releases/from-flexvolume-csi-2 &&
        wait_until 60 on 1 sh -c '! systemctl list-units --no-legend "rgkvfs-volume@*" | grep .'
}
names_local_obstacles() {
    is_old_mount "the mount /mnt/kv" && is_old_mount "the mount /run/rgkvfs-volumes/claim" &&
        said "the FlexVolume claim is in use" && said "and delete $driver" &&
        said "$drop_in has the option --upgraded" && said "/etc/cron.d/mine runs"
}

dead_machine() {
    local before i
    start
    step "mounts of every kind, a FlexVolume and old settings" quietly add_obstacles
    step "the installer refuses, even with --yes" is_refused --yes kv2
    step "it names what kv1 has" names_local_obstacles
    step "a detached mount" is_old_mount "kv2: the mount /mnt/detached"
    step "a standby" is_old_mount "kv2: the mount /mnt/standby"
    step "a mount on a machine that it does not visit" said "a mount on kv4 (10.0.0.4) is older than release 0.16.0"
    step "and the node that was not named" said "the node at 10.0.0.3:7400 runs"
    offer_files 1
    for i in packages_refuse bundle_refuses; do
        step "${i/_/ }" $i 1
        step "for the same reasons" names_local_obstacles
        step "and for the data" said 'run "touch /var/lib/rgkv/upgrade-agreed" on each'
    done
    step "the old installation still works" reads_greeting 1

    step "the obstacles are removed" quietly remove_obstacles
    echo "10.0.0.1 /srv/fstab rgkvfs _netdev,nofail 0 0" >>"$root/etc/fstab"
    echo "10.0.0.1 /srv/rarely rgkvfs noauto 0 0" >>"$root/etc/fstab"
    step "the mounts are stopped" stop_mounts 1 2 3 4
    halt 3
    step "without consent nothing changes" is_refused kv2 kv4
    step "the installer explains" eval 'said "nobody can read or write" && said "no way back" && said "with --yes"'
    answers=(y)
    step "the clone has an origin" add_origin
    step "with consent it upgrades, although kv3 is dead" \
        on_terminal bash -ec "$(example one-stop/one-stop-with | sed 's/second third/kv2 kv4/')"
    step "after it has pulled the sources" has_pulled
    for i in 1 2; do step "kv$i is upgraded, and has its mount again" is_upgraded $i; done
    step "so has the client" eval 'has_version 4 rgkvfs@mnt-kv && reads_greeting 4'
    step "fstab is mounted as at a boot" on 1 test -e /srv/fstab/greeting -a ! -e /srv/rarely
    step "it says what to do about kv3" said "10.0.0.3:7400 is unreachable, and was not upgraded"
    [ -n "${RGKVFS_FULL:-}" ] || return 0

    before=$(nodes_of 1 2)
    step "kv3 returns with its old release" eval 'power_on_with_sshd 3 && stop_mounts 3'
    step "the command upgrades it" installs --yes kv2 kv3 kv4
    step "without a stop of the others" eval 'said "keep running" && [ "$(nodes_of 1 2)" = "$before" ]'
    step "kv3 is upgraded" is_upgraded 3
    step "the cluster is healthy" gets_three_voters
}

# types_on_each MACHINES NAME
types_on_each() { local i; for i in $1; do types_example "$i" "$2" || return 1; done; }
# The example ends with findmnt, which prints nothing if no mount is left. Some of its versions then exit with 1.
stops_all_mounts() {
    local status=0
    types_example "$1" one-stop/one-stop-by-1 >"$work/said" 2>&1 || status=$?
    ! grep . "$work/said" && [ $status -le 1 ] && ! on "$1" grep fuse.rgkvfs /proc/mounts
}
# kv1 installs the packages, kv2 the bundle, and kv3 runs `make install`.
by_hand() {
    local i
    start
    step "kv3 has the build directory" share_build 3 "$build"
    mkdir "$work/3/root/.build" && ln -s "$build" "$work/3/root/.build/quickstart"
    step "and is back" gets_three_voters
    for i in 1 2 3; do offer_files $i; done
    step "the mounts are stopped" all stops_all_mounts
    answers=(no)
    step "the answer no changes nothing" changes_nothing on_terminal sh -c '! sh fuse/install.sh kv2 kv3'
    types_example 1 one-stop/one-stop-by-3
    step "the packages refuse while the node runs" eval 'packages_refuse 1 && said "still runs"'
    types_on_each "1 2 3" one-stop/one-stop-by-2
    step "and without the file" eval 'packages_refuse 3 && said "touch /var/lib/rgkv/upgrade-agreed"'
    types_on_each "2 3" one-stop/one-stop-by-3
    step "then they are installed" quietly types_line 1 one-stop/one-stop-by-4 dpkg 's,.*# or:,cd /debs;,'
    step "and so is the bundle" quietly on 2 sh /bundle/bundle.sh install
    for i in 1 2 3; do step "kv$i is not raised yet" eval "! is_raised $i"; done
    for i in 1 2; do step "the node of kv$i starts" types_line $i one-stop/one-stop-by-4 "start rgkvd"; done
    step "kv3 installs its build, and starts its node" quietly types_example 3 one-stop/one-stop-by-4
    step "the mounts start" types_on_each "1 2 3" one-stop/one-stop-by-5
    for i in 1 2 3; do step "kv$i is upgraded" is_upgraded $i; done
}

start_kv3_during_stop() {
    wait_until 600 test -e "$root/var/lib/rgkvfs-install/one_stop" && on 3 systemctl start rgkvd
}
forgotten() {
    local i
    start
    step "the mounts are stopped" stop_mounts 1 2 3 4
    on_each "1 2" systemctl stop rgkvd
    step "only the node of kv3 runs, and the installer notices it" \
        eval 'is_refused --yes kv2 && said "the node at 10.0.0.3:7400 runs"'
    on 3 systemctl stop rgkvd
    step "kv2 is purged" quietly on 2 dpkg --purge rgkvd rgkvfs
    start_kv3_during_stop &
    step "kv3 starts during the stop, and is noticed" \
        eval 'ends_with 1 --yes --cluster /mnt/kv kv2 && said "the node at 10.0.0.3:7400 runs" && said "stay stopped"'
    step "no node is raised" eval '! is_raised 1 && ! is_raised 2'
    step "with its name the command finishes" installs --yes --cluster /mnt/kv kv2 kv3
    for i in 1 2 3; do step "kv$i is upgraded" is_upgraded $i; done
}

lost_quorum() {
    start
    step "the nodes' mounts are stopped" stop_mounts 1 2 3
    halt 2 && halt 3
    step "the client calls kv1" wait_until 60 on 1 sh -c 'ss -Htn state established sport = :7400 | grep 10.0.0.4:'
    step "the installer refuses" is_refused --yes
    step "because it cannot tell the client's release" said "10.0.0.4 is connected to the cluster, which cannot tell"
    step "the client unmounts" stop_mounts 4
    for _ in 1 2; do
        step "the installer ends" ends_with 1 --yes
        step "with the next step" eval 'said "run \"rgkvfs recover\" on kv1" && is_raised 1'
    done
    step "the recovery works" runs rgkvfs recover --yes --lost 10.0.0.2,10.0.0.3
    step "the same command finishes" installs --yes
    step "kv1 is upgraded" is_upgraded 1
}

# ---- programs of 0.16.0 ----

# The dead kv3 keeps the cluster in the format of 0.15.0.
old_format() {
    local before i
    pack_floor_release
    start
    halt 3
    for i in 1 2 4; do step "kv$i gets 0.16.0" install_old 0.16.0 $i; done
    step "the format is still old" eval '! is_raised 1'
    step "a program on kv1 keeps a file open" start_writer /mnt/kv 1
    step "and one on the client" start_writer /mnt/kv 4
    before=$(for i in 1 2 4; do mount_of $i; done)
    step "the installer wants one stop" eval 'is_refused kv2 && said "one stop of all its nodes"'
    step "it is killed when kv1 has stopped" interrupt KILL "kv1 stop_node" 3 --yes kv2
    step "the client calls kv2, which has no quorum" \
        wait_until 60 on 2 sh -c 'ss -Htn state established sport = :7400 | grep 10.0.0.4:'
    step "the same command finishes" installs --yes kv2
    for i in 1 2; do step "kv$i is upgraded" is_upgraded $i; done
    step "the mounts are the same processes" test "$(for i in 1 2 4; do mount_of $i; done)" = "$before"
    step "no write has failed" writers_end_well
}

# The clone gets the commit of 0.16.0. That release's installer finds a finished build, as in add_clone.
prepare_floor_release() {
    local commit finished=$root/root/finished
    commit=$(git -C "$source" rev-parse "$(sed -n 's/^0\.16\.0 //p' "$source/tests/releases/commits")") &&
        git init -q -b main "$root$clone" && git -C "$root$clone" fetch -q --depth 1 "$source" "$commit" &&
        git -C "$root$clone" update-ref refs/heads/main "$commit" &&
        install -Dt "$finished/deb" "$old_packages"/0.16.0/*.deb && touch "$finished"/{Makefile,deb/made}
}
installs_floor_release() {
    local before_install=(env RGKVFS_BUILD=/root/finished)
    types_in_clone one-stop/rolling-through-previous 's/second third/kv2 kv3/' && said "Release 0.16.0 is installed."
}
rolling() {
    local before i
    pack_floor_release
    start
    step "the clone has the history" prepare_floor_release
    sed -i 's/^ID=.*/ID=debian/' "$work/2/root/usr/lib/os-release" # There is no bundle of 0.16.0.
    step "the installer of 0.16.0 upgrades the three nodes" installs_floor_release
    sed -i 's/^ID=.*/ID=other/' "$work/2/root/usr/lib/os-release"
    for i in 1 2 3; do step "kv$i has its format" wait_until 60 is_raised $i; done
    step "the installer refuses" is_refused kv2 kv3
    step "only for the client's mount" \
        eval 'said "a mount on kv4 (10.0.0.4) is older" && [ "$(grep -c "^install.sh: kv" "$work/said")" = 1 ]'
    step "the client unmounts" stop_mounts 4
    step "a program keeps a file open" start_writer /mnt/kv 2
    before=$(for i in 1 2 3; do mount_of $i; done)
    step "the upgrade needs no consent" installs kv2 kv3 kv4
    step "and takes one node at a time" \
        eval 'said_not "stopping its node" && [ "$(grep -c "has caught up" "$work/said")" = 3 ]'
    for i in 1 2 3; do step "kv$i is upgraded" is_upgraded $i; done
    step "the client has its mount again" eval 'has_version 4 rgkvfs@mnt-kv && reads_greeting 4'
    step "the other mounts are the same processes" test "$(for i in 1 2 3; do mount_of $i; done)" = "$before"
    step "no write has failed" writers_end_well
}

# ---- interruptions ----

formats_do_not_mix() {
    local i
    is_raised 1 || is_raised 2 || is_raised 3 || return 0
    for i in 1 2 3; do
        on $i systemctl -q is-active rgkvd || continue
        has_version $i rgkvd || { echo "kv$i runs the old node beside a raised one" && return 1; }
    done
}
# is_killed_at STEP…
is_killed_at() {
    local name
    for name; do
        step "SIGKILL in \"$name\"" interrupt KILL "$name" 0.2 --yes kv2 kv3
        step "no old node runs beside a raised one" formats_do_not_mix
    done
}
reboot_keeps_node_stopped() { halt "$1" && power_on_with_sshd "$1" && ! on "$1" pgrep -f 'rgkvd --data'; }

interruptions() {
    local i
    start
    step "the mounts are stopped" stop_mounts 1 2 3 4
    is_killed_at "kv1 make_room" "kv2 copy bundle.tar.gz" kv{1,2,3}" stop_node" "kv1 agree" "kv1 install_packages"
    for i in 1 3; do
        on $i systemctl -q disable rgkvfs@mnt-kv # The old mount would start, and the installer would name it.
        step "the node of kv$i stays stopped after a power cut" reboot_keeps_node_stopped $i
        on $i systemctl -q enable rgkvfs@mnt-kv
    done
    is_killed_at "kv2 install_bundle" "kv3 install_packages" kv{1,2,3}" start_node" "kv1 await_quorum" kv{1,3}" finish"
    step "the same command finishes" installs --yes kv2 kv3
    for i in 1 2 3; do step "kv$i is upgraded" is_upgraded $i; done
    step "the cluster is healthy" gets_three_voters
}

part=${1:-dead_machine}
case $part in
dead_machine | by_hand | forgotten | lost_quorum | old_format | rolling | interruptions) "$part" ;;
*) echo "there is no part $part" && exit 2 ;;
esac
