# shellcheck shell=sh
# The check and the steps of install.sh --remove. The marker `removing` says that the checks have passed, and that all
# machines have unmounted. A repeated command needs the marker, because the cluster may then no longer answer. The
# facts:
#
#     removable    the machine has our packages or the bundle
#     idle_ip      each IP of a machine that has no node, as after a purge
#     listed       "ADDRESS IP HOST" for each member and each running spare of its cluster
#     listed_as    each address of this machine in that list: it may have several nodes
#     volume       "NAME HOST" for each volume of the cluster that has an owner

bundle_script=/usr/local/lib/rgkvfs/bundle.sh
drop_in=/run/systemd/system/rgkvfs-volume@.service.d/removal.conf
removed=/var/lib/rgkvfs-removed # It outlasts the removal, and lists the units that were `enabled` and `stopped`.

our_packages() { ! has_program dpkg-query || packages_with '.[^n].' | grep -xE 'rgkvd|rgkvfs'; }

# Prints the mount points of rgkvfs, the newest first. Odd characters are escaped, so each path is one line.
mount_points() { findmnt -rn -t fuse.rgkvfs -o TARGET | tac; }
unescape() { env printf %b "$1"; }

# Prints "NAME HOST" for each volume that has an owner. An owner that has been silent for 9 s has lost its lease, and is
# skipped.
owned_volumes() {
    local volumes
    volumes=$(in_own_mount 40 ro,timeout=5 'cat volumes') || return
    printf '%s\n' "$volumes" | sed -n '/ silent_s=[0-8] /s/ owner=\([^ ]*\) .*/ \1/p'
}

# ---- the check ----

report_listing() {
    local at host
    if [ -n "$(node_sockets)" ] && retry_until_stalled 10 find_node >/dev/null; then
        if listed_machines | grep -q " $node "; then report listed_as "$address"; fi
    elif ! read_view; then
        has_marker removing || report refusal "its cluster does not answer, so nobody knows whether other machines" \
            "need its node. Start the nodes first. To remove rgkvfs without this check, run there:" \
            "$(if [ -e $bundle_script ]; then echo "sh $bundle_script purge"; else echo "apt purge rgkvd rgkvfs"; fi)"
        return
    fi
    report cluster "$(cluster_id)"
    listed_addresses_of_machine | report_lines listed_as
    listed_machines | while read -r _ _ at host; do report listed "$at" "$(first_ip "$at")" "$host"; done
    peers_that_are silent | report_lines silent_peer
    owned_volumes | report_lines volume
}

# A volume that is unmounted while its cluster is down loses its unsent changes.
check_volumes() {
    local path
    mount_points | while read -r path; do
        path=$(unescape "$path")
        timeout -s KILL 10 grep -qs '^volume ' "$path/.ctrl/mount/options" || continue
        rgkvfs check "$path" >/dev/null 2>&1 || [ $? != 2 ] ||
            report refusal "the cluster of its volume $path is down, so unsent changes would be lost. Start the nodes"
    done
}

look_for_removal() {
    report_identity
    lock
    if has_program rgkvfs && is_older "$(release_of rgkvfs)" "$floor_release"; then
        report refusal "its release is older than $floor_release. Upgrade it first, or remove it as its own manual says"
    elif [ -e $bundle_script ] || [ -n "$(our_packages)" ]; then
        report removable yes
        check_volumes
        if [ -n "$(node_sockets)" ] || has_node_settings; then report_listing; else own_ips | report_lines idle_ip; fi
    elif has_program rgkvd || has_program rgkvfs; then
        report refusal "its rgkvfs is neither a package nor the bundle. Use make uninstall there"
    else
        own_ips | report_lines idle_ip
    fi
}

# ---- the steps ----

# unmount_each: the input has the lines of mount_points. An unmount may have taken other mounts with it.
unmount_each() {
    local path
    while read -r path; do
        mount_points | grep -qxF "$path" || continue
        path=$(unescape "$path")
        umount "$path" || fail "$path cannot be unmounted. End the programs that use it: fuser -vm lists them"
    done
}

# Prints the mount points of the enabled and the running units.
unit_mount_points() {
    { active_units 'rgkvfs@*.service' && enabled_mounts; } | sort -u |
        xargs -r -d '\n' -n 1 systemd-escape --unescape --path --instance
}

# containers_with_volumes ENGINE…
containers_with_volumes() {
    local volume
    for volume in $(active_units 'rgkvfs-volume@*' | sed 's/.*@//; s/\.service$//'); do
        "$@" ps --filter "volume=$volume" --format '{{.Names}}'
    done | sort -u | paste -sd' ' | grep .
}

# stop_containers ENGINE…. The engine knows each container's stop signal, and it must tell the running plug-in that the
# volume is unused. Otherwise Podman would take the volume for mounted until the next boot.
stop_containers() {
    local containers volumes
    for _ in 1 2 3; do # A container may be restarted while another one keeps its volume mounted.
        containers=$(containers_with_volumes "$@") || break
        echo "Stopping the containers that use volumes: $containers"
        # shellcheck disable=SC2086
        "$@" stop $containers >/dev/null
        sleep 2
    done
    volumes=$("$@" volume ls -q --filter driver=rgkvfs 2>/dev/null | paste -sd' ')
    [ -z "$volumes" ] || echo "$1 still lists these volumes, and reports errors about them without rgkvfs: $volumes." \
        "Only once rgkvfs is removed, \"$1 volume rm -f NAME\" forgets a volume and keeps its files."
}

# No volume can be mounted until this step ends, so a unit with Restart= cannot bring its container back.
refuse_new_volume_mounts() {
    trap 'rm -f $drop_in; systemctl daemon-reload' EXIT
    trap 'exit 1' HUP INT PIPE TERM
    mkdir -p ${drop_in%/*} && printf '[Service]\nExecStartPre=false\n' >$drop_in && systemctl daemon-reload
}

# related_units PROPERTIES UNIT…. systemctl quotes a name that has a backslash.
related_units() { systemctl show -P "$@" | sed 's/"//g; s/\\\\/\\/g'; }

# Prints the services that come after a mount and run rgkvfs themselves, as in the recipe for Samba. Such a service
# would mount its volume again, or take it over as a standby.
mounting_services() {
    local unit
    for unit in $(related_units Before 'rgkvfs@*' | tr ' ' '\n' | grep -v '^rgkv'); do
        ! systemctl show -P ExecStart "$unit" | grep -q '[ /=]rgkvfs ' || printf '%s\n' "$unit"
    done
}

# fstab_units [OPTION…]: prints the units of the mounts in /etc/fstab that findmnt selects with these options. Stopping
# them also stops the services that require them.
# shellcheck disable=SC2120 # setup.sh passes options.
fstab_units() {
    findmnt -n --fstab -t rgkvfs,fuse.rgkvfs -l -o TARGET "$@" |
        xargs -r -d '\n' systemd-escape --path --suffix=mount
}

# with_dependents UNIT…: of these units and of all that stop with them, prints those that run or wait for their start.
with_dependents() {
    local unit
    for unit; do
        case " ${seen:-} " in *" $unit "*) continue ;; *) seen="${seen:-} $unit" ;; esac
        ! systemctl show -p ActiveState,Job "$unit" | grep -qE '=(activ|reloading|[0-9])' || printf '%s\n' "$unit"
        # shellcheck disable=SC2046
        with_dependents $(related_units BoundBy,RequiredBy,ConsistsOf "$unit")
    done
}

# Replaces the marker of each unit that waits for a standby by that unit, because a stopped marker cannot be started.
markers_to_units() { sed 's/^rgkvfs-waiting@\(.*\)\.service$/\1/'; }

# Docker and Podman stop their own containers. Stopping a volume's unit ends the containers of other engines, as at a
# shutdown.
# shellcheck disable=SC2046,SC2086 # No unit has a space in its name.
unmount_all() {
    local services unit
    lock
    services=$(mounting_services; for unit in $(fstab_units); do active_units "$unit"; done)
    put_marker mount_points "$(unit_mount_points)"
    put_marker stopped_by_removal "$(expected_services
        with_dependents $(related_units Id 'rgkvfs@*' 'rgkvfs-plugin.*') $services | markers_to_units)"
    if systemctl -q is-active rgkvfs-plugin.service; then
        refuse_new_volume_mounts
        if has_program podman; then stop_containers podman; fi
        if systemctl -q is-active docker.service; then stop_containers docker --host=unix:///run/docker.sock; fi
    fi
    systemctl stop 'rgkvfs-*.timer' 'rgkvfs-backup*' 'rgkvfs-csi.*' 'rgkvfs-plugin.*' &&
        systemctl stop 'rgkvfs-volume@*' && systemctl stop $services 'rgkvfs@*' ||
        fail "the mounts cannot be stopped"
    mount_points | unmount_each
}

# Filters the units of a finished removal. The plug-in is set up again by itself, and the machine may now be a client.
returning_units() { grep -vE "^rgkvfs-(plugin|csi)$(has_node_settings || echo '|^rgkvd')"; }

# Enables and starts the units that --remove has disabled or stopped, whether it has finished or not. Only our own
# units are verified, because a service may wait for a standby.
undo_removal() {
    local marker units
    lock
    rm -f $drop_in && systemctl daemon-reload
    has_marker stopped_by_removal || has_mount_settings || return 0
    grep -s . $removed/enabled | returning_units | xargs -r -d '\n' systemctl -q enable || return
    units=$(grep -s . $state/stopped_by_removal; grep -s . $removed/stopped | returning_units)
    printf %s "$units" | xargs -r -d '\n' -n 1 systemctl --no-block start
    put_marker services "$(printf '%s\n' "$units" | grep '^rgkv')"
    rm -rf $removed
    for marker in removing mount_points stopped_by_removal; do forget $marker; done
}

volumes_are_released() {
    why=$(owned_volumes 2>&1) || return
    why=$(printf '%s\n' "$why" | sed -n '1s/\(.*\) \(.*\)/the volume \1 is still in use on \2/p')
    [ -z "$why" ]
}

# A container or an open file can keep a volume after its unmount.
await_released_volumes() {
    retry_until_stalled 60 volumes_are_released || fail "$why. End its programs or containers. All nodes still run"
}

allow_removal() { put_marker removing; }

# purge COMMAND…: runs the purge command, and prints its messages about kept files.
purge() {
    run_detached "$@" || fail "rgkvfs cannot be removed"
    tr -d '\r' <$log | sed -nE 's/^rgkv(d|fs): //p' | awk '!seen[$0]++'
}

uninstall() {
    local path packages
    lock
    systemctl stop 'rgkvd*' 'rgkvfs*' || fail "the node cannot be stopped"
    grep -s . $state/mount_points | while IFS= read -r path; do
        chattr -i "$path" 2>/dev/null
        [ "$(stat -c %a "$path" 2>/dev/null)" != 0 ] || chmod 755 "$path" # A volume's mount point is sealed.
    done
    mkdir -p $removed && grep -s . $state/stopped_by_removal >>$removed/stopped
    find /etc/systemd/system -mindepth 2 -type l -name 'rgkv*' -printf '%f\n' >>$removed/enabled
    grep -sH '^ *RGKV[A-Z]*_OPTIONS=' /etc/default/rgkvd /etc/default/rgkvfs /etc/default/rgkvfs@* | sed 's/:/ had: /'
    packages=$(our_packages)
    # shellcheck disable=SC2086
    [ -z "$packages" ] || purge env DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1 \
        apt-get -q -y -o DPkg::Lock::Timeout=600 --allow-change-held-packages --no-auto-remove purge $packages
    [ ! -e $bundle_script ] || purge sh $bundle_script purge
    systemctl reset-failed 'rgkv*'
    rm -rf $state $drop_in
    remove_hold
}
