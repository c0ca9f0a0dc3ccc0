#!/bin/sh
# Installs what building and testing needs (Debian, Ubuntu; as root); does nothing if all of it is there. Elsewhere it says what is needed.
#
#   tests/packages.sh [--build-only | --pack | --basic | --vm | --arm64]
#
# The options: only for building; for packing as well; for the quick tests as well; only for tests/vm.sh; only for tests/arm64.sh.
set -eu
packages="gcc make autoconf automake pkg-config libc6-dev libfuse3-dev fuse3 libuv1-dev libtpl-dev librocksdb-dev
 uthash-dev libxxhash-dev libssl-dev libjansson-dev libmicrohttpd-dev lowdown"
pack_packages="dpkg-dev patchelf" # for `make deb` and `make bundle`
driver_packages="libnghttp2-dev libprotobuf-c-dev protobuf-c-compiler" # configure leaves rgkvfs-csi out without them.
basic_packages="libcmocka-dev python3 procps iproute2 man-db git xz-utils"
test_packages="$pack_packages openssh-server sudo lintian debootstrap rsync vim sqlite3 patch perl nftables systemd e2fsprogs
 restic borgbackup strace subversion python3-certbot python3-lmdb clang-format clang-tidy shellcheck pyflakes3 mypy curl chromium
 inotify-tools attr acl libcap2-bin postgresql mariadb-server redis-server podman crun busybox-static xfsprogs btrfs-progs"
case ${1:-} in
--build-only) want=$packages && [ "$(id -u)" != 0 ] || want="$packages $driver_packages" ;;
--pack) want="$packages $driver_packages $pack_packages" ;;
--basic) want="$packages $driver_packages $basic_packages" ;;
--vm) want="qemu-system-x86 busybox-static cpio kmod xz-utils" ;;
--arm64) want="gcc-aarch64-linux-gnu libc6-dev-arm64-cross qemu-user" ;;
*) want="$packages $driver_packages $basic_packages $test_packages" ;;
esac
if ! command -v apt-get >/dev/null; then
    command -v gcc >/dev/null && command -v pkg-config >/dev/null && pkg-config --exists fuse3 libuv libxxhash openssl && exit 0
    cat >&2 <<'TEXT'
There is no apt here. These are needed, with their headers: a C compiler, make, autoconf, automake, pkg-config, libfuse 3.14 or newer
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
export DEBIAN_FRONTEND=noninteractive
# The tests start their own database servers, so the installation must start none.
policy=/usr/sbin/policy-rc.d
if [ ! -e $policy ]; then
    trap 'rm -f $policy' EXIT
    trap 'exit 130' INT TERM
    printf '#!/bin/sh\nexit 101\n' >$policy
    chmod 755 $policy
fi
apt-get update -q >/dev/null
installed() { dpkg-query -W -f '${db:Status-Status} ${binary:Package}\n' | sed -n 's/^installed //p'; }
before=$(installed)
case ${1:-} in --build-only | --pack) ;; *) exec >/dev/null ;; esac # fuse/build.sh shows the progress.
# shellcheck disable=SC2086
apt-get install -q -y --no-install-recommends $missing

# Nor may the next boot start one. The units of systemd itself stay as they are.
command -v systemctl >/dev/null || exit 0
for unit in $(installed | grep -vxF "$before" | grep -v '^systemd' | xargs -r dpkg -L |
    sed -nE 's,^(/usr)?/lib/systemd/system/([^/@]*\.(service|socket|timer|path))$,\2,p'); do
    [ "$(systemctl is-enabled "$unit" 2>/dev/null)" != enabled ] || systemctl -q disable "$unit"
done
