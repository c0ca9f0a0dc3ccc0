# shellcheck shell=sh
# What install.sh knows about its machines. A fact is a line "NAME VALUE" in a file for each machine. A name can occur
# several times, and a fact with an empty value counts as missing. Each script's head lists the facts that it makes.
#
# Any script may make these facts, which are sentences for the user:
#
#     refusal    ends the command before it changes anything
#     obstacle   keeps a machine from joining a cluster: a refusal if a machine is to join, and otherwise a warning
#     warning    is shown before the first change
#     note       is shown at the end
#     failure    is shown at the end, and the exit status is then 1

machines=0 # The numbers of all machines, with spaces between them.

printable() { LC_ALL=C tr -d '\000-\011\013-\037\177'; }
first() { sed -n 1p; } # Unlike head, sed reads all input, so the writer gets no error.

# quote TEXT: prints the text as one word for a shell.
quote() {
    case $1 in
    '' | *[!A-Za-z0-9_./:=-]*) printf "'%s'" "$(printf %s "$1" | sed "s/'/'\\\\''/g")" ;;
    *) printf %s "$1" ;;
    esac
}
quote_all() {
    local word
    for word; do quote "$word" && printf ' '; done
}

# set_fact MACHINE NAME WORD…
set_fact() { (shift && printf '%s\n' "$*") | printable >>"$work/$1.facts"; }
# refuse MACHINE WORD…
refuse() { set_fact "$1" refusal "$(shift && printf %s "$*")"; }

# facts MACHINE NAME: prints all values.
facts() { LC_ALL=C sed -n "s/^$2 \(.\)/\1/p" "$work/$1.facts"; }
# fact MACHINE NAME: prints the last value, or fails.
fact() { facts "$1" "$2" | tail -n 1 | grep -a .; }
# has MACHINE NAME [VALUE]
has() {
    if [ $# = 2 ]; then grep -q "^$2 ." "$work/$1.facts"; else grep -qxF "$2 $3" "$work/$1.facts"; fi
}

# those TEST ARGUMENT…: prints each machine for which `TEST MACHINE ARGUMENT…` succeeds.
those() {
    local test="$1" machine
    shift
    for machine in $machines; do
        if "$test" "$machine" "$@"; then echo "$machine"; fi
    done
}
those_with() { those has "$@"; }
any_has() { [ -n "$(those_with "$@")" ]; }

name_of() { fact "$1" name; }
# names LIST: prints the names of these machines, as in "kv1, kv2".
names() {
    local machine
    for machine in $1; do name_of "$machine"; done | paste -sd' ' | sed 's/ /, /g'
}

# show_facts NAME PREFIX: prints the values of all machines, each after the prefix and the machine's name.
show_facts() {
    local machine
    for machine in $machines; do facts "$machine" "$1" | sed "s/^/$2$(name_of "$machine"): /"; done
}

end_if_refused() {
    any_has refusal || return 0
    show_facts refusal 'install.sh: ' >&2
    echo "install.sh: nothing was changed." >&2
    exit 1
}

# heading MACHINE TEXT
heading() { printf '== %s: %s\n' "$(name_of "$1")" "$2"; }

stop_at() {
    echo "install.sh: stopped at $(name_of "$1"). Remove the cause above, and run the same command again." >&2
    exit 1
}
