#!/bin/bash
# "Remove the quick start" of rgkv-uninstall(7) leaves no file, mount or process of the quick start and the playground.
set -euo pipefail
. "$(dirname "$0")/../../lib/install-lib.sh"
traces=(/mnt/kv /root/.local/share/rgkvfs /root/.rgkvfs-playground "$clone/.build")

quick_start() { runs env -C "$clone" sh fuse/quickstart.sh "$@"; }
# The machine's overlay has all files that were created since its boot. Deleted files are character devices there.
has_no_trace() {
    ! env -C "$work/1/upper" find . -path ".$clone" -prune -o ! -type c \
        \( -name '*rgkv*' -o -path './mnt/*' \) -print | grep . && on 1 test ! -e "$clone/.build"
}
has_no_mount() { ! on 1 grep fuse.rgkvfs /proc/mounts; }
has_no_process() { ! on 1 pgrep -a '^rgkv(d|fs)$'; }

machines_start 1
rm -rf "$root"/{root/.rgkvfs-playground,mnt/playground} # This system may have them.
step "kv1 has a clone" add_clone
cp "$build"/rgkv{d,fs} "$built"
step "the quick start" quick_start /mnt/kv
step "the playground" quick_start --cluster /mnt/playground
step "both have left traces" runs ls -d "${traces[@]}"

step "the manual's commands" types_in_clone uninstall/remove-quick-start
step "no mount is left" has_no_mount
step "no process is left" wait_until 20 has_no_process
step "no file is left" has_no_trace
step "the sources are still there" test -s "$root$clone/fuse/quickstart.sh"
