#!/bin/bash
# Types each deleting command that the packages advise. Each deletes what it names, and nothing of the administrator's.
set -euo pipefail
. "$(dirname "$0")/../../lib/install-lib.sh"
disk="/srv/it's a disk"
mine=(/usr/local/sbin/rgkvfs-report /usr/local/lib/systemd/system/rgkv-mine.service /etc/rgkvfs/restic-password
    /etc/default/rgkvfs{-backup,-notify,-plugin,@srv-db} /etc/rgkvfs/key.former-1
    "$disk"/{photos/a,lost+found/1,former-1/manifest})

# follows TEXT: types the command at the end of the first line with that text.
follows() { said "$1" && on 1 sh -ec "$(grep -m 1 -F "$1" "$work/said" | sed 's/.*To delete [^:]*: //')"; }
keeps_mine() { on 1 ls -d "${mine[@]}" >/dev/null; }

machines_start 1
rm -f "$root/var/lib/man-db/auto-update" # Updating the man-db index takes long.
step "the packages are built" pack
cp "$packed"/deb/*.deb "$root/root"
step "make install" install_build "$build"
echo 'RGKVD_OPTIONS="--memory-bytes 64M"' >"$root/etc/default/rgkvd"
install -d -m 700 "$root$disk" "$root/var/lib/private"
echo "${disk// /\\040} /var/lib/private/rgkv none bind,nofail 0 0" >"$root/etc/fstab"
step "a cluster" runs sh -ec 'systemctl daemon-reload; systemctl start /var/lib/private/rgkv
    rgkvfs init /mnt/kv; rgkvfs plugin enable; systemctl stop rgkvfs@mnt-kv rgkvd'
for file in "${mine[@]}" /etc/systemd/system/web.service.d/rgkvfs.conf; do install -Dm 600 /dev/null "$root$file"; done
docker_drop_ins=/etc/systemd/system/docker.service.d
# The last line would enable Docker, which the machine lacks.
make_docker_wait() { types_example 1 services/start-after-mount "s/=podman-restart/=docker/; \$d"; }
step "Docker is made to wait for the mount" make_docker_wait
step "the plug-in's drop-in is intact" grep -q '^# Written by rgkvfs' "$root$docker_drop_ins/rgkvfs.conf"
echo "# mine" >>"$root/etc/default/rgkvfs"

step "the packages are installed beside it" install_packages
for package in rgkvd rgkvfs; do step "$package says what to remove" follows "/run/$package.shadowing"; done
step "of make install nothing is left" diff <(printf '%s\n' "${mine[@]:0:2}") <(
    on 1 find /usr/local/{sbin,bin,lib/systemd,libexec,share} -path '*rgkv*' ! -type d
    on 1 find /etc -path '*rgkvfs-local*' ! -type d
)
are_intact() { runs dpkg --verify rgkvd rgkvfs && ! grep . "$work/said"; }
step "the packages are intact" are_intact

step "they are purged" runs dpkg --purge rgkvfs rgkvd
step "that keeps all passwords" keeps_mine
step "and the data and the secret" on 1 test -s "$disk/manifest" -a -s /etc/rgkvfs/key
step "of the drop-ins it keeps the administrator's" test "$(cd "$root/etc/systemd/system" && echo ./*.d/rgkvfs.*)" = \
    ./web.service.d/rgkvfs.conf
step "the purge reports the kept drop-in of Docker" said "$docker_drop_ins/rgkvfs-mnt-kv.conf is kept"
step "and of the settings the administrator's" diff <(cat "$root"/etc/default/rgkv{d,fs}) - <<'END'
RGKVD_OPTIONS="--memory-bytes 64M"
# mine
END
step "it names one path for the data" test "$(sort -u "$work/said" | grep -c "the data of this node")" = 1
step "the advice for the secret" follows "the cluster's secret is kept"
step "deletes the secret" test ! -e "$root/etc/rgkvfs/key"
on 1 umount /var/lib/private/rgkv
step "the advice for the data" follows "with its own copy of the cluster's secret"
step "deletes all files of the node" test "$(on 1 ls -Am "$disk")" = "former-1, lost+found, photos"
step "neither deletes anything else" keeps_mine
step "the advice for a former node" follows "a former node"
step "deletes only that node" test "$(on 1 ls -Am "$disk")" = "lost+found, photos"
