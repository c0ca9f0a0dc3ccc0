#!/bin/bash
# A password that is typed into fuse/install.sh reaches only sudo's own prompt, however sudo authenticates. Each case
# copies a file twice with the installer's functions: root's command must get exactly that file.
set -euo pipefail
. "$(dirname "$0")/../../lib/install-lib.sh"
distros_start debian12 debian12
mkdir -p "$root$clone" && cp -r "$source/fuse" "$root$clone" && chmod 755 "$root/root"
{ echo rgkvfs-input-follows && head -c 300000 /dev/urandom; } >"$root/opt/file"
cat >"$root/opt/copy.sh" <<'SCRIPT'
# copy.sh MACHINE COMMAND: root runs the command between the two copies.
set -eu
work=$(mktemp -d) source=.
. fuse/install/facts.sh
. fuse/install/login.sh
trap close_connections EXIT
machines=$1
set_fact "$1" name asked@kv2
log_in "$1" || end_if_refused
as_root "$1" dd of=/opt/first status=none </opt/file
as_root "$1" sh -c "$2" </dev/null
as_root "$1" dd of=/opt/second status=none </opt/file
SCRIPT

has_copies() {
    cmp "$root/opt/file" "$work/$1/root/opt/first" && cmp "$root/opt/file" "$work/$1/root/opt/second" &&
        rm "$work/$1/root"/opt/{first,second} && said_not secret
}
# copies COMMAND ANSWER…
copies() {
    answers=("${@:2}")
    on_terminal sh /opt/copy.sh 1 "$1" && has_copies 2
}
# authenticate_by LINE…: these are sudo's first rules of PAM on kv2.
authenticate_by() {
    { printf 'auth %s\n' "$@" && cat /etc/pam.d/sudo; } >"$work/2/root/etc/pam.d/sudo"
}

step "a password is asked for once" copies true secret
step "a wrong password is asked for again" copies true wrong secret
step "with sudo's message" said "Sorry, try again."
answers=(a b c)
step "three wrong passwords are a refusal" on_terminal sh -c '! sh /opt/copy.sh 1 true'
step "with the cause" said "the password is wrong, or sudo refuses the user (sudo: 3 incorrect password attempts)"

answers=(secret)
step "the same holds on this machine" on_terminal runuser -u asked -- sh /opt/copy.sh 0 true
step "which gets the file" has_copies 1
step "and with a ticket that ends meanwhile" on_terminal runuser -u asked -- \
    sh -c 'echo secret | sudo -S -p "" -v && bash --posix /opt/copy.sh 0 "rm -r /run/sudo/ts"'
step "it gets the file, too" has_copies 1

authenticate_by "sufficient pam_exec.so quiet /usr/bin/test -e /opt/agent"
step "sudo stops asking in the middle" copies "touch /opt/agent" secret
step "sudo asks for nothing, as with an ssh agent" copies true
step "also without a terminal" runs env -C "$clone" sh /opt/copy.sh 1 true
step "and gets the file" has_copies 2
step "sudo begins to ask in the middle" copies "rm /opt/agent; true" secret

# This sudo drops its options, and does what the case says before it runs the command.
fake_sudo() {
    printf '#!/bin/sh\nprompt=$4\nshift 4\n%s\nexec "$@"\n' "$1" | install /dev/stdin "$work/2/root/usr/local/bin/sudo"
}
chmod 777 "$work/2/root/opt"
# shellcheck disable=SC2016 # The machine's shell expands it.
{
    fake_sudo 'printf %s "$prompt" >&2'
    step "sudo shows its prompt, but accepts a fingerprint" copies true secret
    fake_sudo 'for right in secret 123; do printf %s "$prompt" >&2; read -r word; [ "$word" = $right ] || exit; done'
    step "sudo wants a second factor each time" copies true secret 123 123 123 123

    # sudo-rs wraps the prompt, ends its line after the answer, and prints PAM's information on the standard error.
    ask='ask() { printf "[sudo: %s] $1: " "$prompt" >&2; read -r word || exit; echo >&2; [ "$word" = "$2" ]; }'
    fake_sudo "$ask"'; until ask Password secret; do echo "sudo: Authentication failed, try again." >&2; done'
    step "sudo-rs gets the password" copies true secret
    step "and its prompt is not shown" said_not "] Password"
    step "it asks again after a wrong password" copies true wrong secret
    step "with its message" said "Authentication failed"
    fake_sudo "$ask"'; ask Password secret && ask Code 123 || exit'
    step "its second factor does not replace the password" copies true secret 123 123 123 123
    fake_sudo "$ask"'; ask Password secret && echo "[sudo] See your phone" >&2 && ask Code 123 || exit'
    step "nor does one that follows a message of PAM" copies true secret 123 123 123 123
    step "which is shown" said "See your phone"
}
