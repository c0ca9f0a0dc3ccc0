#!/bin/bash
# The packages on a system with systemd: apt replaces a library under mounts, and a purge leaves no unit enabled. No
# private store then takes the place of the cluster. tests/long/needrestart.sh has the real needrestart.
# The CSI driver runs exactly while a kubelet's directory exists.
set -euo pipefail
. "$(dirname "$0")/../../lib/packages-lib.sh"
[ -x "$build/rgkvfs-csi" ] || skip "this build has no CSI driver"
packages_start
fails() { ! on 1 "$@" >"$work/said" 2>&1; }

# ---- the CSI driver ----

driver() { on 1 systemctl show -P "$1" rgkvfs-csi; }
serves() { [ "$(driver ActiveState)" = active ] && on 1 test -S "$1/plugins_registry/rgkvfs.sock"; }
rests() { [ "$(driver ActiveState)" = inactive ]; }
sidecars_directory() { on 1 stat -c %i /run/rgkvfs-csi; }
k0s=/var/lib/k0s/kubelet
step "without a kubelet the driver does not run" rests
step "and makes no directory" test ! -e "$root/var/lib/kubelet"
on 1 mv /usr/sbin/rgkvfs-csi /root
step "a build without the driver" runs rgkvfs plugin enable
step "does not mention it" said_not CSI
step "unless it is wanted" fails rgkvfs plugin enable $k0s
step "and then gives the reason" said "this build has no CSI driver"
on 1 mv /root/rgkvfs-csi /usr/sbin
on 1 mkdir -p /var/lib/kubelet/plugins_registry
step "it starts with a kubelet that comes later" wait_until 30 serves /var/lib/kubelet
directory=$(sidecars_directory)
step "the sidecars have their socket" on 1 test -S /run/rgkvfs-csi/csi.sock
step "enable can be repeated" runs rgkvfs plugin enable
step "and names the next step" said "driver runs. For Kubernetes, run once: rgkvfs plugin manifest | kubectl apply"
for dir in kubelet '/a b' /a%n /a/../b "/$(printf %080d 0)"; do
    step "'$dir' is no directory for it" fails rgkvfs plugin enable "$dir"
    step "says the rule" said "must be an absolute path"
done
step "another directory is set" runs rgkvfs plugin enable $k0s
step "where the driver waits" said "waits for a kubelet"
on 1 mkdir -p $k0s/plugins_registry
step "it starts there" wait_until 30 serves $k0s
on 1 mv $k0s $k0s.removed
step "it ends when Kubernetes is removed" wait_until 30 rests
on 1 mkdir -p $k0s/plugins_registry
step "and returns with it" wait_until 30 serves $k0s

# ---- new libraries ----

mkdir -p "$work/library/DEBIAN"
printf '%s\n' 'Package: library' 'Version: 1' 'Architecture: all' 'Maintainer: test' 'Description: replaces libssl' \
    >"$work/library/DEBIAN/control"
printf '#!/bin/sh\n%s\n' "$replace_libssl" >"$work/library/DEBIAN/postinst"
chmod 755 "$work/library/DEBIAN"{,/postinst}
dpkg-deb --build "$work/library" "$root/root/library.deb" >/dev/null
for dir in /mnt/kv /mnt/fstab; do step "a program writes to $dir" start_writer $dir; done
before=$(mount_processes)
step "apt replaces libssl" \
    runs apt-get install -y -o Dir::Etc::SourceList=- -o Dir::Etc::SourceParts=- /root/library.deb
for dir in /mnt/kv /mnt/fstab; do step "and upgrades $dir" said "$dir: upgraded from"; done
step "the same processes have the new library" test "$(mount_processes)" = "$before"
step "mounts that are up to date" runs rgkvfs upgrade --outdated
step "are left alone" said_not upgraded
on 1 sh -c "$replace_libssl"
step "the test sees a replaced library" are_outdated 2
step "no write has failed" writers_end_well

# shellcheck disable=SC2016 # Perl expands it
restarted='our %nrconf = (restart => "l"); do "/etc/needrestart/conf.d/rgkvfs.conf"; die $@ if $@;
    print join " ", grep { $unit = $_; !grep { $unit =~ $_ } keys %{$nrconf{override_rc}} } @ARGV'
step "needrestart may restart no mount" test "rgkvd.service rgkvfs-plugin.service rgkvfs-csi.service" = \
    "$(on 1 perl -e "$restarted" rgkv{d,fs@mnt-kv,fs-volume@db,fs-plugin,fs-csi,fs-backup}.service)"

# ---- an upgrade under a pod ----

builddir=$build rgkvfs=''
. "$source/tests/lib/csi-lib.sh"
csi_on="on 1" target=$k0s/pods/uid/mount
# The pod's unit is not ordered after any mount, like the scope of a container. Its last write comes after SIGTERM.
start_pod() {
    on 1 sh -ec "rgkvfs volume create db >/dev/null; mkdir -p ${target%/*} /data" &&
        csi_call $k0s/plugins_registry/rgkvfs.sock NodePublishVolume "volume_id: 'db' target_path: '$target'
            volume_capability { mount {} access_mode { mode: SINGLE_NODE_WRITER } }" &&
        on 1 systemd-run -q --unit pod -p KillMode=mixed -p BindPaths=$target:/data \
            sh -c 'trap "sleep 0.5; echo ended >&3; exit" TERM; exec 3>/data/log; sleep 1000 & wait' &&
        wait_until 30 on 1 test -e $target/log
}
step "the driver gives a pod a volume" start_pod

old_driver=$(driver InvocationID)
step "the packages are upgraded" install_packages
step "that restarts the driver" test "$(driver InvocationID)" != "$old_driver"
step "which serves again" serves $k0s
step "in the directory that the sidecars have bound" test "$(sidecars_directory)" = "$directory"

# ---- a shutdown, at which the kubelet unmounts nothing ----

on 1 systemctl poweroff || true
step "the volume does not wait its minute for the kubelet's bind" wait_until 55 eval "! kill -0 ${pid[1]}"
unset "pid[1]"
step "the machine boots" power_on 1
step "and so does the driver" wait_until 60 serves $k0s
step "the mounts are back" runs systemctl start rgkvfs@mnt-kv /mnt/fstab
step "the pod could write until its end" test "$(on 1 cat /mnt/kv/db/log)" = ended

# ---- a removal, and a new installation ----

on 1 systemctl stop rgkvfs-csi
step "a stop of the driver by hand ends its path unit" wait_until 30 fails systemctl is-active rgkvfs-csi.path
step "so the driver stays stopped" rests
step "the packages are removed" runs dpkg --remove rgkvfs rgkvd
step "and installed again" install_packages
step "that names the unit which stays stopped" said "rgkvfs-csi.path is enabled, but does not run"
step "and no other" test "$(grep -c "does not run" "$work/said")" = 1
for unit in rgkvd rgkvfs-plugin.{socket,service}; do step "that starts $unit" runs systemctl is-active $unit; done
step "a unit that was stopped by hand stays stopped" fails systemctl is-active rgkvfs-csi.path
step "the driver starts by hand" runs systemctl start rgkvfs-csi
step "with its path unit" runs systemctl is-active rgkvfs-csi.path

# ---- a purge ----

echo RGKVFS_OPTIONS=ro >"$root/etc/default/rgkvfs@mnt-by\\x2dhand"
step "a mount point is set up by hand" runs sh -ec 'mkdir /mnt/by-hand; systemctl start "rgkvfs@mnt-by\\x2dhand"
    systemctl enable "rgkvfs@mnt-by\\x2dhand" rgkvfs-backup.timer; umount /mnt/by-hand'
on 1 sh -ec 'mkdir "/mnt/a b"; chattr +i "/mnt/a b"; systemctl -q enable "rgkvfs@mnt-a\\x20b"'
echo "/srv/rgkv /var/lib/private/rgkv none bind,noauto 0 0" >>"$root/etc/fstab"
echo RESTIC_PASSWORD=secret >"$root/etc/default/rgkvfs-backup"
step "the packages are purged" runs dpkg --purge rgkvfs rgkvd
for text in "rm /etc/rgkvfs/key" "the data of this node is kept" "/mnt/kv stays mounted" "/mnt/kv stays immutable" \
    "/mnt/a b stays immutable" "/mnt/fstab is kept in /etc/fstab" "private/rgkv is kept in /etc/fstab" \
    "/etc/default/rgkvfs-backup is kept" "/etc/default/rgkvfs is deleted"; do
    step "that says '$text'" said "$text"
done
step "and calls no other directory immutable" said_not "/mnt/fstab stays immutable"
step "the password of the backups is left" rm "$root/etc/default/rgkvfs-backup"
step "and the administrator's options" rm "$root"/etc/default/rgkv{d,'fs@mnt-by\x2dhand'}
step "no unit is enabled, and no other setting is left" \
    test -z "$(find "$root"/etc/{systemd,default,apt,needrestart} -name '*rgkv*' 2>/dev/null)"
step "the driver has ended" rests
step "and leaves no socket" on 1 test ! -e $k0s/plugins_registry/rgkvfs.sock -a ! -e /run/rgkvfs-csi

# ---- private stores ----

: >"$root/etc/fstab"
halt 1
step "the machine boots" power_on 1
step "the packages are installed again" install_packages
is_refused() {
    ! on 1 systemctl start "rgkvfs@$1" 2>/dev/null && runs systemctl show -P ActiveState "rgkvfs@$1" && said failed &&
        wait_until 20 on 1 sh -c "journalctl -u 'rgkvfs@$1' | grep -F '$2'"
}
mounts() { runs systemctl start "rgkvfs@$1" && runs systemctl stop "rgkvfs@$1"; }
on 1 mkdir /mnt/old /mnt/own
step "the mount point of init is refused" \
    is_refused mnt-kv "/etc/default/rgkvfs does not exist, but /mnt/kv is immutable"
step "and one that an older release has left unmarked" is_refused mnt-old "this machine has /etc/rgkvfs/key"
step "a line of fstab without controllers is refused" fails mount -t rgkvfs rgkvfs /mnt/kv
step "with the remedy" said "Give HOST,HOST,HOST"
step "no store was begun" test ! -e "$root/root/.local/share/rgkvfs"
echo RGKVFS_CONTROLLERS=none >"$root/etc/default/rgkvfs@mnt-own"
step "a deliberate store begins" mounts mnt-own
rm "$root/etc/default/rgkvfs@mnt-own"
step "a store that exists needs no file" mounts mnt-own
echo SERVERS=10.0.0.1 >"$root/etc/default/rgkvfs"
step "but it does not open where a cluster was" is_refused 'mnt-by\x2dhand' "a cluster was mounted at /mnt/by-hand"
step "nor by hand" fails rgkvfs /mnt/kv
step "unless its directory is given" runs sh -ec 'rgkvfs /mnt/kv -o data=/root/store; umount /mnt/kv'
echo RGKVFS_CONTROLLERS=10.0.0.1 >"$root/etc/default/rgkvfs"
echo 'RGKVD_OPTIONS="--memory-bytes 64M --controllers 10.0.0.1"' >"$root/etc/default/rgkvd"
step "with its controllers the cluster is back" runs sh -ec 'systemctl start rgkvd rgkvfs@mnt-kv; test -s /mnt/kv/log0'
