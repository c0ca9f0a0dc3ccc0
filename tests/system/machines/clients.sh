#!/bin/bash
# The installer adds a machine and a client, as rgkv-machines(7) and rgkv-clients(7) describe. The client leaves the
# network and returns. Then rgkvfs is uninstalled, and its data is deleted, as in rgkv-uninstall(7).
set -euo pipefail
. "$(dirname "$0")/../../lib/install-lib.sh"
laptop=3
distros_start debian12 debian12 debian12
add_host_name 2 fourth
add_host_name $laptop laptop
step "kv1 has a clone" add_clone
for i in 1 2; do use_small_node $i; done
step "a cluster of one machine" installs --cluster /mnt/kv
step "gets a file" greet 1

# ---- another machine ----

step "a machine is added" installs_by machines/adding-machine-1 's,fourth,--data /srv/rgkv &,'
step "its data is where --data says" on 2 test -s /srv/rgkv/manifest
step "it receives a copy" wait_until 60 has_role 2 non-voter
step "and has the mount" reads_greeting 2

# ---- a client ----

secret=$(grep -om 1 '[^ ]\{32,\}' "$root/etc/rgkvfs/key")
has_secret() { grep -rqF "$secret" "$work/$1/root/etc/rgkvfs"; }
runs_node() { on "$1" pgrep -x rgkvd; }
fails() { ! "$@"; }

step "the laptop becomes a client" installs_by clients/mount-all-files
step "it reads" reads_greeting $laptop
step "and writes" on $laptop sh -c 'echo from the laptop >/mnt/kv/note'
step "for all machines" on 2 grep -qx "from the laptop" /mnt/kv/note
step "it runs no node" fails runs_node $laptop
step "its credential is named after its host" on 1 grep -qw "^kv$laptop" /mnt/kv/.ctrl/keys
step "the added machine has the secret" has_secret 2
step "and the laptop has not" fails has_secret $laptop
step "the laptop boots" eval "halt $laptop && power_on_with_sshd $laptop"
step "with its mount" wait_until 60 reads_greeting $laptop

# ---- the laptop leaves the network ----

leaves() { ip link set "v$laptop" nomaster; }
returns() { ip link set "v$laptop" master br0; }
call_waits() { on $laptop grep "$1" /mnt/kv/.ctrl/mount/inflight; }
times_out() {
    local status=0 since=$SECONDS
    on $laptop timeout 60 mkdir /mnt/kv/offline || status=$?
    [ $status = 1 ] && [ $((SECONDS - since)) -ge 10 ]
}

leaves
on $laptop mkdir /mnt/kv/patient &
caller=$!
step "with the default options a call waits" wait_until 30 call_waits patient
step "the cluster does not mind" is_sound 1
returns
step "the call succeeds after the return" wait $caller

step "the laptop gets a time-out" types_example $laptop clients/laptop-leaves-network
step "all users can still read" on $laptop runuser -u admin -- grep -qx hello /mnt/kv/greeting
leaves
step "a call now fails after 10 seconds" times_out
returns
step "the mount works again after the return" wait_until 60 on $laptop mkdir -p /mnt/kv/online

# ---- the end of the cluster ----

has_data() { on "$1" test -s /var/lib/rgkv/manifest; }
has_no_program() { ! on "$1" sh -c 'command -v rgkvd || command -v rgkvfs || pgrep -a "^rgkv(d|fs)$"'; }
has_no_file() {
    ! on "$1" find /var/lib/private/rgkv /etc/rgkvfs -mindepth 1 ! -name password | grep . && on "$1" test ! -e /mnt/kv
}

echo "of the backups" >"$root/etc/rgkvfs/password"
step "rgkvfs is uninstalled" types_in_clone uninstall/uninstall-cluster 's/second third/fourth laptop/'
step "no machine has the programs" all has_no_program
for i in 1 2; do
    step "kv$i keeps its data" has_data $i
    step "and the secret" has_secret $i
    step "until the manual deletes them" types_example $i uninstall/delete-data
    step "with the mount point" has_no_file $i
done
step "the directory of --data is empty, too" test -z "$(on 2 ls -A /srv/rgkv)"
step "the password stays" test -s "$root/etc/rgkvfs/password"
