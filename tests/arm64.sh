#!/bin/bash
# Cross-builds for arm64, and runs the result under qemu-user. `make check-long` runs it.
#
#   tests/arm64.sh [sysroot | build | sim | data | unit]…      default: all of them, in this order
#
#   sysroot  unpacks Debian's arm64 libraries; the packages of this machine stay as they are
#   build    rgkvd, rgkvfs, the simulator and the unit tests, with ARM64_CFLAGS (default -O1)
#   sim      the seeds in SEEDS (default 1..8)
#   data     data directories go from one processor to the other (tests/tools/other-processor.sh)
#   unit     the unit tests, in their short form
#
# All files stay in arm64/ in the build directory. The emulator has the memory order of this machine, so it finds no
# missing barriers. Exit 77: skipped, with a reason.
set -euo pipefail
skip() { echo "SKIP: $*"; exit 77; }

source=$(cd "$(dirname "$0")/.." && pwd)
[ -n "${top_builddir:-}" ] || [ -x rgkvd ] || top_builddir=$source/.build/dev
native=$(realpath "${top_builddir:-.}")
cross=$native/arm64
root=$cross/sysroot
triplet=aarch64-linux-gnu
libraries="libc6-dev libfuse3-dev libuv1-dev libtpl-dev librocksdb-dev uthash-dev libxxhash-dev libssl-dev
 libjansson-dev libmicrohttpd-dev libcmocka-dev"
export QEMU_LD_PREFIX=$root QEMU_CPU=cortex-a72 # The processor of a Raspberry Pi 4.
unset MAKEFLAGS MFLAGS TESTS # Those of `make check` are not meant for the other build directory.

[ "$(uname -m)" = x86_64 ] || skip "this machine is no x86-64"
command -v apt-get >/dev/null || skip "the libraries come from Debian's packages, and there is no apt here"
sh "$source/tests/packages.sh" --arm64 || skip "the cross compiler and qemu cannot be installed"

apt_arm64() {
    apt-get -qq -o APT::Architecture=arm64 -o APT::Architectures=arm64 -o Dir::State="$cross/apt" \
        -o Dir::State::status=/dev/null -o Dir::Cache="$cross/apt" -o APT::Sandbox::User="$(id -un)" "$@"
}

step_sysroot() {
    local deb link
    [ "$(cat "$root/libraries" 2>/dev/null)" != "$libraries" ] || return 0
    rm -rf "$root" "$cross/apt"
    mkdir -p "$cross"/apt/{lists,archives}/partial "$root/usr/lib"
    ln -s usr/lib "$root/lib"
    apt_arm64 update
    # shellcheck disable=SC2086 # It is a list.
    apt_arm64 install -y --download-only --no-install-recommends $libraries
    for deb in "$cross"/apt/archives/*.deb; do
        dpkg-deb --fsys-tarfile "$deb" | tar -x -C "$root" --keep-directory-symlink --exclude='./etc'
    done
    find "$root" -lname '/*' | while read -r link; do ln -sfn "$root$(readlink "$link")" "$link"; done
    rm -rf "$cross/apt"
    echo "$libraries" >"$root/libraries"
}

cross_make() { make -s -C "$cross/build" -j"${JOBS:-$(nproc)}" "$@"; }

step_build() {
    mkdir -p "$cross/build"
    [ -e "$cross/build/Makefile" ] || (
        cd "$cross/build"
        "$source/configure" -q --host=$triplet CC="$triplet-gcc --sysroot=$root" CFLAGS="${ARM64_CFLAGS:--O1}" \
            LDFLAGS="-Wl,-rpath-link,$root/usr/lib/$triplet" \
            PKG_CONFIG="env PKG_CONFIG_SYSROOT_DIR=$root pkg-config" \
            PKG_CONFIG_LIBDIR="$root/usr/lib/$triplet/pkgconfig:$root/usr/share/pkgconfig"
    )
    cross_make rgkvd rgkvfs rgkv-sim
}

step_sim() { qemu-aarch64 "$cross/build/rgkv-sim" --seeds "${SEEDS:-1..8}" --seconds 6; }

step_data() {
    printf '#!/bin/sh\nexec qemu-aarch64 -L "%s" "%s" "$@"\n' "$root" "$cross/build/rgkvd" >"$cross/rgkvd"
    chmod +x "$cross/rgkvd"
    OTHER_RGKVD=$cross/rgkvd top_srcdir=$source top_builddir=$native bash "$source/tests/tools/other-processor.sh"
}

# test_rgkvd_process, test_table and test_table_files execute themselves again, which needs binfmt_misc.
# test_fuse_parts and test_server_memory_limit read /proc, which does not describe an emulated process.
# test_net_handshake needs NETLINK_SOCK_DIAG, which the emulator lacks.
step_unit() {
    local names unfit='rgkvd_process|table|table_files|fuse_parts|server_memory_limit|net_handshake'
    names=$(basename -s .c "$source"/tests/unit/*/test_*.c | grep -vxE "test_($unfit)" | xargs)
    unset RGKVFS_FULL
    cross_make check-unit LOG_COMPILER=qemu-aarch64 unit_tests="$names"
}

[ $# != 0 ] || set -- sysroot build sim data unit
for step; do
    declare -F "step_$step" >/dev/null || { sed -n '4s/^# */usage: /p' "$0" >&2; exit 2; }
    echo "== $step"
    "step_$step"
done
