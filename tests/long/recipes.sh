#!/bin/bash
# Runs recipes of the manual on three systems with systemd: from the quick start to a cluster, data on another disk, a
# bind that survives a crash of its mount, and a volume at each boot. recipes-programs.sh has those that need podman,
# Caddy or cryptsetup.
set -euo pipefail
build=$(realpath "${top_builddir:-.build/dev}")
. "$(dirname "$0")/../lib/machines-lib.sh"

machines_start
step "make install" install_build "$build"

# ---- from the quick start to a cluster ----

step "a private store with files" on 1 sh -ec 'mkdir -p /mnt/kv && rgkvfs /mnt/kv && cd /mnt/kv
    mkdir d && echo hello >d/file && chown 7:8 d/file && ln d/file d/link && ln -s nowhere dangling && echo dot >.dot'
step "it is unmounted" types_example 1 install/from-quick-start-1
configure() { types_example "$1" setup/set-up-cluster-1; }
start_node() { types_line "$1" setup/set-up-cluster-2 'enable --now rgkvd'; }
mount_it() { types_example "$1" setup/set-up-cluster-3; }
step "the nodes are configured" all configure
step "the first node starts" start_node 1
for i in 2 3; do copy_key $i && step "node $i starts" start_node $i; done
step "all mount" all mount_it
step "the group joins" types_example 1 setup/set-up-cluster-4
step "the files are copied" types_example 1 install/from-quick-start-2
has_files() { [ "$(on "$1" sh -c 'cd /mnt/kv && cat d/link .dot && stat -c %u:%g:%h d/file && readlink dangling' |
    xargs)" = "hello dot 7:8:2 nowhere" ]; }
step "all machines have them, with owners and links" all has_files

# ---- data on another disk ----

logged() { on "$1" journalctl -u rgkvd | grep "$2" >/dev/null; }
follows() { on 1 grep -qE "^$1 addr=10.0.0.3:.* state=(leader|follower) .*behind=0" /mnt/kv/.ctrl/groups/101/members; }
member=$(on 1 awk '/addr=10.0.0.3:/ { print $1 }' /mnt/kv/.ctrl/groups/101/members)
on 3 sh -ec 'cp /etc/default/rgkvd /root/good && mkdir /opt/present'
for dir in /opt/absent /opt/present; do
    on 3 sh -ec "sed 's|=.|&--data $dir |' /root/good >/etc/default/rgkvd && systemctl restart --no-block rgkvd"
    step "--data $dir names the recipe" wait_until 30 logged 3 "$dir.*Data on another disk"
done
on 3 sh -ec 'cp /root/good /etc/default/rgkvd && systemctl restart rgkvd'
on 3 sh -ec 'echo "disk /srv tmpfs nofail 0 0" >>/etc/fstab && systemctl daemon-reload && mount /srv'
step "the data moves" types_example 3 disks/moving-data
on 1 sh -c 'echo on the other disk >/mnt/kv/after'
step "the node writes there" wait_until 60 on 3 grep -rqF 'on the other disk' /srv/rgkv
step "and is the same member" wait_until 60 follows "$member"
refuses() {
    on 3 systemctl start rgkvd && wait_until 30 logged 3 "waits for its data disk" &&
        [ -z "$(on 3 ls /var/lib/private/rgkv)" ]
}
on 3 sh -ec 'systemctl stop rgkvd srv.mount; sed -i "s/tmpfs/nosuchfs/" /etc/fstab; systemctl daemon-reload'
step "without the disk it does not start" refuses

# ---- a bind that survives a crash of the mount ----

# A mount namespace with the bind mount that podman would make stands in for the container.
step "the volume is mounted" types_example 2 containers/bind-survives-crash /^podman/d
bind=$(example_line containers/bind-survives-crash podman | grep -oP -- '-v \K[^ ]*')
IFS=: read -r outer inner propagation <<<"$bind"
on 2 systemd-run -q --unit container unshare --mount --propagation unchanged sh -ec \
    "mount --make-rslave / && mkdir $inner && mount --rbind --make-$propagation $outer $inner && exec sleep 1000"
inside() { on 2 nsenter --mount --target "$(on 2 systemctl show -P MainPID container)" sh -ec "$1"; }
step "the container writes" wait_until 60 inside 'echo one >/vol/data/log'
step "it has neither .ctrl nor other directories" inside '[ ! -e /vol/data/.ctrl ] && [ "$(ls -A /vol/data)" = log ]'
step "the first mount keeps its own options" on 2 test -e /mnt/kv/.ctrl/version
mount_pid=$(on 2 systemctl show -P MainPID rgkvfs@mnt-web-data)
on 2 sh -c "kill -KILL $mount_pid; while kill -0 $mount_pid; do sleep 0.1; done" 2>/dev/null
step "after a crash of the mount it writes again" wait_until 60 inside 'echo two >>/vol/data/log'
step "another machine reads both lines" test "$(on 1 cat /mnt/kv/web/log | xargs)" = "one two"

# ---- a volume by its unit, and by fstab ----

step "the unit mounts a volume" types_example 1 volumes/mount-volume-each-1
step "a program writes there" on 1 sh -c 'echo one >/srv/db/log'
example volumes/mount-volume-each-2 | sed 's/volume=db/&,wait=0/' >>"$work/2/root/etc/fstab"
on 2 sh -ec 'mkdir -p /srv/db; systemctl daemon-reload'
is_refused() { ! on 2 systemctl start srv-db.mount 2>/dev/null; }
step "a second machine does not get it" is_refused
step "its journal names the owner" \
    wait_until 20 on 2 sh -c 'journalctl -u srv-db.mount | grep "owned by a mount on kv1"'
step "the unit stops" on 1 sh -ec 'echo two >>/srv/db/log; systemctl stop rgkvfs@srv-db'
step "the second machine then mounts it at once" on 2 systemctl start srv-db.mount
step "and has all changes" test "$(on 2 cat /srv/db/log | xargs)" = "one two"

# ---- the length of the recipes ----

short_recipes() {
    awk '!fenced && /^##+ / { heading = $0; lines = 0 }
        /^ *```/ { fenced = !fenced; shell = fenced && /```sh/; next }
        shell && !/^#!/ && ++lines == 11 { print heading; long = 1 }
        END { exit long }' "$source"/man/rgkv-{setup,install,uninstall,disks,services,recipes,containers,samba}.7.md
}
step "no recipe has more than ten lines of commands" short_recipes
echo "recipes: all done"
