#!/bin/bash
# Debian's needrestart runs after libssl was replaced, by hand and by apt. Mounts of units, of fstab and of the plug-in
# must get the new library, and no program or container may notice.
set -euo pipefail
if [ -z "${RGKVFS_UPDATE_DEBS:-}" ] && [ "$(id -u)" = 0 ]; then # The test's machine cannot download packages.
    RGKVFS_UPDATE_DEBS=$(mktemp -d)
    export RGKVFS_UPDATE_DEBS
    trap 'rm -rf "$RGKVFS_UPDATE_DEBS"' EXIT
    apt-get install -qq -y --download-only --reinstall --no-install-recommends -o Debug::NoLocking=1 \
        -o APT::Sandbox::User=root -o "Dir::Cache::archives=$RGKVFS_UPDATE_DEBS" needrestart libfuse3-3 ||
        { echo "SKIP: Debian's needrestart cannot be downloaded"; exit 77; }
    bash "$0"
    exit
fi
. "$(dirname "$0")/../lib/packages-lib.sh"
. "$(dirname "$0")/../lib/podman-lib.sh"
packages_start
on 1 mkdir -p /var/lib/kubelet/plugins_registry
mkdir "$root/root/debs"
cp "$RGKVFS_UPDATE_DEBS"/*.deb "$root/root/debs"
step "needrestart is installed" runs sh -c 'dpkg -i $(ls /root/debs/*.deb | grep -v libfuse)'
step "Podman" podman_prepare 1
step "a container writes to a volume" runs sh -ec 'podman volume create --driver rgkvfs db
    podman run -d --name db -v db:/data busybox sh -ec "exec >>/data/log; while echo line; do sleep 0.1; done"'
for dir in /mnt/kv /mnt/fstab; do step "a program writes to $dir" start_writer $dir; done
container() { on 1 podman inspect -f '{{.State.Pid}} {{.State.Status}}' db; }
before=$(mount_processes && container)
are_undisturbed() { diff <(echo "$before") <(mount_processes && container); }

on 1 sh -c "$replace_libssl"
step "a run that only lists" runs needrestart -r l
step "leaves the three mounts outdated" are_outdated 3
step "needrestart -r a" runs needrestart -r a
cat "$work/said"
step "restarts the node, the CSI driver and the plug-in" \
    said "systemctl restart rgkvd.service rgkvfs-csi.service rgkvfs-plugin.service"
step "advises no restart of a mount" said_not @
step "the same processes have the new library" are_undisturbed

step "apt replaces libfuse" runs sh -c 'NEEDRESTART_MODE=l apt-get install -y --reinstall \
    -o Dir::Etc::SourceList=- -o Dir::Etc::SourceParts=- /root/debs/libfuse*.deb'
step "which upgrades the volume's mount" said "/run/rgkvfs-volumes/db: upgraded from"
step "the same processes have the new library" are_undisturbed

on 1 sh -c "$replace_libssl && mv /etc/rgkvfs/key /root/key && cp /dev/null /etc/rgkvfs/key"
step "mounts without their key file cannot be upgraded" runs needrestart -r a
cat "$work/said"
step "and say so" said "/mnt/kv: not upgraded"
step "they are not restarted either" test "$(mount_processes | cut -d' ' -f1 && container)" = "$before"
on 1 sh -ec 'mv /root/key /etc/rgkvfs/key; systemctl restart rgkvd'
step "no write has failed" writers_end_well
