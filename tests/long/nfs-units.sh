#!/bin/bash
# The units of rgkv-nfs(7) start the NFS server after the volume's mount: at once, after a crash of the mount, and at a
# boot. The machine shares this system's kernel, which may lack nfsd, so a unit that only reads the export plays the
# server. nfs.sh has the real server.
set -euo pipefail
build=$(realpath "${top_builddir:-.build/dev}")
. "$(dirname "$0")/../lib/machines-lib.sh"
machines_start 1
step "make install" install_build "$build"
echo 'RGKVD_OPTIONS="--memory-bytes 64M --shards 16"' >"$work/1/root/etc/default/rgkvd"
step "a cluster has the volume" on 1 sh -ec \
    'rgkvfs init /mnt/kv >/dev/null; rgkvfs volume create db; echo mounted >/mnt/kv/db/file'

# Each start adds a line to /starts, which says whether the export was mounted.
printf '%s\n' '[Service]' Type=oneshot RemainAfterExit=yes "ExecStart=sh -c 'cat /srv/db/file >>/starts 2>&1'" \
    '[Install]' WantedBy=multi-user.target >"$work/1/root/etc/systemd/system/nfs-server.service"
# has_started COUNT: the server runs, and has found the export at each of that many starts.
has_started() {
    on 1 systemctl -q is-active nfs-server && [ "$(on 1 cat /starts)" = "$(seq "$1" | sed 's/.*/mounted/')" ]
}

step "the recipe runs" types_example 1 nfs/export-volume-2
step "the server has started after the mount" has_started 1
step "that mount owns the volume" on 1 grep -q "^db owner=kv1 " /mnt/kv/.ctrl/volumes

step "the mount is killed" on 1 systemctl kill --kill-who=main --signal=KILL rgkvfs@srv-db
step "the server starts again with the new mount" wait_until 120 has_started 2

halt 1
step "the machine boots after a power cut" power_on 1
step "the server starts after the mount" wait_until 120 has_started 3
echo "nfs-units: all done"
