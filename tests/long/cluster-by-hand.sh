#!/bin/bash
# A cluster without the installer, init or connect, on four systems with sshd. It is built, installed and set up as in
# rgkv-setup(7). Then its secret is replaced, its members are changed, and all its addresses change.
set -euo pipefail
. "$(dirname "$0")/../lib/install-lib.sh"
gets_healthy() { wait_until 120 is_sound 1 || { on 1 rgkvfs status && return 1; }; }

distros_start debian12 debian12 bare debian12
step "kv1 has the build directory" share_build 1 "$build"
step "and a clone" add_clone
on 1 rm -rf "$build/deb" "$clone/.build/quickstart"
ln -s "$build" "$built"

# ---- the programs ----

install_by_apt() {
    on 1 sh -c "scp -q $clone/.build/quickstart/deb/*.deb kv$1:/" &&
        types_example "$1" setup/installing-without-installer-2 </dev/null >"$work/said" 2>&1 || ! cat "$work/said"
}
runs_nothing() { ! on "$1" pgrep -a '^rgkv'; }

step "the packages are built" types_in_clone setup/installing-without-installer-1
for i in 1 2 4; do
    step "apt installs them on kv$i" install_by_apt $i
    step "which has their programs" has_packages $i
done
cp "$packed"/bundle/*.tar.gz "$work/3/root/"
step "kv3 installs the bundle" types_example 3 setup/installing-bundle-by "s/x86_64/$(uname -m)/g"
step "and has its programs" has_bundle 3
step "no service has started" all runs_nothing

# ---- the cluster; kv3 is the small machine of rgkv-install(7) ----

for i in 1 2; do step "kv$i names the controllers" types_example $i setup/set-up-cluster-1; done
step "kv3 names them, and avoids leading" types_example 3 install/two-machines-small
step "the first node starts, and its secret is copied" types_example 1 setup/set-up-cluster-2
for i in 2 3 4; do step "kv$i has the secret" cmp "$work"/{1,$i}/root/etc/rgkvfs/key; done
for i in 2 3; do step "node $i starts" types_line $i setup/set-up-cluster-2 systemctl; done
for i in 1 2 3; do step "kv$i mounts" types_example $i setup/set-up-cluster-3; done
step "the group joins" test "$(types_example 1 setup/set-up-cluster-4)" = ok
step "kv1 writes" greet 1
for i in 2 3; do step "kv$i reads" reads_greeting $i; done
step "the cluster is healthy" gets_healthy
step "the status" runs rgkvfs status --verbose
step "names the small machine" said "10.0.0.3:7400 avoids leading"

# ---- a machine is refused ----

# is_refused KEY_FILE: kv4 cannot mount with that file, and the message names it.
is_refused() {
    ! on 4 timeout 60 rgkvfs 10.0.0.1,10.0.0.2,10.0.0.3 /mnt/try -o "key=$1" >"$work/said" 2>&1 && said "$1"
}
on 4 sh -ec 'mkdir /mnt/try /mnt/kv; rm /etc/rgkvfs/key
    systemd-run -q --unit other rgkvd --listen 127.0.0.1 --controllers 127.0.0.1 --data /other --key /etc/rgkvfs/key'
step "kv4 has the secret of another cluster" wait_until 60 on 4 test -s /etc/rgkvfs/key
on 4 systemctl stop other
step "and is refused" is_refused /etc/rgkvfs/key
step "it gets the right one" types_example 1 security/machine-refused
step "and its settings" types_line 4 setup/set-up-cluster-3 /etc/default/rgkvfs
step "it mounts by the unit" types_example 4 rgkvfs/systemd
step "which is enabled" on 4 systemctl -q is-enabled rgkvfs@mnt-kv
step "kv4 reads" reads_greeting 4

# ---- the secret was stolen ----

details_say() { on 1 grep -F "$1" /mnt/kv/.ctrl/details; }
on 4 cp -p /etc/rgkvfs/key /root/stolen
step "the stolen secret works" on 4 sh -ec 'rgkvfs 10.0.0.1 /mnt/try -o key=/root/stolen; umount /mnt/try'
step "a program on kv4 keeps a file open" start_writer /mnt/kv 4
step "a new secret is made and copied" types_example 1 security/cluster-secret-stolen-1
for i in 1 2 3; do
    step "node $i restarts" on $i systemctl restart rgkvd
    step "the cluster is healthy" gets_healthy
done
step "all nodes have the new secret" wait_until 60 details_say "all nodes that answer have the new key of the cluster"
step "the old one is revoked" types_example 1 security/cluster-secret-stolen-2
step "the stolen secret is refused" is_refused /root/stolen
step "no write has failed" writers_end_well
step "all machines read" all reads_greeting

# ---- members by hand ----

members() { on 1 cat "/mnt/kv/.ctrl/groups/$1/members"; }
# member_id GROUP MACHINE
member_id() { members "$1" | awk -v address="addr=10.0.0.$2:7400" '$2 == address { print $1 }'; }
# has_members GROUP MACHINE…: exactly these machines vote, and no change is under way.
has_members() {
    [ "$(members "$1" | sed -E '/change=/!s/.* addr=10.0.0.(.):.* state=(leader|follower) .*/\1/' | sort | xargs)" = \
        "${*:2}" ]
}
is_silent() { members "$1" | grep "addr=10.0.0.3:.* state=silent"; }

on 4 rm -r /etc/rgkvfs
step "kv4 gets the secret" types_line 1 groups/replacing-machine-group-1 scp
step "and starts a node" types_example 4 groups/replacing-machine-group-1 /^scp/d
step "the node is added to group 101" types_example 1 groups/changing-members-by
step "which then has four members" wait_until 90 has_members 101 1 2 3 4
on 1 sh -c "echo remove $(member_id 101 4) >/mnt/kv/.ctrl/groups/101/members"
step "it is removed again" wait_until 90 has_members 101 1 2 3

step "kv3 uninstalls its bundle" types_example 3 uninstall/uninstall-one-machine
step "none of its files is left" has_no_file_of_bundle 3
step "but the data" on 3 test -s /var/lib/rgkv/manifest
halt 3
for group in 101 ctl; do step "group $group misses kv3" wait_until 60 is_silent $group; done
step "kv4 replaces it" types_example 1 groups/replacing-machine-group-2 \
    "1s/ 1002 / $(member_id 101 3) /; 2s/ 3 / $(member_id ctl 3) /"
for group in 101 ctl; do step "in group $group" wait_until 90 has_members $group 1 2 4; done
step "the cluster is healthy" gets_healthy

# ---- all addresses change ----

step "kv2 mounts through /etc/fstab" on 2 sh -ec 'systemctl -q disable --now rgkvfs@mnt-kv
    echo 10.0.0.1,10.0.0.2,10.0.0.3 /mnt/kv rgkvfs _netdev,nofail 0 0 >/etc/fstab
    systemctl daemon-reload; mount /mnt/kv'
for i in 1 2 4; do set_address $i 10.1.0.$i; done
for i in 1 2 4; do step "kv$i gets the new settings" types_example $i recovery/addresses-changed-1; done
for i in 1 4; do step "kv$i restarts its unit" types_line $i recovery/addresses-changed-3 rgkvfs@mnt-kv; done
step "kv2 mounts again" types_line 2 recovery/addresses-changed-3 umount
step "the cluster is healthy" gets_healthy
step "at the new addresses" test "$(members 101 | grep -c ' addr=10\.1\.0\.')" = 3
for i in 1 2 4; do step "kv$i reads" reads_greeting $i; done
echo PASS
