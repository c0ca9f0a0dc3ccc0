# shellcheck shell=sh
# How install.sh runs commands on its machines, as root. Scripts and their arguments go through the standard input, so
# no list of processes shows a token. The facts:
#
#     user                  the user id of the login
#     sudo                  the path of sudo
#     ssh_ipv4, ssh_ipv6    the machine's own address in the connection of ssh

terminal_modes=$(stty -g 2>/dev/null </dev/tty) || terminal_modes='' # Empty if there is no terminal.

# ---- ssh ----

# call_ssh MACHINE COMMAND [OPTION…]. All calls share one connection for each host, so ssh authenticates only once.
call_ssh() {
    local machine="$1" command="$2"
    shift 2
    ssh -T -o ControlMaster=auto -o ControlPersist=30m -o ControlPath="$work/$machine.ssh" -o RemoteCommand=none \
        -o ConnectTimeout=30 -o ServerAliveInterval=15 "$@" -- "$(name_of "$machine")" ${command:+"$command"}
}

close_connections() {
    local machine
    for machine in $machines; do
        [ ! -S "$work/$machine.ssh" ] || call_ssh "$machine" "" -O exit 2>/dev/null || true
    done
}

# as_user MACHINE WORD…
as_user() {
    local machine="$1"
    shift
    if [ "$machine" = 0 ]; then "$@"; else call_ssh "$machine" "$(quote_all "$@")"; fi
}

# ---- sudo ----

# Nobody can foresee whether sudo will read a password, and the command inherits the input that sudo leaves. So nothing
# is sent before the machine asks for it, by a line on its standard error:
#
#     the machine prints         this script sends
#     rgkvfs-sudo-asks           one answer to sudo's prompt; this can happen any number of times, or never
#     rgkvfs-sudo-is-done        the line rgkvfs-input-follows, and then the command's input
#
# Root's shell drops all lines before the input, in case sudo has accepted a fingerprint while its prompt was open.
# With -k, sudo neither uses nor leaves cached credentials. So sudo prompts at the first login, while the user is still
# there.
# shellcheck disable=SC2016 # The machine's shell expands it.
start_sudo='exec sudo -k -S -p "$(printf "rgkvfs-sudo-asks\n ")" "$@"'
# shellcheck disable=SC2016
start_command='echo rgkvfs-sudo-is-done >&2; while read -r l; do [ "$l" = rgkvfs-input-follows ] && exec "$@"; done;'
start_command="$start_command exit 1"

# read_hidden PROMPT: prints a line that the user types without an echo.
read_hidden() (
    [ -n "$terminal_modes" ] || exit
    trap 'stty "$terminal_modes" </dev/tty; echo >/dev/tty' EXIT
    trap 'exit 130' INT TERM HUP
    stty -echo </dev/tty
    printf %s "$1" >/dev/tty
    IFS= read -r line </dev/tty && printf '%s\n' "$line"
)

# answer_prompts MACHINE: reads the machine's standard error until sudo is done, and prints the answers. It uses and
# updates $password. A message between two prompts means that sudo has refused the answer, and begins again.
# sudo-rs wraps the prompt, so that a line like "] Password:" follows it, and marks mere information with "[sudo] ".
answer_prompts() {
    local line next=known_password
    [ -n "$password" ] || next=typed_password
    while read -r line; do
        case $line in
        *rgkvfs-sudo-is-done) return 0 ;;
        *rgkvfs-sudo-asks)
            case $next in
            known_password) printf '%s\n' "$password" ;;
            typed_password) password=$(read_hidden "Password for sudo on $(name_of "$1"): ") &&
                printf '%s\n' "$password" ;;
            second_factor) read_hidden "Second factor for sudo on $(name_of "$1"): " ;;
            esac || return
            next=second_factor
            ;;
        ']'*) ;;
        '[sudo] '*) printf '%s\n' "$line" | printable >&2 ;;
        ?*)
            printf '%s\n' "$line" | tee "$work/errors" | printable >&2
            [ $next != second_factor ] || next=typed_password
            ;;
        esac
    done
    return 1
}

# talk_to_sudo MACHINE: it reads the command's input from descriptor 3, and writes the accepted password to 4.
talk_to_sudo() {
    if answer_prompts "$1"; then
        printf %s "$password" >&4
        echo rgkvfs-input-follows
        cat <&3
        exec cat >&2
    fi
    exec cat >>"$work/errors"
}

# with_sudo MACHINE WORD…. The password is kept only in the variable password_MACHINE, which is not exported.
with_sudo() {
    local machine="$1" errors="$work/sudo-errors" password status=0
    shift
    eval "password=\$password_$machine"
    rm -f "$errors" && mkfifo "$errors" || return
    {
        password=$({
            talk_to_sudo "$machine" <"$errors" |
                as_user "$machine" sh -c "$start_sudo" sh sh -c "$start_command" sh "$@" 2>"$errors" >&5 3<&- 4>&-
        } 4>&1) || status=$?
    } 3<&0 5>&1
    eval "password_$machine=\$password"
    return $status
}

# ---- commands as root ----

# as_root MACHINE WORD…
as_root() {
    local status=0
    if has "$1" user 0; then as_user "$@"; else with_sudo "$@"; fi || status=$?
    [ $status != 255 ] || echo "$(name_of "$1"): the connection of ssh has broken" >&2
    return $status
}

# run MACHINE FUNCTION ARGUMENT…: calls a function of install/machine/. Only the last line that is sent runs anything,
# so a broken connection cannot run a part of a step. The function's name on the command line is for sudo's log.
run() {
    local machine="$1"
    shift
    as_root "$machine" sh -s "$1" <<SCRIPT
$floor
$(cat "$source"/fuse/install/machine/*.sh)
{ begin; $(quote_all "$@"); } </dev/null
SCRIPT
}

keep_answer() { LC_ALL=C sed -n 's/^fact //p' "$work/answer" | printable >>"$work/$1.facts"; }

# ask MACHINE FUNCTION ARGUMENT…: like run, but it keeps the facts that the function reports. A failure is a refusal.
ask() {
    if run "$@" >"$work/answer"; then
        keep_answer "$1"
    else
        refuse "$1" "a check has failed, or the connection broke. Try again"
    fi
}

# ---- the first contact ----

# last_errors COUNT
last_errors() { tail -n "$1" "$work/errors" | tr -d '\r' | paste -sd' '; }

check_sudo() {
    local remedy="Name the host as root@HOST, or give its user sudo"
    [ "$1" != 0 ] || remedy="Run the command as root, or get sudo"
    unset password line "password_$1" # A variable that came from the environment would be exported.
    eval "password_$1="
    if ! has "$1" sudo; then
        refuse "$1" "the user is not root, and there is no sudo. $remedy"
    elif as_root "$1" true </dev/null; then
        return 0
    elif [ -z "$terminal_modes" ]; then
        refuse "$1" "sudo refuses ($(last_errors 1)), and there is no terminal to ask for a password." \
            "$remedy without a password"
    else
        refuse "$1" "the password is wrong, or sudo refuses the user ($(last_errors 1)). $remedy"
    fi
    return 1
}

describe_login() {
    as_user "$1" sh -s login <<'SCRIPT'
printf '\nfact user %s\nfact sudo %s\n' "$(id -u)" "$(command -v sudo)"
set -- $SSH_CONNECTION
case ${3:-} in 127.* | ::1 | fe80:*) ;; *:*) echo "fact ssh_ipv6 $3" ;; *) echo "fact ssh_ipv4 $3" ;; esac
SCRIPT
}

# Logs in and finds a way to become root, or makes a refusal and fails.
log_in() {
    if ! describe_login "$1" >"$work/answer" 2>"$work/errors"; then
        refuse "$1" "ssh cannot log in ($(last_errors 2))." \
            "Make \"ssh $(name_of "$1") true\" work, or leave the host out." \
            ${SUDO_USER:+"Under sudo, ssh has the keys of root: run this command without sudo to use your own."}
        return 1
    fi
    keep_answer "$1"
    has "$1" user 0 || check_sudo "$1"
}

# ask_all FUNCTION ARGUMENT…: logs in to each machine, and collects the facts that the function reports. A machine that
# is named twice, or that is this machine, stays in $machines only once. So the same command works on each machine of a
# cluster.
ask_all() {
    local machine identity distinct=''
    for machine in $machines; do
        echo "Checking $(name_of "$machine")."
        if log_in "$machine"; then ask "$machine" "$@"; fi
        if identity=$(fact "$machine" identity); then
            [ "$(those_with identity "$identity" | first)" = "$machine" ] || continue
        fi
        distinct="$distinct $machine"
    done
    machines=$distinct
}
