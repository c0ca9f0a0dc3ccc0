# shellcheck shell=sh
# How install.sh runs commands on its machines, and keeps what they report. It needs $work, $source and $machines.
#
# A host gets only fixed words on its command line. The scripts, their arguments and the password for sudo go through
# the standard input, so that no list of processes shows them, and the login shell does not interpret them.

printable() { LC_ALL=C tr -d '\000-\011\013-\037\177'; }
quote() {
    case $1 in
    '' | *[!A-Za-z0-9_./:-]*) printf "'%s'" "$(printf %s "$1" | sed "s/'/'\\\\''/g")" ;;
    *) printf %s "$1" ;;
    esac
}

# ---- facts: the lines "NAME VALUE" of each machine ----

# set_fact MACHINE NAME WORD…
set_fact() { (shift && printf '%s\n' "$*") | printable >>"$work/$1.facts"; }
refuse() { set_fact "$1" refusal "$(shift && printf %s "$*")"; }
facts() { sed -n "s/^$2 //p" "$work/$1.facts"; }
fact() { facts "$1" "$2" | tail -n 1 | grep .; } # It fails if the machine has no such fact.
has() { grep -q "^$2 ." "$work/$1.facts"; }
# those_with NAME [VALUE]: prints the numbers of the machines that have this fact.
those_with() { for each in $machines; do ! facts "$each" "$1" | grep -qx ${2:+-F} "${2:-..*}" || echo "$each"; done; }

# ---- commands ----

# All calls share one connection for each host, so ssh asks for a password or a passphrase only once.
call_ssh() {
    ssh -T -o ControlMaster=auto -o ControlPersist=30m -o ControlPath="$work/$1.ssh" -o RemoteCommand=none \
        -o ConnectTimeout=30 -o ServerAliveInterval=15 ${3:+-O "$3"} -- "$(fact "$1" name)" ${2:+"$2"}
}
close_connections() {
    for each in ${machines:-}; do [ ! -S "$work/$each.ssh" ] || call_ssh "$each" "" exit 2>/dev/null || true; done
    [ -z "${terminal:-}" ] || stty "$terminal" </dev/tty
}

# as_user MACHINE WORD…
as_user() (
    machine=$1
    shift
    if [ "$machine" = 0 ]; then "$@"; else call_ssh "$machine" "$*"; fi
)

# as_root MACHINE WORD…: with -k, sudo always takes the first line, and leaves the rest to the command.
as_root() (
    machine=$1
    shift
    case $(fact "$machine" root) in
    login) as_user "$machine" "$@" ;;
    sudo) as_user "$machine" sudo -n "$@" ;;
    password) { eval "printf '%s\n' \"\$password_$machine\"" && cat; } | as_user "$machine" sudo -k -S --prompt= "$@" ;;
    esac && exit
    status=$?
    [ $status != 255 ] || echo "$(fact "$machine" name): the connection of ssh has broken" >&2
    exit $status
)

# run MACHINE FUNCTION ARGUMENT…: calls a function of the scripts for machines, as root. Only their last line runs
# anything, so a broken connection cannot run a part of them.
run() (
    machine=$1 call=
    shift
    for word; do call="$call $(quote "$word")"; done
    {
        for script in look node change; do cat "$source/fuse/install/machine/$script.sh"; done
        printf '{ %s; } </dev/null\n' "begin; $call"
    } | as_root "$machine" sh -s
)

# ask MACHINE FUNCTION ARGUMENT…: the same, and it keeps the facts that the function prints.
ask() {
    run "$@" >"$work/answer" || { refuse "$1" "a check has failed, or the connection broke. Try again" && return; }
    sed -n 's/^fact //p' "$work/answer" | printable >>"$work/$1.facts"
}

# ---- the first contact ----

last_error() { tail -n 2 "$work/errors" | tr -d '\r' | paste -sd' '; }

ask_password() {
    terminal=$(stty -g 2>/dev/null </dev/tty) || return
    stty -echo </dev/tty
    printf 'Password for sudo on %s: ' "$(fact "$1" name)" >/dev/tty
    IFS= read -r "password_$1" </dev/tty || true
    stty "$terminal" </dev/tty
    echo >/dev/tty
}

find_root() {
    remedy="Name the host as root@HOST, or give its user sudo"
    [ "$1" != 0 ] || remedy="Type the command as root, or get sudo"
    if [ "$(fact "$1" user)" = 0 ]; then
        set_fact "$1" root login
    elif ! has "$1" sudo; then
        refuse "$1" "the user is not root, and there is no sudo. $remedy"
    elif as_user "$1" sudo -n -k true </dev/null 2>"$work/errors"; then
        set_fact "$1" root sudo
    elif ! ask_password "$1" 2>/dev/null; then
        refuse "$1" "sudo refuses ($(last_error)), and there is no terminal to ask for a password." \
            "$remedy without a password"
    else
        set_fact "$1" root password
        for tries_left in 2 1 0; do
            ! as_root "$1" true </dev/null 2>"$work/errors" || return 0
            [ $tries_left = 0 ] || { echo "sudo refuses. Try again." >&2 && ask_password "$1"; }
        done
        refuse "$1" "the password is wrong, or sudo refuses the user ($(last_error)). $remedy"
    fi
}

# reach MACHINE: logs in and finds a way to become root, or records a refusal and fails.
reach() {
    # shellcheck disable=SC2016 # The machine's shell expands it.
    if ! echo 'echo; echo "fact user $(id -u)"; echo "fact sudo $(command -v sudo)"; set -- $SSH_CONNECTION
        case ${3:-} in 127.* | ::1 | fe80:*) ;; *:*) echo "fact ssh_ipv6 $3" ;; *) echo "fact ssh_ipv4 $3" ;; esac' |
        as_user "$1" sh -s >"$work/answer" 2>"$work/errors"; then
        refuse "$1" "ssh cannot log in ($(last_error))." \
            "Make \"ssh $(fact "$1" name) true\" work, or leave the host out." \
            ${SUDO_USER:+"Under sudo, ssh has the keys of root: type this command without sudo to use your own."}
        return 1
    fi
    sed -n 's/^fact //p' "$work/answer" | printable >>"$work/$1.facts"
    find_root "$1"
    ! has "$1" refusal
}
