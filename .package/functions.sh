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
    # An instance of rgkvfs-standby@.service runs only for a moment.
    find_links ! -name 'rgkvfs-standby@*' -printf '%f\n' | sort -u | while read -r unit; do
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

# After a change between the packages and the bundle, the links of enabled units still lead to the other $prefix.
repair_links() {
    for unit in $units; do
        find /etc/systemd/system -lname "*/lib/systemd/system/$unit" -xtype l \
            -exec ln -sfn "$prefix/lib/systemd/system/$unit" {} \; 2>/dev/null || true
    done
}

# purge_settings FILE SED_SCRIPT: deletes the settings that init and connect write. It keeps the file unchanged if the
# machine has its own key file, data directory or public address, because those commands cannot restore such a set-up.
purge_settings() {
    [ -e "$1" ] || return 0
    if ! grep -qsE '^[^#]*(RGKVFS_KEY=|[=,](key|data)=|--(key|data|advertise|insecure))' /etc/default/rgkvd \
        /etc/default/rgkvfs; then
        sed -E "$2" "$1" | grep -vxFf - "$1" | while read -r line; do say "$1 had: $line"; done
        sed -Ei --follow-symlinks "$2" "$1"
    fi
    if [ -s "$1" ]; then say "$1 is kept, with your own settings"; else rm "$1" && say "$1 is deleted"; fi
}

# Deletes the links itself, because systemctl cannot disable a unit whose file is gone.
purge_units() {
    find_links -delete
    rm -f "$stopped"
    for unit in $units; do
        case $unit in *.timer) ! has_systemd || systemctl --system stop "$unit" 2>/dev/null || true ;; esac
    done
}

# Prints a word so that a shell reads it unchanged.
quote() {
    case $1 in
    *[![:alnum:]/._@-]*) printf "'%s'" "$(printf %s "$1" | sed "s/'/'\\\\''/g")" ;;
    *) printf %s "$1" ;;
    esac
}

# findmnt --raw escapes as systemd does, and so keeps each path in one line.
unescape() { env printf '%b' "$1"; }

# The directory also has the passwords of the backups, so the advice names single files.
report_secret() {
    for path in /etc/rgkvfs/*; do
        [ -e "$path" ] || continue
        case ${path##*/} in
        key)
            what="the cluster's secret"
            ! grep -q ' key=' "$path" || what="this machine's credential"
            say "$what is kept. To delete it, once no node or mount needs it: rm $path"
            ;;
        key.former-*) say "a former key file is kept. To delete it: rm $(quote "$path")" ;;
        key.controllers-*) ;; # It has only addresses.
        *) say "$path is kept" ;;
        esac
    done
}

# Prints the files of `make install` that correspond to this package's files. A glob would match the administrator's
# own scripts and units, too.
shadowing_files() {
    {
        dpkg-query -L "$package" | sed -n '/rgkv/!d; s/\.gz$//; s,^\(/etc/.*rgkvfs\),\1-local,p
            s,^/usr/,/usr/local/,p; s,^/usr/local/lib/systemd/system/,/etc/systemd/rgkvfs-local/,p'
        [ "$package" != rgkvfs ] || echo /etc/systemd/system-generators/rgkvfs-local
    } | while read -r path; do [ ! -f "$path" ] || echo "$path"; done
}

report_shadowing() {
    if [ -e /usr/local/lib/rgkvfs/bundle.sh ]; then
        say "the bundle is used instead of this package. Remove the bundle, and then install the packages again:"
        echo "  sh /usr/local/lib/rgkvfs/bundle.sh remove"
        return
    fi
    shadowing_files >"/run/$package.shadowing"
    say "what 'make install' put into /usr/local is used instead of this package. Remove it before the next restart:"
    echo "  xargs rm -f </run/$package.shadowing; systemctl daemon-reload"
}

report_drop_ins() {
    for unit in $units; do
        case $unit in *@.*) unit="${unit%@*}@*.${unit##*.}" ;; esac
        find /etc/systemd/system -maxdepth 1 \( -name "$unit" -o -name "$unit.d" \) 2>/dev/null |
            while read -r path; do say "$path is kept"; done
    done
}
