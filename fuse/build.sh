#!/bin/sh
# Installs the packages that the build needs (with apt, as root), and builds in .build/quickstart. It shows the
# progress, and the whole output only after a failure.
#
#   sh fuse/build.sh TARGET…     targets of make, such as deb, bundle or bundles
#
# RGKVFS_BUILD=DIR selects another build directory.
set -eu
case ${1:--} in -*) echo "usage: sh fuse/build.sh TARGET..., such as deb, bundle or bundles" >&2 && exit 2 ;; esac
source=$(cd "$(dirname "$0")/.." && pwd)
build=${RGKVFS_BUILD:-$source/.build/quickstart}
log=$build/quickstart.log
case $* in *bundles* | *cross*) needs=--cross ;; *deb* | *bundle*) needs=--pack ;; *) needs=--build-only ;; esac

# CFLAGS cannot hold a path that needs quotes.
prefix_map() { case $1 in *[![:alnum:]/._+@-]*) ;; *) echo "-ffile-prefix-map=$1=." ;; esac }

# `make deb` packs these programs, so they are hardened like Debian's own. The prefix maps keep the paths of the
# clone out of the programs, so that install.sh recognizes the same build from another clone.
configure() {
    echo "progress: configuring"
    [ -x "$source/configure" ] && [ -e "$source/Makefile.in" ] || (cd "$source" && autoreconf -fi) || return
    maps="$(prefix_map "$source") $(prefix_map "$PWD")"
    "$source/configure" CFLAGS="${CFLAGS:--g -O2 -fstack-protector-strong $maps}" \
        CPPFLAGS="${CPPFLAGS:--U_FORTIFY_SOURCE -D_FORTIFY_SOURCE=2}" LDFLAGS="${LDFLAGS:--Wl,-z,relro,-z,now}"
}

# The quick start of an ordinary user may have run configure before the libraries of the CSI driver were installed.
find_driver() { ! grep -qx 'S\["CSI_TRUE"\]="#"' config.status || { ./config.status --recheck && ./config.status; }; }

# The script explains its own waits and failures on the standard error, which bypasses the log.
install_packages() { sh "$source/tests/packages.sh" $needs && echo finished; }

compile() {
    cd "$build" &&
        { [ -f Makefile ] || configure; } &&
        { [ $needs = --build-only ] || find_driver; } &&
        echo "files: $(make -n "$@" 2>/dev/null | grep -c '"  CC  ')" &&
        make -j"$(nproc)" "$@" &&
        echo finished
}

# Copies its input to the log, and prints a line for each tenth of the work. Fails unless the last line is "finished".
show_progress() {
    total=0 count=0 last=
    while IFS= read -r line; do
        printf '%s\n' "$line" >>"$log"
        last=$line
        case $line in
        "progress: "*) echo "  ${line#* }" ;;
        "files: "*) total=${line#* } count=0 ;;
        [0-9]*" upgraded, "*) total=${line#*, } total=$((2 * ${total%% *})) count=0 ;;
        "Get:"* | "Setting up "*) advance "installing packages" ;;
        "This build has no CSI driver"*) echo "$line" ;;
        "  CC  "*) advance compiling ;;
        *"/.package/cross.sh' "*) ;;
        *"/.package/"*".sh' "*) echo "  packing" ;;
        esac
    done
    [ "$last" = finished ]
}
advance() {
    count=$((count + 1))
    [ $count -le $total ] && [ $((count * 10 / total)) != $(((count - 1) * 10 / total)) ] || return 0
    echo "  $1: $((count * 100 / total)) %"
}

mkdir -p "$build"
: >"$log"
install_packages | show_progress || exit 1
compile "$@" 2>&1 | show_progress && exit
cat "$log" >&2
echo "the build failed; the output above is also in $log" >&2
exit 1
