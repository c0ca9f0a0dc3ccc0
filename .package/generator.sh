#!/bin/sh
# A systemd.generator(7) for rgkvfs in /usr/local. At a boot, systemd reads its units before it mounts a separate
# /usr/local. So this script supplies copies of the units from /etc, and makes each unit that runs one of our programs
# require that mount. The copies have the lowest priority: the originals, masks and overrides all take precedence.
#
# The script opens nothing in /usr/local, because systemd serves no automount while a generator runs.
set -eu
PATH=/usr/sbin:/usr/bin:/sbin:/bin
copies=/etc/systemd/rgkvfs-local
late_directory=$3

our_services() { grep -ls /usr/local/ $copies/*.service || true; }
mount_units() { grep -lsE '^Type *= *(fuse\.)?rgkvfs *$' /etc/systemd/system/*.mount || true; }

# systemd-fstab-generator resolves symbolic links before it names a unit.
fstab_units() {
    findmnt --fstab --raw --noheadings --nocanonicalize -t rgkvfs,fuse.rgkvfs -o TARGET | while read -r escaped; do
        systemd-escape --path --suffix=mount "$(realpath -m "$(env printf %b "$escaped")")" || true
    done
}

[ -d $copies ] || exit 0
cp -R $copies/. "$late_directory"
prefix=$(realpath -m /usr/local) # Some systems have a link to /var/usrlocal.
{ our_services && mount_units && fstab_units; } | while read -r unit; do
    drop_ins=$late_directory/${unit##*/}.d
    mkdir -p "$drop_ins"
    printf '%s\n' '[Unit]' "RequiresMountsFor=$prefix/sbin $prefix/lib $prefix/libexec" >"$drop_ins/rgkvfs-local.conf"
done
