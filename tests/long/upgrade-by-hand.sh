#!/bin/bash
# Runs "Upgrading by hand" of rgkv-upgrade(7) on three systems with systemd and release 0.16.0. They are upgraded one by
# one, by `make install` and by packages, while appends run on a mount; one is rolled back on the way.
# Then the mounts are upgraded, and the cluster gets keys.
#
# RGKVFS_OLD names another directory with the build of 0.16.0.
set -euo pipefail
. "$(dirname "$0")/../lib/install-lib.sh"
old=${RGKVFS_OLD:-$build/releases/0.16.0}
[ -n "${RGKVFS_OLD:-}" ] || step "release 0.16.0 is built" env -u MAKEFLAGS make -s -C "$build" releases/0.16.0/rgkvfs
stage_old() { env -u MAKEFLAGS make -s -C "$old" install DESTDIR="$work/old" >/dev/null; }
step "release 0.16.0 is installed in a directory" stage_old
step "the packages are built" pack
distros_start debian12 debian12 debian12
step "kv1 has the build directory" share_build 1 "$build"

# ---- three machines with release 0.16.0 ----

all_old=10.0.0.1:7400,10.0.0.2:7400,10.0.0.3:7400
install_old() { # what `make install && systemctl daemon-reload` does there
    tar -C "$work/old" -c . | tar -C "$work/$1/root" -x --keep-directory-symlink --no-overwrite-dir &&
        on "$1" systemctl daemon-reload
}
begin_old() {
    install_old "$1" || return 1
    echo "RGKVD_OPTIONS=\"--listen 10.0.0.$1:7400 --controllers $all_old --insecure\"" \
        >"$work/$1/root/etc/default/rgkvd"
    printf 'RGKVFS_CONTROLLERS=%s\nRGKVFS_OPTIONS=allow_other\n' $all_old >"$work/$1/root/etc/default/rgkvfs"
    mkdir -p "$work/$1/root/mnt/kv"
    on "$1" systemctl enable --now rgkvd 2>/dev/null
}
mount_old() { on "$1" systemctl enable --now rgkvfs@mnt-kv 2>/dev/null; }
step "three nodes of 0.16.0" all begin_old
step "and their mounts" all mount_old
join_old() {
    on 1 sh -c "echo '101 ${all_old//,/ }' >/mnt/kv/.ctrl/join && cat /mnt/kv/.ctrl/settled" &&
        on 1 sh -c "echo hello >/mnt/kv/greeting"
}
step "hold a file" join_old
# shellcheck disable=SC2016 # the machine's shell expands it
appends='i=0; while [ ! -e /run/stop ]; do i=$((i + 1)); echo $i >>/mnt/kv/log || echo "$i failed"; done
    echo $i >/run/done'
on 3 sh -c "$appends" >"$work/appends" 2>&1 </dev/null &
load=$!

# ---- the recipe ----

behind=$(example upgrade/upgrading-by-hand-2)
caught_up() { [ -z "$(on "$1" sh -c "$behind" 2>&1)" ]; }
runs_release() { [[ $(on "$1" grep "^10.0.0.$1:" /mnt/kv/.ctrl/nodes) == *" version=$2 "* ]]; }
restart() {
    types_line "$1" upgrade/upgrading-by-hand-1 'systemctl restart rgkvd' &&
        wait_until 30 runs_release "$1" "$2" && wait_until 30 caught_up "$1"
}
by_make() {
    mkdir -p "$work/$1/root/.build" && ln -sfn "$build" "$work/$1/root/.build/quickstart"
    types_line "$1" upgrade/upgrading-by-hand-1 'make -C .build/quickstart install' >/dev/null 2>&1
}
# by_package MACHINE: installs the packages, and runs the clean-up command that they print. A package restarts the node
# only if it replaces an older package, which tests/long/install.sh covers.
by_package() {
    cp "$packed"/deb/*.deb "$work/$1/root/"
    types_line "$1" upgrade/upgrading-by-hand-1 'dpkg -i' 's/.*# or: //' </dev/null >"$work/$1/dpkg" 2>&1 ||
        { cat "$work/$1/dpkg"; return 1; }
    on "$1" sh -ec "$(grep '^  xargs rm ' "$work/$1/dpkg")"
}
step "make install on the first machine" by_make 1
step "its node runs $version" restart 1 "$version"
go_back() { on "$1" make -C /.build/quickstart uninstall >/dev/null && install_old "$1"; }
step "it goes back" go_back 1
step "and runs 0.16.0" restart 1 0.16.0
step "make install once more" by_make 1
step "and runs $version again" restart 1 "$version"
step "packages on the second" by_package 2
step "its node runs $version" restart 2 "$version"
step "packages on the third" by_package 3
step "its node runs $version" restart 3 "$version"
upgraded() { on 1 rgkvfs status --verbose /mnt/kv | grep -x "release $version on 3 nodes" >/dev/null; }
step "status says so" wait_until 30 upgraded

no_append_was_missed() {
    on 3 touch /run/stop
    wait "$load"
    [ ! -s "$work/appends" ] || { head -n 5 "$work/appends"; return 1; }
    on 3 sh -c 'seq "$(cat /run/done)" | cmp - /mnt/kv/log && wc -l /mnt/kv/log'
}
step "no append failed or was lost" no_append_was_missed
upgrade_mount() { # A file that was open before the upgrade can still be read.
    on "$1" sh -ec "exec 3</mnt/kv/greeting; $(example upgrade/upgrading-by-hand-3)
        grep -q hello <&3" && on "$1" grep -q " $version" /mnt/kv/.ctrl/version
}
step "the mounts are upgraded in place" all upgrade_mount
mount_again() {
    local before
    before=$(mount_of "$1") && types_example "$1" upgrade/upgrading-by-hand-4 && [ "$(mount_of "$1")" != "$before" ] &&
        reads_greeting "$1"
}
step "the unit's reload upgrades a mount, too" types_example 1 upgrade/upgrading-by-hand-3 's/.*: //'
step "as its journal says" wait_until 20 on 1 sh -c 'journalctl -u rgkvfs@mnt-kv | grep "upgraded from"'
step "the mounts can be restarted" all mount_again

# ---- rgkv-security(7), "Give a cluster a secret" ----

options() { # I SED-COMMAND: edits the node's options, and restarts the node
    sed -i "$2" "$work/$1/root/etc/default/rgkvd" && restart "$1" "$version"
}
step "the first node makes a key" options 1 's,--insecure,& --key /etc/rgkvfs/new,'
for i in 2 3; do
    copy_key $i
    step "node $i gets it" options $i 's,--insecure,& --key /etc/rgkvfs/new,'
done
rename_key() { on "$1" mv /etc/rgkvfs/new /etc/rgkvfs/key; }
step "the mounts get it" all rename_key
# Reads a file without the key file or a setting that names it, and not as root, who needs no key on a
# node's machine.
reads_without_key() {
    on 1 unshare --mount sh -ec "mount -t tmpfs none /etc/rgkvfs; mount -t tmpfs none /etc/default
        timeout 60 setpriv --reuid nobody rgkvfs get --cluster=$all_old greeting" >"$work/said" 2>&1
    said hello
}
step "a client without the key can still read" reads_without_key
for i in 1 2 3; do step "node $i demands the key" options $i 's, --insecure --key /etc/rgkvfs/new,,'; done
step "a client without the key is refused" eval '! reads_without_key >/dev/null && said "this cluster wants a key"'
step "all is there" on 2 grep -q hello /mnt/kv/greeting
echo "machines: all done"
