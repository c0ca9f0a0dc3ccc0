#!/bin/bash
# Runs the recipes of the manual that need other programs, on three systems with systemd.
# It installs Caddy, cryptsetup, ufw and firewalld there.
set -euo pipefail
build=$(realpath "${top_builddir:-.build/dev}")
if [ -z "${RGKVFS_DEBS:-}" ] && [ "$(id -u)" = 0 ]; then # The machines cannot download.
    RGKVFS_DEBS=$(mktemp -d)
    export RGKVFS_DEBS
    trap 'rm -rf "$RGKVFS_DEBS"' EXIT
    download() {
        mkdir "$RGKVFS_DEBS/$1"
        apt-get install -qq -y --download-only --no-install-recommends -o Debug::NoLocking=1 \
            -o APT::Sandbox::User=root -o "Dir::Cache::archives=$RGKVFS_DEBS/$1" "$@"
    }
    download caddy cryptsetup-bin openssl
    download ufw
    download firewalld
    bash "$0"
    exit
fi
. "$(dirname "$0")/../lib/distros-lib.sh"
. "$(dirname "$0")/../lib/podman-lib.sh"
distros_start debian12 debian12 debian12
step "make install" install_build "$build"
# install_packages DIRECTORY MACHINE
install_packages() {
    cp -r "$RGKVFS_DEBS/$1" "$work/$2/root/root/"
    on "$2" find "/root/$1" -name '*.deb' -exec dpkg --no-triggers -i {} + >"$work/dpkg" 2>&1 ||
        { tail "$work/dpkg"; return 1; }
}
step "the programs are installed" all install_packages caddy

# ---- from one node to three ----

step "a cluster of one node" on 1 sh -ec '
    echo RGKVD_OPTIONS=\"--controllers 10.0.0.1\" >/etc/default/rgkvd
    printf "RGKVFS_CONTROLLERS=10.0.0.1\nRGKVFS_OPTIONS=allow_other\n" >/etc/default/rgkvfs
    mkdir -p /mnt/kv && chattr +i /mnt/kv && systemctl enable --now rgkvd rgkvfs@mnt-kv
    rgkvfs join 101 10.0.0.1 && cat /mnt/kv/.ctrl/settled && head -c 20M /dev/urandom >/mnt/kv/large'
sum=$(on 1 cksum /mnt/kv/large)
on 1 sh -ec 'n=0; until [ -e /run/grown ]; do echo $((n += 1)) >>/mnt/kv/count; sleep 0.02; done' &
appender=$!
step "the secret is copied" types_example 1 groups/from-one-node-1
for i in 2 3; do step "node $i starts" types_example $i groups/from-one-node-2; done
step "they become members" types_example 1 groups/from-one-node-3
on 1 touch /run/grown
step "a program that appended meanwhile saw no error" wait $appender
for i in 2 3; do step "machine $i mounts" types_example $i setup/set-up-cluster-3; done
halt 1
step "the files outlive the first machine" test "$(on 2 cksum /mnt/kv/large)" = "$sum"
step "with every line once" on 3 awk '$0 != NR { exit 1 } END { exit !NR }' /mnt/kv/count
boot 1
step "the first machine is back" wait_until 90 on 1 test -e /mnt/kv/large

# ---- podman ----

for i in 1 2; do
    step "podman has an image on $i" podman_prepare $i
    step "podman starts after the mount on $i" types_example $i services/start-after-mount
    step "a volume on $i" types_example $i containers/bind-directory-into
done
has_lines() { [ "$(on "$1" podman exec "$2" cat "$3" | xargs)" = "$4" ]; }
step "both containers have written to it" has_lines 1 app /data/log "hello hello"
step "it has no .ctrl" on 1 podman exec app test ! -e /data/.ctrl -a ! -e /data/../.ctrl

crash() { on "$1" systemctl kill --signal KILL --kill-whom main "$2"; }
dead() { [[ $(on 2 podman exec app cat /data/log 2>&1) == *"not connected"* ]]; }
step "a volume with its own mount" types_example 2 containers/bind-survives-crash
step "it has no .ctrl either" on 2 podman exec web sh -c 'echo one >/vol/data/log && test ! -e /vol/data/.ctrl'
crash 2 rgkvfs@mnt-web-data
crash 2 rgkvfs@mnt-kv
step "it returns after a crash" wait_until 60 on 2 podman exec web sh -c 'echo two >>/vol/data/log'
step "with its files" has_lines 2 web /vol/data/log "one two"
step "the other mount returns" wait_until 60 on 2 test -e /mnt/kv/large
step "but the plain volume does not, as the manual says" dead

# ---- Caddy ----

serial() {
    on "$1" sh -c "openssl s_client -connect 127.0.0.1:443 -servername $2 </dev/null 2>/dev/null |
        openssl x509 -noout -serial"
}
same_certificate() { local one; one=$(serial 1 "$1") && [ "$one" = "$(serial 2 "$1")" ]; }
site() { printf '%s {\n\ttls internal\n\trespond hello\n}\n' "$2" >>"$work/$1/root/etc/caddy/Caddyfile"; }
for i in 1 2; do
    site $i one.test
    step "Caddy starts after the mount on $i" types_example $i services/start-after-mount s/=podman-restart/=caddy/
    step "and stores on it" types_example $i recipes/certificates-caddy-several
done
step "both serve the same certificate" wait_until 30 same_certificate one.test
for i in 1 2; do site $i two.test; done
on 1 systemctl reload caddy &
on 2 systemctl reload caddy
wait $!
step "also for a name that both get at once" wait_until 30 same_certificate two.test

# ---- a power cut ----

mount_waits() { [ "$(on 1 systemctl show -P StatusText rgkvfs@mnt-kv)" = "waiting for the cluster" ]; }
all halt
boot 1
step "alone, a machine waits for its mount" wait_until 120 mount_waits
boot 2 && boot 3
step "with the others, its container gets the volume" wait_until 120 has_lines 1 app /data/log "hello hello"
step "and Caddy its certificates" wait_until 120 same_certificate one.test

# ---- firewalls ----

# connects_to MACHINE: the next machine opens a new connection to its node.
connects_to() { on $(($1 % 3 + 1)) timeout 3 bash -c ": </dev/tcp/10.0.0.$1/7400"; }
is_closed() { ! connects_to "$1"; }
# ufw would change the settings of this system's kernel.
start_ufw() {
    install_packages ufw 1 && on 1 sh -ec 'sed -i /^IPT_SYSCTL=/d /etc/default/ufw; ufw --force enable'
}
start_firewalld() {
    install_packages firewalld 2 && on 2 sh -ec 'systemctl reload dbus; systemctl start firewalld; firewall-cmd --state'
}
start_nft() {
    on 3 nft 'add table inet filter; add chain inet filter input { type filter hook input priority 0; }
        add rule inet filter input iif lo accept; add rule inet filter input ct state established,related accept
        add rule inet filter input drop'
}
# opens_port MACHINE FIREWALL COMMAND
opens_port() {
    step "machine $1 is reachable" wait_until 60 connects_to "$1"
    step "it starts $2" "start_$2"
    step "which closes the port" wait_until 30 is_closed "$1"
    step "the manual's line for $2" types_line "$1" install/firewalls "$3"
    step "opens it" wait_until 30 connects_to "$1"
}
opens_port 1 ufw ufw
opens_port 2 firewalld firewall-cmd
opens_port 3 nft "nft insert"
step "the cluster is healthy behind the three firewalls" wait_until 120 is_sound 1

# ---- LUKS, as far as it goes without device-mapper ----

luks=$(example disks/encryption-rest | sed '/cryptsetup open/,$d')
on 3 truncate -s 32M /dev/sdb
step "the disk is formatted and declared" on 3 bash -ec "$luks" <<<passphrase
on 3 sh -ec 'echo "/srv/rgkv /var/lib/private/rgkv none bind,nofail 0 0" >>/etc/fstab; systemctl daemon-reload'
needs_unlocking() {
    on 3 systemctl restart rgkvd && on 3 systemctl status rgkvd | grep -F "/srv is not mounted" >/dev/null &&
        on 3 systemctl list-dependencies --all --plain srv.mount | grep -F systemd-cryptsetup@rgkv >/dev/null
}
step "the node then depends on its unlocking" needs_unlocking
echo "recipes-programs: all done"
