#!/bin/sh
# Installs, sets up, upgrades or removes rgkvfs on this machine and on each HOST, over ssh. See rgkv-install(7).
#
# The scripts in install/machine/ run as root on each machine. They report facts, and take single steps. The scripts in
# install/ run here, and decide from the facts. They keep no state between runs: a repeated command collects the facts
# again, and continues with the unfinished steps.
#
# Machine 0 is this machine, and the hosts have the numbers from 1. A function's first argument is such a number, unless
# a comment names the arguments. The scripts are POSIX shell with `local`.
set -eu
source=$(cd "$(dirname "$0")/.." && pwd)
version=$(sed -n 's/^AC_INIT(\[rgkvfs\], \[\(.*\)\])$/\1/p' "$source/configure.ac")
floor=$(sh "$source/fuse/install/print-floor.sh" "$source")
eval "$floor"
for part in facts options login check survey plan network build change one_stop conclude remove; do
    . "$source/fuse/install/$part.sh"
done

install_all() {
    check_all
    build_all
    check_packages
    announce_plan
    get_consent
    change_all
    verify_all
    conclude
}

clean_up() {
    local status=$?
    end_listeners
    close_connections
    rm -rf "$work"
    case $status in 0 | 2 | 130) exit $status ;; *) exit 1 ;; esac
}

work=$(mktemp -d /tmp/rgkvfs-install.XXXXXX) # Not $TMPDIR: the path of ssh's control socket must be short.
trap clean_up EXIT
exec 7>&2 # Save stderr for the trap, which inherits the redirections of the interrupted command.
trap 'echo "install.sh: interrupted. Run the same command again to continue." >&7; exit 130' INT TERM HUP
parse_options "$@"
exec 8<"$source/fuse/install.sh" # The lock keeps two runs from restarting two nodes at once.
flock -n 8 || { echo "Waiting for another install.sh of this clone." && flock 8; }
if $wants_removal; then remove_all; else install_all; fi
