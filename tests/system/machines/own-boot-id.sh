#!/bin/bash
# LXC binds a file over the boot id, and systemd 252 hides that file from the node's sandbox. A volume gets extent reads
# all the same, but a mount with a third boot id gets no local socket (P112). tests/long/lxc.sh runs real containers.
. "$(dirname "$0")/../../lib/container-lib.sh" || exit 1

# shellcheck disable=SC2016 # The machine's shell expands it.
bind_boot_id() { on 1 sh -ec 'cd /proc/sys/kernel/random; cat uuid >"$0"; mount --bind "$0" boot_id' "/dev/$1"; }

machines_start 1
step "the programs are installed" install_build "${top_builddir:-.}"
step "the machine gets its own boot id" bind_boot_id container-id
step "a cluster starts" start_cluster
step "a volume is mounted" mount_volume
step "a file is written" write_file
step "the mount reads extents" wait_until 60 reads_extents
step "it is unmounted" on 1 rgkvfs umount /srv/v

step "new programs get a third boot id" bind_boot_id foreign-id
step "the volume is mounted again" mount_volume
for _ in 1 2 3; do step "the file is read" read_file; done
step "that mount gets no local socket" wait_until 30 has_reason no_local_socket
