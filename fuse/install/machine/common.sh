# shellcheck shell=sh
# What the scripts of this directory share. install.sh sends all of them to a machine, and calls one function as root.
#
# A check changes nothing, and prints lines "fact NAME VALUE" (../facts.sh). A step changes the machine, and can be
# repeated. A step of several commands first puts a marker file into $state, which tells the next run to finish it.

begin() {
    set -u
    export LC_ALL=C PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin:/snap/bin
    unset SUDO_UID SUDO_USER
    umask 022
    cd /
    state=/var/lib/rgkvfs-install # It has the copied files, and a marker file for each unfinished step.
    log=/run/rgkvfs-install.log
    port=7400
}

report() { printf '\nfact %s\n' "$*"; } # The login shell may have printed half a line.
has_program() { command -v "$1" >/dev/null; }
fail() {
    printf '%s\n' "$(uname -n): $*" >&2
    exit 1
}
# report_lines NAME: reports each line of the input.
report_lines() { echo && sed "s/^/fact $1 /"; }

# is_older RELEASE OTHER
is_older() { [ "$1" != "$2" ] && [ "$(printf '%s\n' "$1" "$2" | sort -V | head -n 1)" = "$1" ]; }
release_of() { "$1" --version 2>/dev/null | sed 's/.* //'; }

# existing_part PATH: prints the path, or its nearest parent that exists.
existing_part() {
    local path="$1"
    until [ -e "$path" ]; do path=$(dirname "$path"); done
    printf '%s\n' "$path"
}

# Takes the machine's lock, because a step of an interrupted install.sh may still be running.
lock() {
    exec 9>/run/rgkvfs-install.lock
    flock -n 9 || { echo "Waiting for an earlier install.sh on $(uname -n)." >&2 && flock 9; }
}

# put_marker NAME [LINES]
put_marker() { mkdir -p $state && printf '%s\n' "${2:-}" >>"$state/$1" && sync "$state/$1" $state || exit; }
has_marker() { [ -e "$state/$1" ]; }
forget() {
    rm -rf "${state:?}/$1"
    rmdir $state 2>/dev/null || true
}

# run_detached COMMAND…: runs a command that should not be cut short, in a session of its own. Its output goes to
# $log, whose last line is shown now and then. The log is in /run, because a purge deletes $state.
run_detached() {
    local tenths=0
    { setsid -w "$@"; echo $? >$log.status; } >$log 2>&1 &
    while kill -0 $! 2>/dev/null; do
        sleep 0.1
        tenths=$((tenths + 1))
        [ $((tenths % 100)) != 0 ] || echo "Still working. The last line: $(tr '\r' '\n' <$log | grep . | tail -n 1)"
    done
    [ "$(cat $log.status)" = 0 ] && return
    tail -n 6 $log >&2
    echo "$log has the whole output." >&2
    return 1
}

# retry_until_stalled SECONDS FUNCTION: repeats the function until it succeeds. A failure must set $why. The loop prints
# $why as progress, and gives up when $why has not changed for SECONDS.
retry_until_stalled() {
    local last_why='' changed shown now
    changed=$(date +%s) shown=$changed
    until "$2"; do
        now=$(date +%s)
        [ "$why" = "$last_why" ] || last_why=$why changed=$now
        [ $((now - changed)) -lt "$1" ] || return 1
        [ $((now - shown)) -lt 5 ] || { echo "Waiting: ${why%% (*}." && shown=$now; }
        sleep 0.5
    done
}
