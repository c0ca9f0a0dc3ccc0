#!/bin/bash
# Runs the README's two commands, quickstart.sh and run.sh, on another release of Debian or Ubuntu, in a chroot from
# debootstrap. It needs root and a network. Its process and mount namespaces end with it.
#
#   tests/distro.sh [--basic] NAME [DIRECTORY]     NAME: trixie, noble, …
#
# With --basic, two scripts with mounts and distcheck.sh take the place of run.sh, and the quick start is built without
# optimisation. Only those two scripts run at the caller's priority.
# DIRECTORY keeps the system for the next run; the default is a temporary one. Each step prints its duration.
set -euo pipefail
basic=false
[ "${1:-}" != --basic ] || { basic=true; shift; }
if [ $# = 0 ] || [ $# -gt 2 ]; then
    sed -n 's/^#   tests/tests/p' "$0" >&2
    exit 2
fi
name=$1
source=$(cd "$(dirname "$0")/.." && pwd)
. "$source/tests/lib/chroot-lib.sh"
skip() { echo "SKIP: $*"; exit 77; }
[ "$(id -u)" = 0 ] || skip "a chroot wants root"
command -v debootstrap >/dev/null || skip "debootstrap is not installed"

if [ $# = 2 ]; then
    mkdir -p "$2"
    system=$(realpath "$2")
else
    system=$(mktemp -d)
    chmod 755 "$system" # Other users in the chroot must enter it.
    trap 'rm -rf --one-file-system "$system"' EXIT
fi

# step WHAT COMMAND…: says how long it took.
step() {
    local what=$1 from=$SECONDS status=0
    shift
    "$@" || status=$?
    echo "distro $name: $what: $((SECONDS - from)) s$([ $status = 0 ] || echo ", failed")"
    return $status
}

# Copies the files that git tracks, with uncommitted changes. An unpacked tarball is copied whole.
copy_source() {
    rm -rf "$system/src"
    mkdir "$system/src"
    if [ -e "$source/.git" ]; then
        git -C "$source" ls-files -z | (cd "$source" && tar c --null --ignore-failed-read -T -) | tar x -C "$system/src"
    else
        tar c -C "$source" --exclude=./.build . | tar x -C "$system/src"
    fi
}

inside() { chroot_run "$system" "$@"; }

[ -e "$system/.made" ] || step "debootstrap" chroot_bootstrap "$name" "$system"
copy_source
quickly=()
! $basic || quickly=(nice env CFLAGS="-O0 -g0" CPPFLAGS=-U_FORTIFY_SOURCE enable_dependency_tracking=no)
step "quickstart.sh" inside "${quickly[@]}" sh -exc 'sh /src/fuse/quickstart.sh /mnt/kv
    echo one >/mnt/kv/file && echo two >>/mnt/kv/file
    test "$(paste -s /mnt/kv/file)" = "$(printf "one\ttwo")"
    umount /mnt/kv'
if ! $basic; then
    step "run.sh" inside sh /src/tests/run.sh --all
    exit
fi
step "packages" inside nice sh /src/tests/packages.sh --basic
step "mounts" inside sh -c 'cd /src/.build/quickstart && status=0 &&
    { make -s -k check-basic || status=$?; } && sh /src/tests/summary.sh . "$status"'
step "distcheck.sh" inside nice bash /src/tests/distcheck.sh /src/.build/quickstart
