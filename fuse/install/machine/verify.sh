# shellcheck shell=sh
# Verifies that a machine works. The marker `services` lists the units that ran before a change, or that a step has
# started. The marker stays until all those units were seen running, so a second run of install.sh cannot overlook a
# unit that has failed.

# mount_unit MOUNTPOINT
mount_unit() { systemd-escape --path --template=rgkvfs@.service "$(realpath -m "$1")"; }

# active_units PATTERN…
active_units() { systemctl list-units --state=active --plain --no-legend --full "$@" | cut -d ' ' -f 1; }

# A standby's unit is "activating" for as long as another machine owns its volume.
unit_runs() {
    case $(systemctl is-active "$1"):$(systemctl show -P StatusText "$1") in
    active:* | reloading:* | activating:standby:*) ;;
    *) false ;;
    esac
}

enabled_mounts() { find /etc/systemd/system -mindepth 2 -type l -name 'rgkvfs@?*.service' -printf '%f\n'; }

# Prints the units that must run at the end. Static units, such as those of volumes and backups, come and go. The files
# *.stopped list what the removal of a package has stopped, and what its installation starts again.
expected_services() {
    local unit
    { active_units 'rgkv*' && cat /var/lib/rgkvd.stopped /var/lib/rgkvfs.stopped; } 2>/dev/null | while read -r unit; do
        case $(systemctl is-enabled "$unit" 2>/dev/null) in
        static | transient | masked) ;;
        *) printf '%s\n' "$unit" ;;
        esac
    done
}

# Prints the units of the marker, except those that the user has stopped since.
marked_services() {
    local unit
    grep -s . $state/services | while read -r unit; do
        [ "$(systemctl is-active "$unit")$(systemctl show -P Job "$unit")" = inactive ] || printf '%s\n' "$unit"
    done
}

# A unit that crashes and restarts is active for moments. So each unit of $units must keep the same InvocationID for a
# second.
services_run() {
    local unit before
    before=$(for unit in $units; do systemctl show -P InvocationID "$unit"; done)
    sleep 1
    for unit in $units; do
        why="$unit does not run"
        unit_runs "$unit" || return
        echo "$before" | grep -qxF "$(systemctl show -P InvocationID "$unit")" || return
    done
}

# await_services UNITS
await_services() {
    local units="$1"
    [ -n "$units" ] || return 0
    retry_until_stalled 20 services_run || fail "$why. journalctl -u '${why%% *}' says why"
}

# verify_services UNITS
verify_services() {
    await_services "$({ printf '%s\n' "$1" && marked_services; } | sort -u)"
    forget services
}

mount_answers() {
    why="the mount at $mountpoint does not answer"
    is_mounted "$mountpoint" && timeout -s KILL 10 ls -f "$mountpoint" >/dev/null 2>&1
}

# verify_setup MOUNTPOINT: for a machine that has just got its role.
verify_setup() {
    local mountpoint="$1" unit units
    units=$(mount_unit "$1" && if has_node_settings; then echo rgkvd.service; fi)
    for unit in $units; do
        systemctl -q is-enabled "$unit" || fail "$unit would not start at the next boot: systemctl enable '$unit'"
    done
    await_services "$units"
    retry_until_stalled 30 mount_answers || fail "$why. rgkvfs status says what to do"
}

# A client may have only lines in /etc/fstab. The exit status 1 of rgkvfs check means "degraded".
cluster_answers() {
    if [ -n "$(node_sockets)" ]; then
        retry_until_stalled 10 find_node
    elif cluster_addresses >/dev/null; then
        read_view
    else
        rgkvfs check "$(findmnt -fn -t fuse.rgkvfs -o TARGET)" >/dev/null 2>&1 || [ $? = 1 ]
    fi
}

# report_idle_parts MOUNTPOINT: after the changes, reports `mounted`, and a note for each part that is set up but off.
report_idle_parts() {
    local name
    if is_mounted "$1"; then report mounted yes; fi
    enabled_mounts | while read -r name; do
        unit_runs "$name" || report note "$name does not run. To start it: systemctl start '$name'"
    done
    findmnt -rn --fstab -t rgkvfs,fuse.rgkvfs -o TARGET,OPTIONS | grep -vw noauto | while read -r name _; do
        is_mounted "$(unescape "$name")" || report note "$name is in /etc/fstab, but is not mounted"
    done
    for name in rgkvfs-backup rgkvfs-notify; do
        [ ! -e /etc/default/$name ] || systemctl -q is-enabled $name.timer ||
            report note "$name has settings, but its timer is off. To turn it on: systemctl enable --now $name.timer"
    done
}

# note_missing_protection STATUS_JSON: prints one line if the cluster has no snapshot schedule, or has made no backup.
# Both fields are null if the controller cannot be asked, and then nothing is known.
note_missing_protection() {
    local lacks='' pages=''
    case $1 in *'"snapshots": null'*) return ;; esac
    case $1 in *'"schedule":"off"'*) lacks="no snapshot schedule" pages=rgkv-snapshots ;; esac
    case $1 in *'"backup": null'* | *'"backup": {"age_s":null'*)
        lacks="${lacks:+$lacks and }no backup" pages="${pages:+$pages and man }rgkv-backup"
        ;;
    esac
    [ -z "$lacks" ] || printf '\nThis cluster has %s. For the setup, see man %s.\n' "$lacks" "$pages"
}

show_state() {
    local json
    rgkvfs status --cluster || return
    json=$(rgkvfs status --cluster --json)
    printf '%s\n' "$json" | sed -n 's/.*"small_disks": {"text":"\([^"]*\)".*/\nWarning: \1./p'
    note_missing_protection "$json"
}

# ---- the test file of a new cluster ----

test_file=.rgkvfs-install-test

# write_test_file MOUNTPOINT TEXT
write_test_file() {
    is_mounted "$1" && echo "$2" | timeout -s KILL 60 dd "of=$1/$test_file" conv=fsync status=none ||
        fail "no file can be written in $1. rgkvfs status says what to do"
}

# read_test_file MOUNTPOINT TEXT
read_test_file() {
    [ "$(timeout -s KILL 60 cat "$1/$test_file")" = "$2" ] ||
        fail "$1 does not show the file that the first machine has written. Check /etc/default/rgkvfs*"
}

# remove_test_file MOUNTPOINT
remove_test_file() { timeout -s KILL 60 rm "$1/$test_file" && forget untested; }
