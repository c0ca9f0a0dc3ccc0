#!/bin/sh
# Installs what building and testing needs (Debian, Ubuntu; as root); does nothing if all of it is there. Elsewhere it says what is needed.
#
#   tests/packages.sh [--build-only | --pack | --cross | --basic | --html | --vm | --guests | --nfs
#                      | --samba | --file-systems | --arm64]
#
# --build-only is for building, --pack also for packing, --cross also for the other processor's bundle, and --basic for
# building and the quick tests. --vm has only what tests/vm.sh needs, and --arm64 what the tests on arm64 need.
# --guests has what tests/long/guests.sh needs beyond --vm.
# --nfs and --samba install only those servers, for tests/long. --file-systems is for tests/long/file-systems.sh.
# --html has only what `make html` needs.
# --build-only, --pack and --cross print apt's output. The standard error gets only a few lines about a wait or a failure.
set -eu
packages="gcc make autoconf automake pkg-config libc6-dev libfuse3-dev fuse3 libuv1-dev libtpl-dev librocksdb-dev
 uthash-dev libxxhash-dev libssl-dev libjansson-dev libmicrohttpd-dev lowdown"
sh "$(dirname "$0")/../fuse/compiler.sh" >/dev/null && has_compiler=true || has_compiler=false
$has_compiler || packages="$packages clang-22"
pack_packages="dpkg-dev patchelf" # for `make deb` and `make bundle`
driver_packages="libnghttp2-dev libprotobuf-c-dev protobuf-c-compiler" # configure leaves rgkvfs-csi out without them.
case $(uname -m) in
aarch64) cross_packages="clang-22 gcc-x86-64-linux-gnu libc6-dev-amd64-cross" ;;
*) cross_packages="clang-22 gcc-aarch64-linux-gnu libc6-dev-arm64-cross" ;;
esac
basic_packages="libcmocka-dev python3 procps iproute2 man-db git xz-utils"
html_packages="python3-sphinx python3-myst-parser furo"
test_packages="$html_packages
 $pack_packages openssh-server sudo lintian debootstrap rsync vim sqlite3 patch perl nftables systemd e2fsprogs
 restic borgbackup strace subversion python3-certbot python3-lmdb clang-format clang-tidy-22 shellcheck pyflakes3 mypy curl chromium
 inotify-tools attr acl libcap2-bin postgresql mariadb-server redis-server podman crun busybox-static xfsprogs btrfs-progs
 jq iputils-arping etcd-server etcd-client prometheus prometheus-node-exporter
 nginx locales qemu-utils qemu-system-x86 python3-tdb tdb-tools mergerfs bindfs rsyslog clang-22 libclang-rt-22-dev"
case ${1:-} in
--build-only) want=$packages && [ "$(id -u)" != 0 ] || want="$packages $driver_packages" ;;
--pack) want="$packages $driver_packages $pack_packages" ;;
--cross) want="$packages $driver_packages $pack_packages $cross_packages" ;;
--basic) want="$packages $driver_packages $basic_packages" ;;
--html) want=$html_packages ;;
--vm) want="qemu-system-x86 busybox-static cpio kmod xz-utils" ;;
--guests) want="libvirt-daemon-system libvirt-clients virtinst qemu-utils systemd dbus openssh-server sudo openssl
 e2fsprogs attr" ;;
--file-systems) want="qemu-system-x86 busybox-static cpio kmod xz-utils e2fsprogs xfsprogs btrfs-progs f2fs-tools gcc make libelf1" ;;
--arm64) want="$pack_packages $cross_packages qemu-user qemu-system-arm debootstrap e2fsprogs cpio kmod xz-utils" ;;
--nfs) want="nfs-kernel-server" ;;
--samba) want="samba smbclient iputils-arping" ;;
*) want="$packages $driver_packages $basic_packages $test_packages" ;;
esac
if ! command -v apt-get >/dev/null; then
    $has_compiler && command -v pkg-config >/dev/null && pkg-config --exists fuse3 libuv libxxhash openssl && exit 0
    cat >&2 <<'TEXT'
There is no apt here. These are needed, with their headers: GCC 16 or clang 22, make, autoconf, automake, pkg-config, libfuse 3.14 or newer
and its fusermount3, libuv 1.44, RocksDB 7.8, OpenSSL 3, xxhash 0.8, uthash, tpl (troydhanson/tpl),
Jansson 2.14, libmicrohttpd 0.9.75, lowdown; for the CSI driver nghttp2 and protobuf-c; for the tests cmocka 1.1.
TEXT
    exit 1
fi
missing=
for p in $want; do
    dpkg-query -W -f '${Status}' "$p" 2>/dev/null | grep -q 'install ok installed' || missing="$missing $p"
done
[ -z "$missing" ] && exit 0
if [ "$(id -u)" != 0 ]; then
    echo "these packages are missing, and only root can install them:$missing" >&2
    exit 1
fi
# needrestart would restart the machine's services. The functions below read apt's English messages.
export DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1 LC_ALL=C
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
trap 'exit 130' HUP INT TERM

apt_said() { grep -qE "$1" "$work/output"; }
is_locked() { apt_said '^E: Could not get lock|^dpkg: error: .* locked by another process'; }

# Runs apt-get, and repeats it for half an hour while a lock is held. apt's own timeout covers only the locks of dpkg.
run_apt() {
    for try in $(seq 600); do
        rm -f "$work/failed"
        { apt-get -q -y "$@" 2>&1 || : >"$work/failed"; } | tee "$work/output" |
            grep --line-buffered -vE '^[EWN]: ' || true
        [ -e "$work/failed" ] || return 0
        is_locked || return 1
        holder=$(sed -n 's/^E: .* It is held by //p' "$work/output")
        [ $((try % 20)) != 1 ] || echo "Waiting for ${holder:-another program}, which holds a lock of apt or dpkg." >&2
        sleep 3
    done
    return 1
}

remedy() {
    if is_locked; then
        echo "Let the program that holds the lock finish"
    elif apt_said 'dpkg was interrupted|dpkg returned an error'; then
        echo "dpkg has unfinished work. As root, type: dpkg --configure -a"
    elif apt_said 'fix-broken'; then
        echo "Installed packages lack their dependencies. As root, type: apt-get --fix-broken install"
    elif apt_said 'remove is disabled'; then
        # shellcheck disable=SC2086
        conflicts=$(apt-get -s install --no-install-recommends $missing | awk '$1 == "Remv" { printf " %s", $2 }')
        echo "apt would have to remove:$conflicts. If you agree, type as root: apt-get install$missing"
    elif apt_said 'Unable to locate|no installation candidate|Failed to fetch'; then
        echo "No mirror supplies the packages. Check the network and apt's sources, until this works: apt-get update"
    else
        echo "To see the whole reason, type as root: apt-get install$missing"
    fi
}

fail() {
    echo "apt cannot install the packages that are needed:"
    grep -E '^(E|dpkg): ' "$work/output" | head -n 3 | sed 's/^/  /'
    remedy
    echo "Then repeat the command."
    exit 1
} >&2

# shellcheck disable=SC2086
install_missing() { run_apt install --no-install-recommends --no-remove $missing || fail; }

run_apt update >/dev/null || ! is_locked || fail # One broken source need not prevent the installation.
case ${1:-} in --build-only | --pack | --cross) install_missing && exit ;; esac

exec >/dev/null
run_apt check || fail # This waits for another installation, which the policy below must not affect.
# The tests start their own database servers, so the installation must start none.
policy=/usr/sbin/policy-rc.d
if [ ! -e $policy ]; then
    trap 'rm -rf "$work" $policy' EXIT
    printf '#!/bin/sh\nexit 101\n' >$policy
    chmod 755 $policy
fi
installed() { dpkg-query -W -f '${db:Status-Status} ${binary:Package}\n' | sed -n 's/^installed //p'; }
before=$(installed)
install_missing

# Nor may the next boot start one. The units of systemd itself stay as they are.
command -v systemctl >/dev/null || exit 0
for unit in $(installed | grep -vxF "$before" | grep -v '^systemd' | xargs -r dpkg -L |
    sed -nE 's,^(/usr)?/lib/systemd/system/([^/@]*\.(service|socket|timer|path))$,\2,p'); do
    [ "$(systemctl is-enabled "$unit" 2>/dev/null)" != enabled ] || systemctl -q disable "$unit"
done
