#!/bin/bash
# Runs tests of the mount on Debian's own kernels, in an emulated machine without a network. FUSE differs between
# kernels: in how sendfile arrives, in shared mappings, in idmapped mounts.
#
#   tests/vm.sh [--kernel SERIES]… [--real-time] [--disk IMAGE]… [--env NAME=VALUE]… [TEST…]
#
# SERIES is 6.1 or 6.12 (default: both). TEST is a name such as `basic`, or the path of a bash script relative to the
# top directory (default: the mount's tests of `make check`, in their short form). RGKVD and RGKVFS select other
# programs than those of the build directory. SERIES may also be arm64-4k or arm64-16k: an arm64 machine with pages of
# that size (tests/lib/arm64-lib.sh). It runs the cross build, ignores RGKVD and RGKVFS, and has its own /usr and /etc.
#
# The guest is root and sees /usr, /etc, the sources and the build directory of this machine, read only. Its clock
# counts instructions, one in each nanosecond, so neither the emulation nor the load of this machine makes a call time
# out. That is still a slow processor: the limits of tests/lib/lib.sh are multiplied by RGKVFS_TIME_FACTOR (default 5).
# With --real-time the guest has this machine's clock and runs several times faster, for tests without deadlines.
# Each raw IMAGE becomes a disk, from /dev/vda on. --env sets a variable for the tests. A test may load any file system
# with modprobe.
# The unpacked kernels stay in vm/ in the build directory, or in RGKVFS_KERNELS. GUEST_FULL=1 runs the long forms.
# Exit 77: skipped, with a reason. With CI=true a missing kernel and a skipped test are failures.
set -euo pipefail
skip() { echo "SKIP: $*"; exit 77; }
die() { echo "FATAL: $*"; exit 1; }

source=$(cd "$(dirname "$0")/.." && pwd)
[ -n "${top_builddir:-}" ] || [ -x rgkvd ] || top_builddir=$source/.build/dev
build=$(realpath "${top_builddir:-.}")
rgkvd=${RGKVD:-$build/rgkvd}
rgkvfs=${RGKVFS:-$build/rgkvfs}
. "$source/tests/lib/arm64-lib.sh"

kernels=() clock=(-icount shift=0) disks=() variables=()
while :; do
    case ${1:-} in
    --kernel) kernels+=("${2:?}") && shift ;;
    --real-time) clock=() ;;
    --disk) disks+=(-drive "file=${2:?},format=raw,if=virtio,cache=unsafe") && shift ;;
    --env) variables+=("${2:?}") && shift ;;
    *) break ;;
    esac
    shift
done
[ ${#kernels[@]} != 0 ] || kernels=(6.1 6.12)
tests=()
for name; do
    path=$name
    [ -f "$source/$path" ] || path=$(cd "$source" && find tests/smoke tests/system -name "${name%.sh}.sh" -print -quit)
    [ -f "$source/$path" ] || { echo "there is no $name"; sed -n '5s/^# */usage: /p' "$0"; exit 2; } >&2
    tests+=("$path")
done
# The scripts that need no more than one plain cluster test the mount itself. Two of them mount nothing, and need a
# configured build tree or the package database, which the guest lacks.
[ $# != 0 ] || mapfile -t tests < <(cd "$source" &&
    grep -lE 'tests/lib/(lib|cases-lib|volume-cases-lib|volume-twin-lib)\.sh' tests/smoke/*.sh tests/system/*/*.sh |
    grep -vE '/(make-install|same-build)\.sh$')

[ -x "$rgkvd" ] && [ -x "$rgkvfs" ] || die "rgkvd and rgkvfs are not built in $build"
[ "$(uname -m)" = x86_64 ] || skip "the guest runs the programs of this machine, which is no x86-64"
command -v apt-get >/dev/null || skip "the kernels come from Debian's packages, and there is no apt here"
sh "$source/tests/packages.sh" --vm || skip "qemu and its helpers cannot be installed"

work=$(mktemp -d)
qemu=
trap '[ -z "$qemu" ] || kill "$qemu" 2>/dev/null; rm -rf "$work"' EXIT
trap 'exit 1' INT TERM

# ---- the guest ----

write_init() {
    cat <<'INIT'
#!/bin/busybox sh
/bin/busybox --install -s /bin
for module in /modules/*; do insmod "$module"; done
mkdir /new && mount -t tmpfs -o mode=755 none /new && cd /new || poweroff -f
mkdir -p usr etc src build job kernel tmp proc sys dev run root var/tmp var/lib
chmod 1777 tmp var/tmp
for name in bin sbin lib lib64; do ln -s usr/$name $name; done
shares="usr etc src build job kernel"
if [ "$(uname -m)" = aarch64 ]; then
    shares="src build job kernel"
    mkdir /system && mount -t devtmpfs none /dev && mount -t ext4 -o ro LABEL=system /system
    for name in usr etc; do mount --bind /system/$name $name; done
fi
for name in $shares; do
    mount -t 9p -o trans=virtio,version=9p2000.L,msize=512000,cache=loose,ro $name $name
done
mount -t proc none proc
mount -t sysfs none sys
mount -t devtmpfs none dev
mkdir dev/shm dev/pts
mount -t tmpfs none dev/shm
mount -t devpts none dev/pts
ln -s /proc/self/fd dev/fd
ln -s fd/0 dev/stdin
ln -s fd/1 dev/stdout
ln -s fd/2 dev/stderr
ip link set lo up
exec switch_root /new /bin/bash /job/run
INIT
}

# The guest's first process. Like automake, it reports each test in one line. It shows the output of tests that did not
# pass.
write_job() {
    declare -p tests variables
    echo "export RGKVFS_TIME_FACTOR=${RGKVFS_TIME_FACTOR:-5} VERBOSE=${VERBOSE:-} CI=${CI:-}"
    echo "export RGKVFS_FULL=${GUEST_FULL:-}"
    cat <<'JOB'
export HOME=/root PATH=/usr/sbin:/usr/bin LANG=C.UTF-8 top_srcdir=/src top_builddir=/build
export RGKVD=/job/rgkvd RGKVFS=/job/rgkvfs PYTHONPYCACHEPREFIX=/run/python
export RGKVFS_GUEST=1 # A test may change the settings of this kernel.
export MODPROBE_OPTIONS='-d /kernel -C /dev/null' "${variables[@]}"
# The kernel also loads modules by itself, and without this environment.
printf '#!/bin/sh\nexec modprobe %s "$@"\n' "$MODPROBE_OPTIONS" >/modprobe
chmod +x /modprobe
echo /modprobe >/proc/sys/kernel/modprobe
cd /src
failed=0
for test in "${tests[@]}"; do
    from=$SECONDS
    bash "$test" </dev/null >/run/log 2>&1
    case $? in
    0) result=PASS ;;
    77) result=SKIP; [ "$CI" != true ] || failed=$((failed + 1)) ;;
    *) result=FAIL failed=$((failed + 1)) ;;
    esac
    echo "$result: $test on $(uname -r), $((SECONDS - from)) s"
    if [ $result = PASS ] && [ -z "$VERBOSE" ]; then grep -a '^not tried' /run/log; else cat /run/log; fi |
        sed 's/^/    /'
done
echo "$failed of ${#tests[@]} tests failed on $(uname -r)"
stty sane # returns when the serial line has sent everything
echo o >/proc/sysrq-trigger
while :; do :; done # No program can be loaded any more.
JOB
}

# prepare SERIES: fetches the kernel, and sets the variables that `boot` needs. On failure $kernel has the reason.
prepare() {
    local system
    if [[ $1 != arm64-* ]]; then
        guest_build=$build guest_rgkvd=$rgkvd guest_rgkvfs=$rgkvfs busybox=/bin/busybox console=ttyS0 system_disk=()
        emulator=(qemu-system-x86_64 -accel tcg -cpu Nehalem -nodefaults -display none -no-reboot)
        kernel=$(kernel_fetch "$1")
        return
    fi
    kernel=$(arm64_is_available) || return 1
    arm64_build "$build" daemon-programs || die "the build for arm64 has failed"
    system=$(arm64_system "$build") || { kernel=$system && return 1; }
    kernel=$(arm64_kernel "${1#arm64-}") || return 1
    guest_build=$build/cross/build busybox=$system/busybox console=ttyAMA0
    guest_rgkvd=$guest_build/rgkvd guest_rgkvfs=$guest_build/rgkvfs
    emulator=("${arm64_qemu[@]}" -cpu "$(arm64_cpu "$kernel")")
    system_disk=(-drive "file=$system/root.img,format=raw,if=virtio,readonly=on")
}

# Runs the job on the prepared kernel. Succeeds if the guest finished and no test failed.
boot() {
    local shares=() share share_options=security_model=none,readonly=on,multidevs=remap
    install -D -m 755 "$guest_rgkvd" "$work/job/rgkvd" && install -m 755 "$guest_rgkvfs" "$work/job/rgkvfs" || return 1
    write_job >"$work/job/run"
    rm -rf "$work/initrd"
    mkdir -p "$work/initrd/bin"
    kernel_copy_modules "$kernel" "$work/initrd/modules" virtio_pci virtio_blk 9pnet_virtio 9p fuse overlay nf_tables \
        tcp_diag loop crc32c_generic ext4 xfs veth sch_tbf || return 1
    cp "$busybox" "$work/initrd/bin/"
    write_init >"$work/initrd/init"
    chmod +x "$work/initrd/init"
    (cd "$work/initrd" && find . | cpio -o -H newc --quiet) >"$work/initrd.cpio"
    for share in usr=/usr etc=/etc "src=$source" "build=$guest_build" "job=$work/job" "kernel=$kernel"; do
        shares+=(-virtfs "local,mount_tag=${share%%=*},path=${share#*=},$share_options")
    done
    : >"$work/console"
    # With random addresses, qemu would translate a program's code again for each process.
    "${emulator[@]}" "${clock[@]}" -smp 1 -m 4096 -serial "file:$work/console" -kernel "$kernel/vmlinuz" \
        -initrd "$work/initrd.cpio" -append "console=$console quiet loglevel=3 panic=-1 mitigations=off norandmaps" \
        "${shares[@]}" "${disks[@]}" "${system_disk[@]}" </dev/null &
    qemu=$!
    tail -n +1 -f --pid="$qemu" "$work/console" | sed -u 's/\r$//' &
    wait
    qemu=
    grep -aq "^0 of ${#tests[@]} tests failed" "$work/console"
}

booted=0 status=0
for series in "${kernels[@]}"; do
    if prepare "$series"; then
        booted=$((booted + 1))
        boot || status=1
    else
        echo "not tried: Linux $series: $kernel"
    fi
done
[ "$booted" != 0 ] || skip "none of the kernels is available (apt-get update may help)"
[ "${CI:-}" != true ] || [ "$booted" = ${#kernels[@]} ] || die "a kernel is not available"
exit $status
