#!/bin/sh
# Builds rgkvfs once, and installs or upgrades it on this machine and on each HOST, over ssh. See rgkv-install(7).
#
#   sh fuse/install.sh [--cluster MOUNTPOINT [--data DIR]] [--bundle FILE]... [HOST...]
#
# It decides from the facts that the scripts in install/machine/ report on each machine, and keeps no state of its own.
# Machine 0 is this one, and the hosts have the numbers from 1.
set -eu
source=$(cd "$(dirname "$0")/.." && pwd)
build=${RGKVFS_BUILD:-$source/.build/quickstart}
version=$(sed -n 's/^AC_INIT(\[rgkvfs\], \[\(.*\)\])$/\1/p' "$source/configure.ac")
. "$source/fuse/install/reach.sh"
. "$source/fuse/install/check.sh"

usage="usage: sh fuse/install.sh [--cluster MOUNTPOINT [--data DIR]] [--bundle FILE]... [HOST...]"
wrong() { printf '%s\n' "install.sh: $*" "$usage" | printable >&2 && exit 2; }
names() { for each; do fact "$each" name; done | paste -sd' ' | sed 's/ /, /g'; }

# ---- the command line ----

help() {
    cat <<TEXT
$usage

Builds rgkvfs, and installs it on this machine and on each HOST. Machines that have rgkvfs are upgraded, one at a time.
A HOST is what you type after ssh, such as second or admin@10.0.0.2. It needs root or sudo.

  --cluster MOUNTPOINT   also make the new machines a cluster, or add them to this machine's, and mount it there
  --data DIR             the new nodes keep their data in this new or empty directory
  --bundle FILE          a bundle that was built elsewhere, for the machines with its processor

You can interrupt the command and type it again. man/rgkv-install.7.md has the details.
TEXT
}

add_host() {
    case $1 in
    '' | -* | *@-* | *@ | *[!A-Za-z0-9_.@:-]*) wrong "\"$1\" is not a host name. For a port, use ~/.ssh/config" ;;
    esac
    machines="$machines $((${machines##* } + 1))"
    set_fact "${machines##* }" name "$1"
}

add_bundle() {
    [ -r "$1" ] || wrong "--bundle needs a file, and cannot read \"$1\""
    release=$(tar -xzOf - --wildcards '*/release' <"$1" 2>/dev/null) || wrong "$1 is not a bundle of rgkvfs"
    [ "${release% *}" = "$version" ] || wrong "$1 has release ${release% *}, but this clone has $version: build it anew"
    ln -sf "$(realpath -- "$1")" "$work/given-${release#* }"
}

check_path() {
    case $2 in /?*) ;; *) wrong "$1 needs an absolute path, such as $3" ;; esac
    [ "$(printf %s "$2" | tr -d '[:cntrl:]')" = "$2" ] || wrong "the path after $1 has a control character"
}

parse() {
    machines=0 mountpoint='' data=''
    set_fact 0 name "$(uname -n)"
    while [ $# != 0 ]; do
        case $1 in
        --cluster=* | --data=* | --bundle=*) option=${1%%=*} value=${1#*=} ;;
        --cluster | --data | --bundle) option=$1 value=${2:-} && shift $(($# > 1)) ;;
        *) option='' value=$1 ;;
        esac
        shift
        case $option:$value in
        --cluster:*) check_path --cluster "$value" /mnt/kv && mountpoint=$value ;;
        --data:*) check_path --data "$value" /srv/rgkv && data=$value ;;
        --bundle:*) add_bundle "$value" ;;
        :-h | :--help) help && exit ;;
        :-*) wrong "there is no option $value" ;;
        *) add_host "$value" ;;
        esac
    done
    [ -z "$data" ] || [ -n "$mountpoint" ] || wrong "--data needs --cluster"
}

# ---- the build ----

# Links each machine's files into $work/N, and sets the fact `wanted` to what the machine reports once it has them.
assign_files() {
    mkdir "$work/$1"
    if [ "$(fact "$1" kind)" = packages ]; then
        for package in rgkvd rgkvfs; do # Packages of the system's former release may still be there.
            ln -s "$(ls -t "$build/deb/${package}_$version+"*.deb | head -n 1)" "$work/$1/$package.deb"
        done
        set_fact "$1" wanted "$(for file in "$work/$1"/*.deb; do dpkg-deb -I "$file" md5sums; done | md5sum)"
        return
    fi
    file=$work/given-$(fact "$1" processor)
    [ -e "$file" ] || file=$build/bundle/rgkvfs-$version-$(fact "$1" processor).tar.gz
    ln -s "$file" "$work/$1/bundle.tar.gz"
    set_fact "$1" wanted "$(tar -xzOf - --wildcards '*/contents' <"$file" | md5sum)"
}

build_all() {
    targets=$(for i in $machines; do facts "$i" target; done | sort -u)
    if [ -n "$targets" ]; then
        echo "Building release $version in $build. The first time, that takes some minutes."
        if [ "$(id -u)" != 0 ] && ! sh "$source/tests/packages.sh" --pack 2>/dev/null; then
            as_root 0 sh "$source/tests/packages.sh" --pack </dev/null
        fi
        # shellcheck disable=SC2086
        sh "$source/fuse/build.sh" $targets || exit 1
        build=$(realpath "$build")
    fi
    for i in $machines; do assign_files "$i"; done
}

# ---- the changes ----

stop() {
    echo "install.sh: stopped at $(fact "$1" name). Remove the cause above, and type the same command again." >&2
    exit 1
}
stop_upgrade() {
    ! has "$1" release || echo "The later machines are not upgraded yet. Old and new releases work" \
        'together, and "Going back" in man/rgkv-upgrade.7.md shows how to return to the old one.' >&2
    stop "$1"
}

# A machine whose upgrade was interrupted, or whose node is down or sick, comes first: the cluster may need it
# before it can spare another. Machines without a node come last.
order() {
    for rank in upgrading node_is_down node_is_sick node identity; do those_with $rank; done | awk '!seen[$0]++'
}

install_on() {
    name=$(fact "$1" name) kind=$(fact "$1" kind)
    if [ "$(fact "$1" "$kind")" = "$(fact "$1" wanted)" ] && [ "$(fact "$1" release)" = "$version" ]; then
        has "$1" upgrading || { echo "== $name has this build already." && return; }
        echo "== $name: finishing the installation"
    else
        echo "== $name: $(has "$1" release && echo "upgrading from $(fact "$1" release) to" || echo installing)" \
            "$version ($kind)"
        run "$1" prepare || return
        for file in "$work/$1"/*; do
            echo "Copying ${file##*/}, $(du -Lm "$file" | cut -f 1) MB."
            as_root "$1" dd "of=/var/lib/rgkvfs-install/files/${file##*/}" bs=64K status=none <"$file" || return
        done
        run "$1" "install_$kind" || return
    fi
    run "$1" finish "$version" || { [ $? = 3 ] && set_fact "$1" postponed yes; }
}

# The token travels only through pipes, and soon expires.
join() {
    echo "== $(fact "$1" name): joining the cluster"
    token=$(run "$sponsor" token | sed -n 's/^fact token //p') && [ -n "$token" ] || stop "$sponsor"
    run "$1" connect "$mountpoint" "$data" "$token" || stop "$1"
}

upgrade_all() { for i in $(order); do has "$i" newcomer || install_on "$i" || stop_upgrade "$i"; done; }

add_newcomers() {
    for i in $newcomers; do install_on "$i" || stop "$i"; done
    [ -n "$mountpoint" ] || return 0
    if has 0 founding; then
        echo "== $(fact 0 name): making the cluster"
        run 0 init "$mountpoint" "$data" "$(fact 0 address || true)" || stop 0
    fi
    for i in $newcomers; do has "$i" founding || join "$i"; done
}

enable_plugins() {
    for i in $(those_with engine); do
        is_in_cluster "$i" && ! has "$i" plugin || continue
        echo "== $(fact "$i" name): enabling the plug-in for $(facts "$i" engine | head -n 1)"
        run "$i" enable_plugin || stop "$i"
    done
}

has_tokens() {
    for i in $(those_with cluster); do ! is_in_cluster "$i" || ! is_newer 0.12.0 "$(fact "$i" release)" || return; done
}

# New machines join first if they can: one of them may replace a dead machine, without which no other can be spared.
change_all() {
    if [ -n "$mountpoint" ] && has_tokens; then
        add_newcomers
        upgrade_all
    else
        upgrade_all
        add_newcomers
    fi
    [ -z "$mountpoint" ] || enable_plugins
}

# ---- the end ----

show_states() {
    shown=
    for i in ${mountpoint:+$sponsor} $(those_with cluster); do
        cluster=$(! is_in_cluster "$i" && fact "$i" cluster || echo own)
        case "$shown " in *" $cluster "*) continue ;; esac
        shown="$shown $cluster"
        printf '\n== The cluster of %s\n' "$(fact "$i" name)"
        run "$i" show_state || true
    done
}

suggest() { printf '  %-58s %s\n' "$1" "$2"; }
conclude() {
    show_states
    echo
    for i in ${mountpoint:+$machines}; do
        if ! is_in_cluster "$i"; then
            echo "$(fact "$i" name) keeps its role: it is a client, is removed or stopped, or is in another cluster."
        elif ! has "$i" newcomer && ! has "$i" mounted; then
            printf '%s\n' "$(fact "$i" name) was set up before, and keeps its mounts. It has none at $mountpoint."
        fi
    done
    list_facts remount 'Still to remount on '
    # shellcheck disable=SC2046
    [ -z "$(those_with kind bundle)" ] || echo "The bundle's libraries get no updates from the system on" \
        "$(names $(those_with kind bundle)): see rgkv-install(7)."
    # shellcheck disable=SC2046
    [ -z "$(those_with postponed)" ] || { echo "install.sh: mounts on $(names $(those_with postponed)) wait for their" \
        "cluster, and still run the old program. Start the nodes, and type the same command again." >&2 && exit 1; }
    echo "Release $version is installed. What to type next:"
    if [ -n "$mountpoint" ] && { has 0 newcomer || has 0 mounted; }; then
        suggest "echo hello > $(quote "$mountpoint/greeting")" "as root; each machine can read it"
        engine=$(facts 0 engine | grep -x -m 1 -e docker -e podman) &&
            suggest "$engine volume create --driver rgkvfs db" "a volume for a container"
    fi
    [ -z "$shown" ] || suggest "rgkvfs status" "the state, and what to do"
    [ -z "$mountpoint" ] || ! has 0 founding ||
        suggest "man rgkv-growth" "a fourth machine adds room; then no machine holds all files"
    [ -n "$mountpoint" ] || [ -z "$newcomers" ] ||
        suggest "sh fuse/install.sh --cluster /mnt/kv HOST..." "put the new machines into a cluster"
    suggest "man rgkv-tutorial" "volumes, a dead machine, a restore"
}

clean_up() {
    status=$?
    end_listeners
    close_connections
    rm -rf "$work"
    case $status in 0 | 2 | 130) exit $status ;; *) exit 1 ;; esac
}

listeners=
work=$(mktemp -d /tmp/rgkvfs-install.XXXXXX) # The path of a socket of ssh must be short.
trap clean_up EXIT
exec 7>&2 # A trap runs under the redirections of the command that it interrupts.
trap 'echo "install.sh: interrupted. Type the same command again to continue." >&7; exit 130' INT TERM HUP
parse "$@"
exec 8<"$source/fuse/install.sh" # Two runs would restart two nodes at once.
flock -n 8 || { echo "Waiting for another install.sh of this clone." && flock 8; }
check
build_all
change_all
conclude
