#!/bin/bash
# fuse/build.sh with the real apt and a mirror in a directory. It waits for locks, explains each failure in a few lines,
# and removes no package.
set -euo pipefail
. "$(dirname "$0")/../../lib/packages-lib.sh"

# make_package NAME FIELD…
make_package() {
    mkdir -p "$work/$1/DEBIAN"
    printf '%s\n' "Package: $1" 'Version: 1' 'Architecture: all' 'Maintainer: test' 'Description: empty' "${@:2}" \
        >"$work/$1/DEBIAN/control"
    dpkg-deb --build "$work/$1" "$root/mirror" >/dev/null
}
builds() { runs env RGKVFS_BUILD=/clone sh /clone/fuse/build.sh nothing; }
refuses() { ! builds >/dev/null && said "$1" && said_not "build failed" && [ "$(wc -l <"$work/said")" -le 7 ]; }
is_installed() { [ "$(on 1 dpkg-query -W -f '${db:Status-Status}' "$1")" = installed ]; }
waits_for() {
    local builder
    on 1 systemd-run -q --unit holder /usr/bin/python3 -c "import fcntl, time
lock = open('$1', 'w'); fcntl.lockf(lock, fcntl.LOCK_EX); open('/run/held', 'w'); time.sleep(600)"
    wait_until 30 on 1 rm /run/held && : >"$work/said" || return 1
    builds &
    builder=$!
    wait_until 60 said "(python3), which holds a lock" && [ ! -e "$root/usr/sbin/policy-rc.d" ] &&
        on 1 systemctl stop holder && wait $builder && is_installed fuse3 && runs dpkg --purge fuse3
}

machines_start 1
mkdir "$root"/{mirror,clone}
tar -C "$source" -c fuse/build.sh fuse/compiler.sh tests/packages.sh | tar -C "$root/clone" -x
echo nothing: >"$root/clone/Makefile"
rm -rf "$root"/etc/apt/{sources.list,apt.conf}.d/* "$root"/var/lib/apt/lists/*
echo 'deb [trusted=yes] file:/mirror ./' >"$root/etc/apt/sources.list"
# The machine inherits the host's packages. Drop their relations, so that none needs fuse3 or conflicts with our fuse.
sed -i -E '/^(Pre-Depends|Depends|Conflicts|Breaks|Provides):/d' "$root/var/lib/dpkg/status"
make_package fuse
make_package fuse3 'Conflicts: fuse'
step "fuse is in the place of fuse3" runs sh -ec 'dpkg --purge fuse3; dpkg -i /mirror/fuse_1_all.deb'

step "no mirror" refuses "No mirror supplies"
(cd "$root/mirror" && dpkg-scanpackages . >Packages 2>/dev/null)
step "a conflict" refuses "remove: fuse. If you agree, type as root: apt-get install fuse3"
step "removes nothing" is_installed fuse
runs dpkg --purge fuse
: >"$root/var/lib/dpkg/updates/0000"
step "an interrupted dpkg" refuses "type: dpkg --configure -a"
runs dpkg --configure -a
step "it waits for the lock of dpkg" waits_for /var/lib/dpkg/lock-frontend
echo 'deb [trusted=yes] file:/gone ./' >>"$root/etc/apt/sources.list"
step "and for that of apt's lists, and ignores a broken source" waits_for /var/lib/apt/lists/lock
step "the packages of the tests are installed, too" runs sh /clone/tests/packages.sh --basic
step "with the missing one" is_installed fuse3
step "and services may start again" test ! -e "$root/usr/sbin/policy-rc.d"
