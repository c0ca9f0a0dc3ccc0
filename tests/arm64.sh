#!/bin/bash
# Cross-builds for arm64, and runs the result under emulation. `make check-long` runs it.
#
#   tests/arm64.sh [sim | data | unit | 4k | 16k]…      default: all of them, in this order
#
#   sim      the simulator's seeds in SEEDS (default 1..8), under qemu-user
#   data     data directories go from one processor to the other (tests/tools/other-processor.sh)
#   unit     the unit tests, in their short form, under qemu-user
#   4k, 16k  the mount's tests that depend on the page size, on a kernel with such pages (tests/vm.sh)
#
# The build is that of `make bundles`, in cross/ in the build directory. The emulator has the memory order of this
# machine, so it finds no missing barriers. Exit 77: skipped, with a reason.
set -euo pipefail
source=$(cd "$(dirname "$0")/.." && pwd)
[ -n "${top_builddir:-}" ] || [ -x rgkvd ] || export top_builddir=$source/.build/dev
. "$source/tests/lib/arm64-lib.sh"
native=$(realpath "${top_builddir:-.}")
cross=$native/cross
root=$cross/sysroot
export QEMU_LD_PREFIX=$root QEMU_CPU=cortex-a72 # The processor of a Raspberry Pi 4.
unset MAKEFLAGS MFLAGS TESTS # Those of `make check` are not meant for the other build directory.

step_sim() {
    arm64_build "$native" rgkv-sim
    qemu-aarch64 "$cross/build/rgkv-sim" --seeds "${SEEDS:-1..8}" --seconds 6
}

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
    make -s -C "$cross/build" -j"${JOBS:-$(nproc)}" check-unit LOG_COMPILER=qemu-aarch64 unit_tests="$names"
}

# The smoke tests, and those of mappings, direct I/O, holes, short writes and extent reads.
test_mount() (
    cd "$source"
    top_builddir=$native bash tests/vm.sh --kernel "arm64-$1" tests/smoke/*.sh volume-mapped refused-pages lock-across \
        lmdb direct holes fallocate staging buffered-writes errors-reach one-version volume-calls volume-extent-reads \
        local-reads page-size
)
step_4k() { test_mount 4k; }
step_16k() { test_mount 16k; }

[ $# != 0 ] || set -- sim data unit 4k 16k
for step; do declare -F "step_$step" >/dev/null || { sed -n '4s/^# */usage: /p' "$0" >&2 && exit 2; }; done
reason=$(arm64_is_available) || { echo "SKIP: $reason" && exit 77; }
arm64_build "$native"
for step; do
    echo "== $step"
    "step_$step"
done
