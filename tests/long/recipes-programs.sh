#!/bin/bash
# Runs the recipes of the manual that need other programs, on three systems with systemd.
# It installs Caddy and cryptsetup there.
set -euo pipefail
build=$(realpath "${top_builddir:-.build/dev}")
if [ -z "${RGKVFS_DEBS:-}" ] && [ "$(id -u)" = 0 ]; then # The machines cannot download.
    RGKVFS_DEBS=$(mktemp -d)
    export RGKVFS_DEBS
    trap 'rm -rf "$RGKVFS_DEBS"' EXIT
    apt-get install -qq -y --download-only --no-install-recommends -o Debug::NoLocking=1 -o APT::Sandbox::User=root \
        -o "Dir::Cache::archives=$RGKVFS_DEBS" caddy cryptsetup-bin openssl
    bash "$0"
    exit
fi
. "$(dirname "$0")/../lib/machines-lib.sh"
. "$(dirname "$0")/../lib/podman-lib.sh"
machines_start
step "make install" install_build "$build"
install_packages() {
    cp -r "$RGKVFS_DEBS" "$work/$1/root/root/debs"
    on "$1" find /root/debs -name '*.deb' -exec dpkg --no-triggers -i {} + >"$work/dpkg" 2>&1 ||
        { tail "$work/dpkg"; return 1; }
}
step "the programs are installed" all install_packages

# ---- from one node to three ----

step "a cluster of one node" on 1 sh -ec '
    echo RGKVD_OPTIONS=\"--controllers 10.0.0.1\" >/etc/default/rgkvd
    printf "RGKVFS_CONTROLLERS=10.0.0.1\nRGKVFS_OPTIONS=allow_other\n" >/etc/default/rgkvfs
    mkdir -p /mnt/kv && chattr +i /mnt/kv && systemctl enable --now rgkvd rgkvfs@mnt-kv
    rgkvfs join 101 10.0.0.1 && cat /mnt/kv/.ctrl/settled && head -c 20M /dev/urandom >/mnt/kv/large'
sum=$(on 1 cksum /mnt/kv/large)
on 1 sh -ec 'n=0; until [ -e /run/grown ]; do echo $((n += 1)) >>/mnt/kv/count; sleep 0.02; done' &
appender=$!
for i in 2 3; do copy_key $i && step "node $i starts" types_example $i groups/from-one-node-2; done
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
