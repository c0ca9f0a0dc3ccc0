# shellcheck shell=sh
# Functions for the maintainer scripts, which the bundle runs, too. Each script sets $package, and $units to the names of
# that package's unit files.
# shellcheck disable=SC2154

stopped=/var/lib/$package.stopped # The units that ran when the package was removed.

has_systemd() { [ -d /run/systemd/system ]; }
reload_systemd() { ! has_systemd || systemctl --system daemon-reload || true; }
invoke() { "$(command -v deb-systemd-invoke || echo systemctl)" "$@"; }
say() { printf '%s: %s\n' "$package" "$*"; }

# Stops all units but two kinds: instances of templates, which are mounts, and timers, which no later installation would
# start again.
stop_units() {
    set --
    for unit in $units; do
        case $unit in
        *@.* | *.timer) ;;
        *) set -- "$@" "$unit" ;;
        esac
    done
    has_systemd || return 0
    for unit; do
        if systemctl -q is-active "$unit" && [ "$(systemctl is-enabled "$unit")" != static ]; then echo "$unit"; fi
    done >>"$stopped"
    invoke stop "$@" || true
}

# Starts what the removal of the package has stopped, and names the enabled units that still do not run.
resume_units() {
    has_systemd || return 0
    if [ -e "$stopped" ]; then
        # shellcheck disable=SC2046 # No such unit has a space in its name.
        [ ! -s "$stopped" ] || invoke start $(cat "$stopped") || true
        rm -f "$stopped"
    fi
    find_links -printf '%f\n' | sort -u | while read -r unit; do
        [ "$(systemctl is-active "$unit")" != inactive ] || [ -n "$(systemctl show -P Job "$unit")" ] ||
            say "$unit is enabled, but does not run. To start it: systemctl start '$unit'"
    done
}

# find_links ACTION…: applies find's ACTION to the links that enable the units and their instances. A link that masks a
# unit is the administrator's, and is left out.
find_links() {
    for unit in $units; do
        case $unit in *@.*) unit="${unit%@*}@*.${unit##*.}" ;; esac
        find /etc/systemd/system -mindepth 2 -type l -name "$unit" "$@" 2>/dev/null || true
    done
}

remove_settings() {
    for path; do
        if [ -e "$path" ] || [ -L "$path" ]; then rm -f "$path" && say "$path is deleted"; fi
    done
}

# Deletes the links itself, because systemctl cannot disable a unit whose file is gone. The settings of NAME.service are
# in /etc/default/NAME.
purge_units() {
    find_links -delete
    rm -f "$stopped"
    for unit in $units; do
        case $unit in
        *@.*) remove_settings "/etc/default/${unit%@*}" "/etc/default/${unit%@*}"@* ;;
        *.timer) ! has_systemd || systemctl --system stop "$unit" 2>/dev/null || true ;;
        rgkvfs-backup.service) ;; # See report_backup.
        *) remove_settings "/etc/default/${unit%.*}" ;;
        esac
    done
}

report_secret() {
    [ -z "$(ls -A /etc/rgkvfs 2>/dev/null)" ] ||
        say "the cluster's secret is kept. To delete it, once no node or mount needs it: rm -rf /etc/rgkvfs"
}

report_drop_ins() {
    for unit in $units; do
        case $unit in *@.*) unit="${unit%@*}@*.${unit##*.}" ;; esac
        find /etc/systemd/system -maxdepth 1 \( -name "$unit" -o -name "$unit.d" \) 2>/dev/null |
            while read -r path; do say "$path is kept"; done
    done
}
