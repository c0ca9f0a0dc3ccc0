#!/bin/bash
# Runs the commands of "Upgrading by hand" on three systems with systemd. They run release 0.16.0 as its
# manual describes. They are upgraded one by one, by `make install` and by packages, while appends run on a mount; one
# is rolled back on the way. Then the mounts are upgraded, and the cluster gets keys.
#
#   tests/tools/machines-upgrade.sh DIRECTORY      where `make deb` put the packages, in a build directory; as root
#
# The old release: RGKVFS_OLD names a build of it; with RGKVFS_FULL=1 it is built from the git history.
set -euo pipefail
packages=$(realpath "${1:?the directory of the packages is missing: make deb}")
. "$(dirname "$0")/../lib/machines-lib.sh"
for file in "$packages"/rgkvd_*.deb "$packages"/rgkvfs_*.deb "$packages/../Makefile"; do
    [ -e "$file" ] || skip "there is no $file"
done
old=${RGKVFS_OLD:-}
[ -n "$old" ] || [ -n "${RGKVFS_FULL:-}" ] || skip "RGKVFS_OLD does not name a build of the old release"
if [ -z "$old" ]; then
    old=$work/build
    step "release 0.16.0 is built" sh "$source/tests/tools/build-release.sh" 0.16.0 "$old"
fi
step "and installed in a directory" make -s -C "$old" install DESTDIR="$work/old" >/dev/null 2>&1
machines_start

# ---- three machines with release 0.16.0 ----

all_old=10.0.0.1:7400,10.0.0.2:7400,10.0.0.3:7400
install_old() { # what `make install && systemctl daemon-reload` does there
    tar -C "$work/old" -c . | tar -C "$work/$1/root" -x --keep-directory-symlink && on "$1" systemctl daemon-reload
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
runs() { [[ $(on "$1" grep "^10.0.0.$1:" /mnt/kv/.ctrl/nodes) == *" version=$2 "* ]]; }
restart() {
    types_line "$1" upgrade/upgrading-by-hand-1 'systemctl restart rgkvd' &&
        wait_until 30 runs "$1" "$2" && wait_until 30 caught_up "$1"
}
new=$(on 1 "$packages/../rgkvd" --version)
new=${new##* }
by_make() {
    mkdir -p "$work/$1/root/.build" && ln -sfn "$packages/.." "$work/$1/root/.build/quickstart"
    types_line "$1" upgrade/upgrading-by-hand-1 'make -C .build/quickstart install' >/dev/null 2>&1
}
by_package() { # It also runs the clean-up command that the package prints.
    cp "$packages"/*.deb "$work/$1/root/"
    types_line "$1" upgrade/upgrading-by-hand-1 'dpkg -i' 's/.*# or: //' </dev/null >"$work/$1/dpkg" 2>&1 ||
        { cat "$work/$1/dpkg"; return 1; }
    on "$1" sh -ec "$(grep '^  xargs rm ' "$work/$1/dpkg")"
}
step "make install on the first machine" by_make 1
step "its node runs $new" restart 1 "$new"
go_back() { on "$1" make -C /.build/quickstart uninstall >/dev/null && install_old "$1"; }
step "it goes back" go_back 1
step "and runs 0.16.0" restart 1 0.16.0
step "make install once more" by_make 1
step "and runs $new again" restart 1 "$new"
step "packages on the second" by_package 2
step "its node runs $new" restart 2 "$new"
step "packages on the third" by_package 3
step "its node runs $new" restart 3 "$new"
upgraded() { on 1 rgkvfs status --verbose /mnt/kv | grep -x "release $new on 3 nodes" >/dev/null; }
step "status says so" wait_until 30 upgraded

no_append_was_missed() {
    on 3 touch /run/stop
    wait "$load"
    [ ! -s "$work/appends" ] || { head -n 5 "$work/appends"; return 1; }
    on 3 sh -c 'seq "$(cat /run/done)" | cmp - /mnt/kv/log && wc -l /mnt/kv/log'
}
step "no append failed or was lost" no_append_was_missed
upgrade_mount() {
    types_example "$1" upgrade/upgrading-by-hand-3 && on "$1" grep -q " $new" /mnt/kv/.ctrl/version &&
        on "$1" grep -q hello /mnt/kv/greeting
}
step "the mounts are upgraded in place" all upgrade_mount
mount_again() {
    types_example "$1" upgrade/upgrading-by-hand-4 && [ "$(on "$1" cat /mnt/kv/greeting)" = hello ]
}
step "and can be mounted again" all mount_again

# ---- rgkv-security(7), "Give a cluster a secret" ----

options() { # I SED-COMMAND: edits the node's options, and restarts the node
    sed -i "$2" "$work/$1/root/etc/default/rgkvd" && restart "$1" "$new"
}
step "the first node makes a key" options 1 's,--insecure,& --key /etc/rgkvfs/new,'
for i in 2 3; do
    copy_key $i
    step "node $i gets it" options $i 's,--insecure,& --key /etc/rgkvfs/new,'
done
rename_key() { on "$1" mv /etc/rgkvfs/new /etc/rgkvfs/key; }
step "the mounts get it" all rename_key
for i in 1 2 3; do step "node $i demands the key" options $i 's, --insecure --key /etc/rgkvfs/new,,'; done
step "all is there" on 2 grep -q hello /mnt/kv/greeting
echo "machines: all done"
