#!/bin/bash
# fuse/install.sh with two machines of Debian and one that needs the bundle: it refuses before it changes anything, goes
# on after an interruption, shows no secret, and upgrades one node at a time. tests/long/install.sh has the long form.
set -euo pipefail
. "$(dirname "$0")/../../lib/install-lib.sh"
command -v nft >/dev/null || skip "there is no nft"
distros_start debian12 bare debian12
step "kv1 has a clone" add_clone
kv="/mnt/it's kv" data="/srv/it's data" password="an unguessed pa\$s'word"
setup=(--cluster "$kv" --data "$data")

# ---- refusals ----

for name in '-oProxyCommand=touch /root/ran' 'kv2;touch /root/ran' 'a;b' 'admin@-oProxyCommand=false'; do
    step "\"$name\" is wrong usage" ends_with 2 kv2 "$name"
done
step "and has run nothing" test ! -e "$root/root/ran" -a ! -e "$work/2/root/root/ran"

echo "10.0.0.2 stranger" >>"$root/etc/hosts"
on 1 mkdir -p "$kv/file"
on 2 sh -ec 'mount --bind /etc/hostname /dev/fuse; echo lxc >/run/systemd/container
    printf "#!/bin/sh\necho rgkvd 99.0.0\n" | install /dev/stdin /usr/local/sbin/rgkvd'
on 3 sh -ec 'mount -t tmpfs -o size=1M tmpfs /usr/local; mv /usr/bin/sudo /root'
step "one run has all refusals, and changes nothing" refuses "${setup[@]}" stranger asked@kv2 admin@kv3 kv2 kv3
step "an unknown host key" said "stranger: ssh cannot log in (Host key verification failed"
step "no terminal for a password" \
    said "asked@kv2: sudo refuses (sudo: a password is required), and there is no terminal"
step "no root" said "admin@kv3: the user is not root, and there is no sudo"
step "a mount point with files" said "kv1: the mount point $kv is not an empty directory"
step "no /dev/fuse" said "kv2: /dev/fuse cannot be opened"
step "the advice for LXC" said "kv2: Proxmox advises against FUSE"
step "a newer release" said "kv2: it has release 99.0.0, and this clone has the older $version"
step "no room" said "kv3: the file system of /usr/local has only 1 MiB free"
on 1 rm -r "$kv"
on 2 sh -ec 'umount /dev/fuse; echo other >/run/systemd/container; rm /usr/local/sbin/rgkvd'
on 3 sh -ec 'umount /usr/local; mv /root/sudo /usr/bin'

on 3 nft 'add table ip wall; add chain ip wall in { type filter hook input priority 0; }
    add rule ip wall in ip saddr 10.0.0.2 tcp dport 7400 reject with tcp reset'
step "a port that is closed in one direction changes nothing" refuses "${setup[@]}" kv2 kv3
step "the refusal names both machines" said "kv3: kv2 cannot connect to it at 10.0.0.3:7400. Open that TCP port"
step "and no other pair" test "$(grep -c 'cannot connect' "$work/said")" = 1
on 3 nft delete table ip wall

# ---- an installation with sudo ----

log_commands() {
    cp "$build/tests/tools/log_commands.so" "$work/$1/root/opt/" &&
        on "$1" install -m 666 /dev/null /dev/shm/commands &&
        echo /opt/log_commands.so >"$work/$1/root/etc/ld.so.preload"
}
answers=("$password")
usermod --prefix "$work/2/root" --password "$(openssl passwd -6 "$password")" asked
step "the machines log all command lines" all log_commands
step "Ctrl-C while kv2 installs" interrupt INT "kv2 install_bundle" 0.3 "${setup[@]}" admin@kv2 admin@kv3
step "the command then ends well, with a password for sudo" \
    on_terminal sh fuse/install.sh "${setup[@]}" asked@kv2 admin@kv3
step "it says how many machines may fail" said "1 machine may fail"
step "and the price of growth" said "no single machine holds all files"
step "which is on" test "$(on 3 rgkvfs grow "$kv")" = on
step "the cluster has three voters" gets_three_voters
step "Debian has the packages" eval 'has_packages 1 && has_packages 3'
step "and the other system has the bundle" has_bundle 2
step "no step is unfinished" all has_no_unfinished_step
step "the plug-in runs" all has_plugin
has_data() { on "$1" test -s "$data/manifest"; }
step "the data is where --data says" all has_data
echo hello | on 2 tee "$kv/greeting" >/dev/null
step "the machines share the mount point" test "$(on 3 cat "$kv/greeting")" = hello

# ---- secrets ----

records_of() { on "$1" cat /dev/shm/commands && on "$1" journalctl --all --no-pager; }
collect_records() { all records_of | cat - "$work/all-said" >"$work/records"; }
secret=$(grep -om 1 '[^ ]\{32,\}' "$root/etc/rgkvfs/key")
find_secrets() { grep -aF -e rgkv1- -e "$secret" -e "$password" "$work/records"; }
has_no_secret() { collect_records && ! find_secrets; }
step "no output, journal or command line has a token, the secret or the password" has_no_secret
for command in 'ssh -T ' 'sudo -k -S ' 'rgkvfs connect ' '/usr/local/sbin/rgkvd '; do
    step "although \"$command\" was logged" grep -aq "^$command" "$work/records"
done
on 1 true "$(on 1 rgkvfs token)"
on 2 true "$secret"
on 3 true "$password"
collect_records
step "the search finds all three if they are there" test "$(find_secrets | grep -c '^true ')" = 3
rm "$work"/[123]/root/etc/ld.so.preload

# ---- the same build again, and another one ----

keeps_daemons() { all daemons >"$work/before" && "$@" && all daemons | diff "$work/before" -; }
step "growth is turned off" on 1 rgkvfs grow off "$kv"
step "a second run restarts nothing" keeps_daemons installs "${setup[@]}" kv2 kv3
step "and skips each machine" test "$(grep -c 'has this build already' "$work/said")" = 3
step "and leaves growth off" test "$(on 1 rgkvfs grow "$kv")" = off
step "growth is turned on again" on 1 rgkvfs grow on "$kv"

step "the clone gets another build" use_build second
for i in 1 2; do step "a program on kv$i keeps a file open" start_writer "$kv" $i; done
on 3 systemctl stop rgkvd
state_of_kv1() { daemons 1 && on 1 md5sum /usr/sbin/rgkvd /usr/sbin/rgkvfs; }
before=$(state_of_kv1)
step "no upgrade begins while a node is down" ends_with 1 kv2
step "the reason is named" said "kv1: the cluster cannot spare this machine now"
step "with that node" said "10.0.0.3:7400"
step "and kv1 runs as before" test "$(state_of_kv1)" = "$before"
on 3 systemctl start rgkvd
step "the node returns" gets_three_voters

# Prints when the node began to stop and when it ran again. All machines have one clock.
downtime_of() {
    on "$1" systemctl show --value --property=Active{Exit,Enter}TimestampMonotonic rgkvd | sort -n | xargs
}
took_turns() {
    all downtime_of | sort -n | tr ' ' '\n' | sort -Cnu &&
        [ "$(grep -oE '^== kv.: upgrading|has caught up' "$work/said" | xargs)" = \
            "$(printf '== kv%s: upgrading has caught up\n' 1 2 3 | xargs)" ]
}
before=$(all mount_of)
step "now the upgrade goes through" installs kv2 kv3
step "one node at a time" took_turns
step "nodes and mounts run the new build" all runs_build second
step "the mounts are the same processes" test "$(all mount_of)" = "$before"
step "no write has failed" writers_end_well

# ---- the bundle ----

step "the bundle's mount maps its libraries" on 2 grep -q /usr/local/lib/rgkvfs/ "/proc/$(mount_of 2)/maps"
maps=$(on 2 rgkvfs lock "$kv/lock" -- cat /proc/self/maps)
step "a program under rgkvfs lock maps the system's" grep -q ' /usr/lib/.*/libc\.so' <<<"$maps"
step "and none of the bundle's" eval '! grep /usr/local/ <<<"$maps"'

on 2 mkdir /tmp/named
on 2 systemd-run -q --unit named rgkvd --listen kv2:7500 --controllers kv2:7500 --data /tmp/node
step "a node at a host name is mounted" wait_until 60 on 2 rgkvfs kv2:7500 /tmp/named
step "and is listed by that name" wait_until 60 on 2 grep '^kv2:7500 .* state=up ' /tmp/named/.ctrl/nodes
on 2 sh -ec 'umount /tmp/named; systemctl stop named'

step "the bundle is removed" on 2 sh /usr/local/lib/rgkvfs/bundle.sh remove
step "none of its files is left" has_no_file_of_bundle 2
step "the data and the settings stay" on 2 test -s "$data/manifest" -a -s /etc/default/rgkvd
cp -r "$unpacked" "$work/2/root/root/bundle"
step "the archive's script purges it" on 2 sh /root/bundle/bundle.sh purge
step "none of its files is left" has_no_file_of_bundle 2
step "nor a setting or an enabled unit" has_no_settings 2
step "the data and the secret stay" on 2 test -s "$data/manifest" -a -s /etc/rgkvfs/key
