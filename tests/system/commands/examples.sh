#!/bin/bash
# Runs the sections "Examples" of the manual as they stand, on the cluster that they start. In the test's namespaces,
# their ports, /mnt, /var/lib, /etc/fstab and /usr/sbin are its own. A block that fails is printed.
. "${top_srcdir:-.}/tests/lib/own-net.sh"
. "${top_srcdir:-.}/tests/lib/lib.sh" || exit 1
. "$top_srcdir/tests/lib/run-examples-lib.sh" || exit 1
ip link set lo up || skip "no loopback"
limit 120

mkdir "$work/bin" "$work/layer" "$work/home"
overlay() {
    local layer=$work/layer/${1##*/}
    mkdir "$layer" "$layer.work" && mount -t overlay overlay -o "lowerdir=$1,upperdir=$layer,workdir=$layer.work" "$1"
}
mount -t tmpfs tmpfs "$work/layer" && overlay /usr/sbin && overlay /etc &&
    mount -t tmpfs tmpfs /mnt && mount -t tmpfs tmpfs /var/lib || skip "no layers over system directories"
: >/etc/fstab
ln -sf "$rgkvfs" /usr/sbin/mount.rgkvfs
ln -s "$rgkvfs" "$work/bin/rgkvfs"
ln -s "$rgkvd" "$work/bin/rgkvd"
export PATH=$work/bin:$PATH HOME=$work/home XDG_DATA_HOME=
unset XDG_DATA_HOME
mkdir -p /mnt/kv /var/lib/rgkv

# types NAME [SED]: runs the example, and keeps its output for `printed`.
types() {
    checks=$((checks + 1))
    run_example "$@" >"$work/out" 2>&1 || fail "$1 fails: $(example "$1"; tail -n 5 "$work/out")"
}
printed() { grep -qE -- "$1" "$work/out" || { head -n 40 "$work/out"; return 1; }; }
unmounted() { ! mountpoint -q "$1"; }
# Prints the options of a mount point before the example unmounts it.
with_options='s,^umount \(.*\),cat \1/.ctrl/mount/options; &,'

first() { sed -n 's/^## //p' "$top_srcdir/man/$1.md" | grep -vx Synopsis | head -n 1; }
for page in rgkvd.8 rgkvfs.8 rgkvfs-ctrl.5 rgkv.7; do
    check_same "the examples come first in $page" "$(first "$page")" Examples
done

# ---- nodes and mounts ----

# The nodes start in this shell, because they stay.
while read -r command; do
    [[ $command == *"&" ]] || { must eval "$command"; continue; }
    eval "${command%&} >>'$work/nodes.log' 2>&1 </dev/null &"
    node_pid[$((++n_nodes))]=$!
    echo $! >>"$work/pids"
done < <(example rgkvd/examples-1 && example rgkvd/examples-2)
check_same "rgkvd(8) starts four nodes" "$n_nodes" 4
for port in 7401 7402 7403 7404; do
    wait_until 20 grep "^rgkvd: ready on 127.0.0.1:$port" "$work/nodes.log" ||
        die "no node is ready at $port: $(cat "$work/nodes.log")"
done

types rgkvfs/examples-1
check "the private store is unmounted" unmounted /mnt/kv
must rgkvfs /mnt/kv
check_same "its data stays for the next mount" "$(cat /mnt/kv/greeting)" hello
must umount /mnt/kv
types rgkvfs/examples-2
check "the cluster answers" printed '^ctl ok$'
types rgkvfs/examples-3 "$with_options"
check "mount(8) passes its options" printed '^timeout 10$'
check "fstab has mounted the cluster, with its own options" grep -qx 'timeout hard' /mnt/kv/.ctrl/mount/options

types rgkvfs-ctrl/examples-1
check "the group is ready" printed '^ok$'
check_same "its members are listed" "$(grep -c '^100[012] addr=127.0.0.1:740[123] ' "$work/out")" 3

types rgkvfs/examples-4 "s,^rgkvfs.*,touch /mnt/kv/projects/alpha/plan; &; ls /mnt/alpha,; $with_options"
check "one directory was mounted" printed '^plan$'
check "read-only" printed '^ro 1$'
types rgkvfs/examples-5
check "the command has run under the lock" printed '^only here$'
check "which has a file" test -f /mnt/kv/jobs/backup.lock

# ---- files, transactions, quotas and volumes ----

types rgkv/examples
check_same "rgkv(7) prints the value, and gets the lock" "$(xargs <"$work/out")" "hello mine"
check_same "rgkv(7) did what it says" "$(cat /mnt/kv/greeting /mnt/kv/log /mnt/kv/app/old/config | xargs)" \
    "hello line v1"
for name in txn/examples-1 txn/examples-2 txn/examples-3 txn/examples-4; do types $name; done
check_same "rgkv-txn(7) did what it says" "$(cd /mnt/kv/shop && cat log config orders owner | tr '\n' ' ')" \
    "order 1 blue 1 1me"

types quota/examples-1
check "rgkv-quota(7) has read the usage" printed '^user.rgkv.bytes="0"$'
check_fails "and has removed the quota" getfattr -n user.rgkv.max /mnt/kv/photos
types quota/examples-2
check "the list shows the other quota" printed '^photos .* 500 GiB'

types volumes/examples
check "rgkv-volumes(7) has listed its owner" printed "^db  *$(uname -n) "
check_same "rgkv-volumes(7) has stored the file" "$(cat /mnt/kv/db/greeting)" hello

# ---- expiry ----

types expiry/examples-1
check "rgkv-expiry(7) has read the TTL" printed '^user.rgkv.ttl="30"$'
check "and the seconds that are left" printed '^user.rgkv.remaining="[0-9]'
check_fails "and has cancelled the expiry" getfattr -n user.rgkv.ttl /mnt/kv/session
timeout 60 bash -ec "$(example expiry/examples-2)" & # It ends only by a signal.
discovery=$!
servers_are() { [ "$(sort ~/servers | xargs)" = "$1" ]; }
check "rgkv-expiry(7): a server is found" wait_until 30 servers_are 10.0.0.5:8080
mkdir /mnt/other && rgkvfs 127.0.0.1:7401 /mnt/other
types expiry/examples-3 s,/mnt/kv,/mnt/other,
check "rgkv-expiry(7): another mount registers" printed '^/web/second .* type=ephemeral +state=owned'
check "rgkv-expiry(7): its server is found" wait_until 30 servers_are "10.0.0.5:8080 10.0.0.6:8080"
umount /mnt/other
check "rgkv-expiry(7): and goes with its mount" wait_until 30 servers_are 10.0.0.5:8080
kill $discovery
wait $discovery
watch_has_ended() { ! pgrep -g $discovery -r D,R,S; }
check "rgkv-expiry(7): the watch ends" wait_until 10 watch_has_ended

# ---- groups and members ----

types rgkvfs-ctrl/examples-2 's,^echo 102 > ,grep "^shard 3 " /mnt/kv/.ctrl/config; &,'
check_same "the shards settle three times" "$(grep -cx ok "$work/out")" 3
check "shard 3 was in the second group" printed '^shard 3 102$'
check "that group has left" no_match '^group 102' /mnt/kv/.ctrl/config
types rgkvfs-ctrl/examples-3
is_replaced() {
    local members=/mnt/kv/.ctrl/groups/$1/members
    grep -q 127.0.0.1:7404 "$members" && no_match 127.0.0.1:7403 "$members"
}
for group in 101 ctl; do check "the member of $group is replaced" wait_until 30 is_replaced $group; done
check_same "nothing was lost by it" "$(cat /mnt/kv/greeting)" hello
types rgkvfs-ctrl/examples-4
check "the metrics are shown" printed '^rgkv_cluster_state '
check "and the health" printed '^ok$'
umount /mnt/kv
check "the mount ends" wait_until 10 unmounted /mnt/kv
for pid in "${node_pid[@]}"; do kill -KILL "$pid"; wait "$pid" 2>/dev/null; done
umount /var/lib /mnt /etc /usr/sbin
umount "$work/layer"
done_testing
