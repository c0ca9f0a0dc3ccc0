#!/bin/bash
# The checks of fuse/install.sh find what would fail later: addresses, ports and apt. The user can name the addresses.
set -euo pipefail
. "$(dirname "$0")/../../lib/install-lib.sh"
command -v nft >/dev/null || skip "there is no nft"
distros_start debian12 debian12 debian12
step "kv1 has a clone" add_clone
is_short() { [ "$(grep -cvE '^(Checking|Building) ' "$work/said")" -le "$1" ] || { cat "$work/said" && return 1; }; }

for options in --remove '--remove --cluster /mnt/kv kv2' '--rejoin kv2' '--address 10.0.0.1' '--replace kv2' \
    '--cluster /mnt/kv --address kv2=10.0.0.2' '--cluster /mnt/kv --address 10.0.0.2:7400' '--cluster /a --replace'; do
    # shellcheck disable=SC2086
    step "\"$options\" is wrong usage" ends_with 2 $options
done

# ---- apt ----

# edit_package MACHINE PACKAGE COMMAND: applies the command of sed to dpkg's record.
edit_package() { sed -i "/^Package: $2\$/,/^\$/{$3}" "$work/$1/root/var/lib/dpkg/status"; }
mend_packages() { cp /var/lib/dpkg/status "$work/$1/root/var/lib/dpkg/status"; }
use_mirror() { rm -f "$work/$1/root"/etc/apt/sources.list.d/* && echo "$2" >"$work/$1/root/etc/apt/sources.list"; }
edit_package 2 fuse3 's/^Package: .*/Package: fuse/'
edit_package 3 'libtpl\(0\|-dev\)' d
use_mirror 3 "deb [trusted=yes] copy:/opt/mirror ./"
step "hosts whose apt would fail are refused" refuses kv2 kv3
step "for the package fuse" said "kv2: rgkvfs needs the package fuse3, which replaces its package fuse"
step "and for a missing mirror" said "kv3: apt lacks packages that rgkvfs needs, and reaches no mirror"
step "each in one line" is_short 3

# offer_library FIELD: the mirror of kv3 gets an empty package of that library, whose files are still there.
offer_library() {
    local mirror=$work/3/root/opt/mirror
    mkdir -p "$mirror" "$work/empty/DEBIAN"
    printf '%s\n' "Package: libtpl0" "Version: 9" "Architecture: all" "Maintainer: rgkvfs" "Description: empty" "$1" \
        >"$work/empty/DEBIAN/control"
    dpkg-deb -b "$work/empty" "$mirror/libtpl0.deb" >/dev/null &&
        env -C "$mirror" dpkg-scanpackages . >"$mirror/Packages" 2>/dev/null
}
mend_packages 2
edit_package 2 patchelf 's/ok installed/ok half-configured/'
offer_library "Conflicts: patchelf"
step "so are these" refuses kv2 kv3
step "an unfinished dpkg" said "kv2: dpkg has not finished installing patchelf"
step "a conflict" said "kv3: apt would have to remove these packages for rgkvfs: patchelf."
mend_packages 2
offer_library "Section: libs"

# ---- addresses ----

# Each machine gets the NAT adapter of a virtual machine, and two more networks. ssh goes over IPv6.
add_networks() {
    printf '%s\n' "address add fd00::$1/64 dev eth0 nodad" "address add 172.16.0.$1/24 dev eth0" \
        'link add nat type veth peer name far' 'link set nat up' 'link set far up' \
        'address add 10.0.2.15/24 dev nat' 'route add default via 10.0.2.2' | ip -n "m$1" -batch -
}
all add_networks
printf 'fd00::%s kv%s\n' 1 1 2 2 3 3 >"$root/etc/hosts"
# close_port MACHINE MATCH
close_port() {
    on "$1" nft "add table inet wall; add chain inet wall in { type filter hook input priority 0; }
        add rule inet wall in $2 tcp dport 7400 reject with tcp reset"
}
open_port() { on "$1" nft delete table inet wall; }

close_port 3 ""
step "a closed port is found behind equal addresses" refuses --cluster /mnt/kv kv2 kv3
step "on the shared network" said "kv3: kv1, kv2 cannot connect to it at [fd00::3]:7400."
step "in one line" is_short 2
open_port 3
echo "10.0.0.1 /mnt/kv rgkvfs noauto 0 0" >"$work/2/root/etc/fstab"
step "equal and unknown addresses are refused" refuses --cluster /mnt/kv --address 10.0.2.15,10.9.9.9 kv2
step "the equal one is named" said "kv2: kv1 has the same address, 10.0.2.15."
step "and the unknown one" said "no named machine has 10.9.9.9"
step "so is a line in fstab for the mount point" said "kv2: /etc/fstab has a line for /mnt/kv"
: >"$work/2/root/etc/fstab"

# ---- the quick start ----

cp "$build"/rgkv{d,fs} "$root/opt/" && chmod 755 "$root/root"
step "root has a private store" runs sh -ec 'mkdir /mnt/kv; /opt/rgkvfs /mnt/kv; echo hello >/mnt/kv/greeting'
before_install=(runuser -u admin --)
step "a user does not build in root's clone" ends_with 1 --cluster /mnt/kv
step "and is told what to type" said "sudo chown -R admin $clone"
step "which is not to unmount" is_short 2
before_install=()

# ---- a cluster ----

on 3 hostname kv1
step "a cluster on a named network" installs --cluster /mnt/kv --address 172.16.0.0/24 kv3
step "uses that network" test "$(on 1 grep -c '^172\.16\.0\.[13]:7400 ' /mnt/kv/.ctrl/nodes)" = 2
step "and has the files of the private store" reads_greeting 3
step "apt has fetched new lists and the library" test "$(on 3 dpkg-query -W -f '${Version}' libtpl0)" = 9
step "equal host names get a warning" said "Warning for kv3: it has the same host name as kv1."

close_port 3 "ip saddr 172.16.0.2"
step "a new host must also reach a member that is not named" ends_with 1 --cluster /mnt/kv kv2
step "as the checks say" said "kv2: kv2 cannot connect to the cluster's machine at 172.16.0.3:7400."
open_port 3
close_port 3 "ip saddr 172.16.0.1 tcp flags == syn"
step "a closed port between members stops no upgrade" installs --cluster /mnt/kv --address 10.0.0.3 kv3
step "but is named" said "Warning for kv3: kv1 cannot connect to it at 172.16.0.3:7400."
step "like an address that comes too late" said "Note for kv3: --address has no effect"
