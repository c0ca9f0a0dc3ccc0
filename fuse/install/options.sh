# shellcheck shell=sh
# The command line of install.sh. parse_options sets the variables below, and the fact `name` of each machine. It links
# each file of --bundle to $work/given-PROCESSOR.

mountpoint=''      # --cluster
data=''            # --data
given_addresses='' # --address, with spaces between the values
dead_machine=''    # --replace
has_consent=false  # --yes
wants_rejoin=false
wants_removal=false

usage="usage: sh fuse/install.sh [--cluster MOUNTPOINT [OPTION]...] [--bundle FILE]... [--yes] [HOST...]
       sh fuse/install.sh --remove HOST..."

help() {
    cat <<TEXT
$usage

Builds rgkvfs, and installs it on this machine and on each HOST. Machines that have rgkvfs are upgraded, one at a time.
A HOST is what you type after ssh, such as second or admin@10.0.0.2. It needs root or sudo.

  --cluster MOUNTPOINT   also make the new machines a cluster, or add them to this machine's, and mount it there
    --data DIR           the new nodes keep their data in this directory, which is new, empty, or has their old data
    --address LIST       the addresses of the new nodes, as in 10.0.0.1,10.0.0.2, or their network, as in 10.0.0.0/24
    --replace DEAD       a new machine takes the place of this dead machine at once
    --rejoin             machines that were removed from the cluster return as new members
  --bundle FILE          a bundle that was built elsewhere, for the machines with its processor
  --yes                  agree to stop all nodes at once, if their data is too old for an upgrade one at a time
  --remove               uninstall rgkvfs from each HOST, but keep data, secret and passwords; this machine is localhost

You can interrupt the command and run it again. man/rgkv-install-spec.7.md has the details.
TEXT
}

wrong_usage() {
    printf '%s\n' "install.sh: $*" "$usage" | printable >&2
    exit 2
}

# add_host NAME
add_host() {
    local number=$((${machines##* } + 1))
    case $1 in
    '' | -* | *@-* | *@ | *[!A-Za-z0-9_.@:-]*) wrong_usage "\"$1\" is not a host name. For a port, use ~/.ssh/config" ;;
    esac
    machines="$machines $number"
    set_fact $number name "$1"
}

# overridden OPTION OLD NEW: adds a note if the option was given before with another value.
overridden() { [ "${2:-$3}" = "$3" ] || set_fact 0 note "$1 $2 has no effect, because a later $1 overrides it"; }

# add_bundle FILE. The bundle's file `release` has the line "VERSION PROCESSOR".
add_bundle() {
    local release link
    [ -r "$1" ] || wrong_usage "--bundle needs a file, and cannot read \"$1\""
    release=$(tar -xzOf - --wildcards '*/release' <"$1" 2>/dev/null) || wrong_usage "$1 is not a bundle of rgkvfs"
    [ "${release% *}" = "$version" ] ||
        wrong_usage "$1 has release ${release% *}, but this clone has $version: build it again"
    link=$work/given-${release#* }
    overridden --bundle "$(readlink "$link")" "$(realpath -- "$1")"
    ln -sf "$(realpath -- "$1")" "$link"
}
given_bundles() { find "$work" -name 'given-*'; }

# add_addresses LIST
add_addresses() {
    local one='([0-9]+(\.[0-9]+){3}|[0-9A-Fa-f]*:[0-9A-Fa-f:]+)(/[0-9]+)?' list
    list=$(printf %s "$1" | tr -d '[]' | tr -s '\n ' ,)
    printf '%s\n' "$list" | grep -qxE "$one(,$one)*" ||
        wrong_usage "--address needs IP addresses without host names or ports, as in 10.0.0.1,10.0.0.2, or a" \
            "network, as in 10.0.0.0/24. Each machine takes the address that it has"
    given_addresses="$given_addresses $(echo "$list" | tr , ' ')"
}

# check_path OPTION VALUE EXAMPLE
check_path() {
    case $2 in /?*) ;; *) wrong_usage "$1 needs an absolute path, such as $3" ;; esac
    [ "$(printf %s "$2" | tr -d '[:cntrl:]')" = "$2" ] || wrong_usage "the path after $1 has a control character"
}

# set_option OPTION VALUE
set_option() {
    case $1 in
    --cluster) check_path "$1" "$2" /mnt/kv && overridden "$1" "$mountpoint" "$2" && mountpoint=$2 ;;
    --data) check_path "$1" "$2" /srv/rgkv && overridden "$1" "$data" "$2" && data=$2 ;;
    --address) add_addresses "$2" ;;
    --bundle) add_bundle "$2" ;;
    --replace)
        [ -n "${2##-*}" ] && [ -z "$dead_machine" ] || wrong_usage "--replace needs the name of one dead machine"
        dead_machine=${2#*@}
        ;;
    *) wrong_usage "there is no option $1=$2" ;;
    esac
}

check_combination() {
    if $wants_removal; then
        [ -z "$mountpoint$data$given_addresses$dead_machine$(given_bundles)" ] && ! $wants_rejoin &&
            ! $has_consent || wrong_usage "--remove takes no other option"
        [ "$machines" != 0 ] || wrong_usage "--remove needs the name of each machine. This machine is $(name_of 0)"
    elif [ -z "$mountpoint" ]; then
        [ -z "$data" ] || wrong_usage "--data needs --cluster"
        [ -z "$given_addresses" ] || wrong_usage "--address needs --cluster"
        [ -z "$dead_machine" ] || wrong_usage "--replace needs --cluster"
        ! $wants_rejoin || wrong_usage "--rejoin needs --cluster"
    fi
}

# parse_options ARGUMENT…
parse_options() {
    set_fact 0 name "$(uname -n)"
    while [ $# != 0 ]; do
        case $1 in
        --cluster | --data | --address | --replace | --bundle)
            set_option "$1" "${2:-}"
            shift
            ;;
        --*=*) set_option "${1%%=*}" "${1#*=}" ;;
        --yes) has_consent=true ;;
        --rejoin) wants_rejoin=true ;;
        --remove) wants_removal=true ;;
        -h | --help) help && exit ;;
        -*) wrong_usage "there is no option $1" ;;
        *) add_host "$1" ;;
        esac
        shift
    done
    check_combination
}
