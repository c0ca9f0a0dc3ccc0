#!/bin/bash
# The bundle on a machine whose /usr/local and /var are file systems of their own. /usr/local is mounted late. All units
# start at a boot and stop before that mount, and the administrator's masks and overrides hold.
#
# RGKVFS_FULL=1 begins with the bundle of release 0.16.0 (RGKVFS_OLD names its build), and adds a /usr/local that
# is a link, the packages, and `make install`.
set -euo pipefail
. "$(dirname "$0")/../../lib/install-lib.sh"
[ -x "$build/rgkvfs-csi" ] || skip "this build has no CSI driver"
old=${RGKVFS_OLD:-$build/releases/0.16.0}
[ -z "${RGKVFS_FULL:-}" ] || [ -x "$old/rgkvd" ] || skip "release 0.16.0 is not built in $old"
etc=$root/etc/systemd/system
fstab_unit='mnt-in\x20fstab.mount'
enabled=(rgkvd rgkvfs@mnt-{kv,db} rgkvfs-plugin.{socket,service} rgkvfs-csi rgkvfs-backup.timer "$fstab_unit")

property() { on 1 systemctl show -P "$@"; }
has_word() { property "$1" "$2" | grep -wF -- "$3" >/dev/null; }
is_in_state() { [ "$(property ActiveState "$2")" = "$1" ]; }
all_run() {
    local unit
    for unit in "${enabled[@]}"; do
        wait_until 90 is_in_state active "$unit" || { echo "$unit does not run" && return 1; }
    done
    on 1 grep -q hello "/mnt/in fstab/greeting"
}
shut_down() {
    on 1 systemctl poweroff || true
    wait_until 120 eval "! kill -0 ${pid[1]}" && unset "pid[1]"
}
reboots() { shut_down && power_on 1 && all_run; }
has_no_broken_link() { ! on 1 find /etc/systemd/system -name 'rgkv*' -xtype l | grep .; }
has_no_generator() { ! find "$root/etc/systemd" -name rgkvfs-local | grep .; }
pack_old_bundle() (
    mkdir -p "$work/old/build" && cd "$work/old/build" &&
        git -C "$source" archive "$(sed -n 's/^0\.16\.0 //p' "$source/tests/releases/commits")" | tar -C .. -x &&
        autoreconf -fi .. 2>/dev/null && cp "$old"/rgkv{d,fs,fs-csi} . &&
        bash ../.package/make-bundle.sh .. 0.16.0 . && mv build/rgkvfs-0.16.0-* "$root/root/old"
)

# ---- the machine ----

machines_start 1
step "the bundle is packed" pack
cp -a "$unpacked" "$root/root/new"
# /usr/local waits for /run/disk. At a shutdown this unit records whether the unmount has succeeded.
cat >"$etc/disk.service" <<'END'
[Unit]
DefaultDependencies=no
Conflicts=shutdown.target
Before=shutdown.target
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=sh -c 'until [ -e /run/disk ]; do sleep 0.1; done'
ExecStop=sh -c '{ findmnt /usr/local; pgrep -a rgkv; } >/root/left'
END
printf '%s\n' '/local /usr/local none bind,nofail,x-systemd.requires=disk.service 0 0' '/state /var none bind 0 0' \
    '10.0.0.1 /mnt/in\040fstab rgkvfs _netdev,nofail 0 0' >"$root/etc/fstab"
printf '%s\n' '[Service]' 'ExecStart=sleep infinity' >"$etc/tailscaled.service"
on 1 sh -ec 'mkdir -p /local /state/tmp /state/lib/kubelet/plugins_registry /mnt/db; : >/run/disk
    systemctl daemon-reload; systemctl start /usr/local /var'
step "the bundle is installed" runs sh /root/new/bundle.sh install
if [ -n "${RGKVFS_FULL:-}" ]; then
    step "the bundle of 0.16.0 is packed" pack_old_bundle
    step "the machine goes back to it" runs sh -ec 'sh /root/new/bundle.sh remove; sh /root/old/bundle.sh install'
fi
echo 'RGKVD_OPTIONS="--memory-bytes 64M"' >"$root/etc/default/rgkvd"
echo RGKVFS_OPTIONS=volume=db >"$root/etc/default/rgkvfs@mnt-db"
step "a cluster" runs sh -ec 'rgkvfs init /mnt/kv; echo hello >/mnt/kv/greeting; rgkvfs plugin enable
    systemctl enable rgkvfs@mnt-db rgkvfs-backup.timer rgkvfs-notify.timer rgkvfs@mnt-off
    systemctl mask rgkvfs-notify.timer; systemctl disable rgkvfs@mnt-off'
sed 's/^Description=.*/Description=mine/' "$root/local/lib/systemd/system/rgkvd.service" >"$etc/rgkvd.service"
step "the bundle is upgraded" runs sh /root/new/bundle.sh install

# ---- a boot and a shutdown ----

halt 1
step "the machine boots without /usr/local" power_on 1
for unit in rgkvd rgkvfs@mnt-kv rgkvfs-plugin "$fstab_unit"; do
    step "$unit waits" test -n "$(property Job "$unit")"
done
for unit in rgkvd{,-disk} rgkvfs@mnt-kv rgkvfs-{plugin,csi,backup,notify,going-down,volume@db} "$fstab_unit"; do
    step "$unit is ordered after /usr/local" has_word After "$unit" usr-local.mount
done
step "a tunnel has our drop-in" has_word Before tailscaled rgkvfs-tunnels.target
on 1 touch /run/disk
step "with /usr/local all units start" all_run
step "a masked unit stays masked" has_word LoadState rgkvfs-notify.timer masked
step "a disabled unit stays stopped" is_in_state inactive rgkvfs@mnt-off
step "an override holds" has_word Description rgkvd mine
step "systemd asks for no reload" has_word NeedDaemonReload rgkvfs@mnt-kv no
step "units can still be enabled and masked" \
    runs sh -ec 'systemctl reenable rgkvfs-plugin; systemctl mask rgkvfs-notify.service'
step "no link leads to a generated unit" test -z "$(find "$etc" -lname '/run/*')"
step "the machine shuts down" shut_down
step "all programs have ended before /usr/local" diff /dev/null "$root/root/left"
rm "$etc/rgkvd.service"
sed -i '1s/bind[^ ]*/bind/' "$root/etc/fstab"
step "it boots with an ordinary line for /usr/local" power_on 1
step "all units start" all_run

# ---- other layouts, and other ways to install ----

if [ -n "${RGKVFS_FULL:-}" ]; then
    cp -a "$root/var/lib/dpkg" "$root/state/lib" && cp "$packed"/deb/*.deb "$root/root"
    step "the bundle is removed" runs sh /root/new/bundle.sh remove
    step "with its generator" has_no_generator
    step "the packages take its place" install_packages
    step "and its links" has_no_broken_link
    step "they start at a boot" reboots
    step "the bundle replaces the packages" runs sh /root/new/bundle.sh install
    step "and their links" has_no_broken_link
    step "it starts at a boot" reboots

    step "the bundle is removed" runs sh /root/new/bundle.sh remove
    step "the machine shuts down" shut_down
    sed -i '1s,.*,/local /var/usrlocal none bind\,nofail 0 0,' "$root/etc/fstab"
    rm -rf "${root:?}/usr/local" && ln -s ../local "$root/usr/local"
    step "make install" env -u MAKEFLAGS make -s -C "$build" install DESTDIR="$root"
    ln -sfn ../var/usrlocal "$root/usr/local"
    step "the machine boots with a link for /usr/local" power_on 1
    step "all units start" all_run
    step "after the link's target" has_word After rgkvd var-usrlocal.mount
fi

step "the bundle is purged" runs sh /root/new/bundle.sh purge
step "with its generator" has_no_generator
step "systemd knows no node any more" has_word LoadState rgkvd not-found
step "the mask is kept" test -L "$etc/rgkvfs-notify.timer"
