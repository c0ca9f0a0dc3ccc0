#!/bin/bash
# Runs tests of the mount on Debian's own kernels, in an emulated machine without a network. FUSE differs between
# kernels: in how sendfile arrives, in shared mappings, in idmapped mounts.
#
#   tests/vm.sh [--kernel SERIES]… [TEST…]
#
# SERIES is 6.1 or 6.12 (default: both). TEST is a name such as `basic`, or the path of a bash script relative to the
# top directory (default: the mount's tests of `make check`, in their short form). RGKVD and RGKVFS select other
# programs than those of the build directory.
#
# The guest is root and sees /usr, /etc, the sources and the build directory of this machine, read only. Its clock
# counts instructions, one in each nanosecond, so neither the emulation nor the load of this machine makes a call time
# out. That is still a slow processor: the limits of tests/lib/lib.sh are multiplied by RGKVFS_TIME_FACTOR (default 5).
# The unpacked kernels stay in vm/ in the build directory, or in RGKVFS_KERNELS. GUEST_FULL=1 runs the long forms.
# Exit 77: skipped, with a reason. With CI=true a missing kernel and a skipped test are failures.
set -euo pipefail
PATH=$PATH:/usr/sbin:/sbin
skip() { echo "SKIP: $*"; exit 77; }
die() { echo "FATAL: $*"; exit 1; }

source=$(cd "$(dirname "$0")/.." && pwd)
[ -n "${top_builddir:-}" ] || [ -x rgkvd ] || top_builddir=$source/.build/dev
build=$(realpath "${top_builddir:-.}")
rgkvd=${RGKVD:-$build/rgkvd}
rgkvfs=${RGKVFS:-$build/rgkvfs}
unpacked=${RGKVFS_KERNELS:-$build/vm}

kernels=()
while [ "${1:-}" = --kernel ] && [ $# -ge 2 ]; do
    kernels+=("$2")
    shift 2
done
[ ${#kernels[@]} != 0 ] || kernels=(6.1 6.12)
tests=()
for name; do
    path=$name
    [ -f "$source/$path" ] || path=$(cd "$source" && find tests/smoke tests/system -name "${name%.sh}.sh" -print -quit)
    [ -f "$source/$path" ] || { echo "there is no $name"; sed -n '5s/^# */usage: /p' "$0"; exit 2; } >&2
    tests+=("$path")
done
# The scripts that need no more than one plain cluster test the mount itself.
[ $# != 0 ] || mapfile -t tests < <(cd "$source" &&
    grep -lE 'tests/lib/(lib|cases-lib|volume-cases-lib|volume-twin-lib)\.sh' tests/smoke/*.sh tests/system/*/*.sh)

[ -x "$rgkvd" ] && [ -x "$rgkvfs" ] || die "rgkvd and rgkvfs are not built in $build"
[ "$(uname -m)" = x86_64 ] || skip "the guest runs the programs of this machine, which is no x86-64"
command -v apt-get >/dev/null || skip "the kernels come from Debian's packages, and there is no apt here"
sh "$source/tests/packages.sh" --vm || skip "qemu and its helpers cannot be installed"

work=$(mktemp -d)
qemu=
trap '[ -z "$qemu" ] || kill "$qemu" 2>/dev/null; rm -rf "$work"' EXIT
trap 'exit 1' INT TERM

# ---- the kernel ----

# package_of SERIES: prints the name of the newest ordinary kernel that apt knows, or nothing.
package_of() {
    apt-cache search --names-only "^linux-image-${1//./\\.}\\.[0-9]+[-+](deb)?[0-9]+-amd64\$" |
        cut -d ' ' -f 1 | sort -V | tail -n 1
}

# unpack PACKAGE DIRECTORY: puts the kernel and the guest's modules there. The modules' names sort in the order of
# loading.
unpack() {
    local tree=$work/$1 version=${1#linux-image-} module file count=100
    mkdir -p "$tree/out/modules"
    (cd "$tree" && apt-get download -qq -o APT::Sandbox::User="$(id -un)" "$1") || return 1
    dpkg-deb --fsys-tarfile "$tree"/*.deb | tar -x -C "$tree" --wildcards './boot/vmlinuz*' '*/modules.*' \
        '*/kernel/fs/*' '*/kernel/net/*' '*/kernel/lib/*' '*/kernel/crypto/*' '*/kernel/drivers/virtio/*' \
        '*/kernel/drivers/block/loop.*' '*/kernel/drivers/net/veth.*' '*/kernel/arch/*/crypto/*' || return 1
    [ -d "$tree/lib" ] || ln -s usr/lib "$tree/lib"
    depmod -b "$tree" "$version" || return 1
    for module in virtio_pci 9pnet_virtio 9p fuse overlay nf_tables tcp_diag loop crc32c_generic ext4 xfs veth \
        sch_tbf; do
        modprobe -d "$tree" -S "$version" --show-depends $module || return 1
    done >"$tree/depends"
    while read -r file; do
        count=$((count + 1))
        xz -dcf "$file" >"$tree/out/modules/$count-$(basename "$file" .xz)" || return 1
    done < <(awk '$1 == "insmod" && !seen[$2]++ { print $2 }' "$tree/depends")
    mv "$tree/boot/vmlinuz-$version" "$tree/out/vmlinuz" && mkdir -p "${2%/*}" && mv "$tree/out" "$2" && rm -rf "$tree"
}

# ---- the guest ----

write_init() {
    cat <<'INIT'
#!/bin/busybox sh
/bin/busybox --install -s /bin
for module in /modules/*; do insmod "$module"; done
mkdir /new && mount -t tmpfs -o mode=755 none /new && cd /new || poweroff -f
mkdir -p usr etc src build job tmp proc sys dev run root var/tmp var/lib
chmod 1777 tmp var/tmp
for name in bin sbin lib lib64; do ln -s usr/$name $name; done
for name in usr etc src build job; do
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
    declare -p tests
    echo "export RGKVFS_TIME_FACTOR=${RGKVFS_TIME_FACTOR:-5} VERBOSE=${VERBOSE:-} CI=${CI:-}"
    echo "export RGKVFS_FULL=${GUEST_FULL:-}"
    cat <<'JOB'
export HOME=/root PATH=/usr/sbin:/usr/bin LANG=C.UTF-8 top_srcdir=/src top_builddir=/build
export RGKVD=/job/rgkvd RGKVFS=/job/rgkvfs PYTHONPYCACHEPREFIX=/run/python
export RGKVFS_GUEST=1 # A test may change the settings of this kernel.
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
    if [ $result = PASS ] && [ -z "$VERBOSE" ]; then grep '^not tried' /run/log; else cat /run/log; fi | sed 's/^/    /'
done
echo "$failed of ${#tests[@]} tests failed on $(uname -r)"
stty sane # returns when the serial line has sent everything
echo o >/proc/sysrq-trigger
sleep infinity
JOB
}

# boot DIRECTORY: runs the job on the kernel that is unpacked there. Succeeds if the guest finished and no test failed.
boot() {
    local shares=() share share_options=security_model=none,readonly=on,multidevs=remap
    rm -rf "$work/initrd"
    mkdir -p "$work/initrd/bin"
    cp -r "$1/modules" "$work/initrd/"
    cp /bin/busybox "$work/initrd/bin/"
    write_init >"$work/initrd/init"
    chmod +x "$work/initrd/init"
    (cd "$work/initrd" && find . | cpio -o -H newc --quiet) >"$work/initrd.cpio"
    for share in usr=/usr etc=/etc "src=$source" "build=$build" "job=$work/job"; do
        shares+=(-virtfs "local,mount_tag=${share%%=*},path=${share#*=},$share_options")
    done
    : >"$work/console"
    qemu-system-x86_64 -accel tcg -icount shift=0 -cpu Nehalem -smp 1 -m 4096 -nodefaults -display none \
        -serial "file:$work/console" -no-reboot -kernel "$1/vmlinuz" -initrd "$work/initrd.cpio" \
        -append "console=ttyS0 quiet loglevel=3 panic=-1 mitigations=off" "${shares[@]}" </dev/null &
    qemu=$!
    tail -n +1 -f --pid="$qemu" "$work/console" | sed -u 's/\r$//' &
    wait
    qemu=
    grep -aq "^0 of ${#tests[@]} tests failed" "$work/console"
}

install -D -m 755 "$rgkvd" "$work/job/rgkvd"
install -m 755 "$rgkvfs" "$work/job/rgkvfs"
write_job >"$work/job/run"

booted=0 status=0
for series in "${kernels[@]}"; do
    package=$(package_of "$series")
    if [ ! -d "$unpacked/${package:-none}" ] && [ "$(id -u)" = 0 ]; then # apt's lists may be missing or old.
        apt-get update -qq || true
        package=$(package_of "$series")
    fi
    if [ -z "$package" ]; then
        echo "not tried: Linux $series: apt knows no such kernel"
    elif [ ! -d "$unpacked/$package" ] && ! unpack "$package" "$unpacked/$package"; then
        echo "not tried: Linux $series: $package cannot be fetched and unpacked"
    else
        booted=$((booted + 1))
        boot "$unpacked/$package" || status=1
    fi
done
[ "$booted" != 0 ] || skip "none of the kernels is available (apt-get update may help)"
[ "${CI:-}" != true ] || [ "$booted" = ${#kernels[@]} ] || die "a kernel is not available"
exit $status
