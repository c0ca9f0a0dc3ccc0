#!/bin/bash
# Builds the bundle for the other processor: for arm64 on x86-64, and for x86-64 on arm64. `make bundles` calls it.
#
#   cross.sh SOURCE VERSION OUTPUT [OPTION…]     in a build directory; each OPTION is passed to configure
#
# It writes OUTPUT/rgkvfs-VERSION-PROCESSOR.tar.gz, and keeps its other files in cross/:
#
#   apt        the package lists of the other processor
#   sysroot    that processor's libraries and headers, unpacked, with a package database for dpkg-query
#   build      a build directory that uses the cross compiler and the sysroot
set -euo pipefail
source=$(realpath "$1") version=$2 output=$(realpath -m "$3") cross=$PWD/cross
. "$source/.package/foreign-apt.sh"
fail() { printf '%s\n' "$@" >&2 && exit 1; }
unset MAKEFLAGS MFLAGS # The caller's variables and job slots are not meant for the other build directory.

case $(uname -m) in
x86_64) processor=aarch64 architecture=arm64 ;;
aarch64) processor=x86_64 architecture=amd64 ;;
*) fail "Only an x86-64 or arm64 machine can build for another processor." ;;
esac
triplet=$processor-linux-gnu
root=$cross/sysroot
# Debian's cross GCC is older than 16, so clang compiles, with that toolchain's linker and libgcc.
compiler="clang-22 --target=$triplet --gcc-toolchain=/usr -Qunused-arguments"
libraries=(libc6-dev libfuse3-dev libuv1-dev libtpl-dev librocksdb-dev uthash-dev libxxhash-dev libssl-dev
    libjansson-dev libmicrohttpd-dev libnghttp2-dev libprotobuf-c-dev libcmocka-dev)

cross_apt() { foreign_apt "$cross/apt" $architecture apt-get -qq "$@"; }

# Prints the file names of the libraries' packages and of their dependencies. The names contain the versions.
newest_packages() {
    cross_apt install --print-uris --no-install-recommends -o Dir::Cache::archives=/nonexistent "${libraries[@]}" |
        cut -d ' ' -f 2 | sort
}

# unpack FILE: adds a package's files to the sysroot, and records them as dpkg would. Its scripts do not run.
unpack() {
    dpkg-deb --fsys-tarfile "$1" | tar -xv -C "$root" --keep-directory-symlink --exclude=./etc |
        sed 's,^\.,,; s,/$,,; /^$/d' >"$root/var/lib/dpkg/info/$(dpkg-deb -f "$1" Package).list"
    { dpkg-deb -f "$1" Package Source Version Architecture Maintainer Description &&
        printf 'Status: install ok installed\n\n'; } >>"$root/var/lib/dpkg/status"
}

# Makes the sysroot, or replaces it if apt has newer libraries. Without a network, the last package lists apply.
update_sysroot() {
    local packages file link
    echo "progress: fetching the libraries for $architecture"
    cross_apt update || true # Some of the repositories may lack this architecture.
    packages=$(newest_packages) || fail "apt's sources do not supply the libraries for $architecture." \
        "Check the network. Ubuntu's default mirrors lack $architecture, so on Ubuntu build in a Debian container:" \
        "see \"Building the bundles elsewhere\" in rgkv-setup(7)."
    [ "$packages" != "$(cat "$root/packages" 2>/dev/null)" ] || return 0
    cross_apt install -y --download-only --no-install-recommends "${libraries[@]}"
    rm -rf "$root" "$cross/build" # make would not notice new headers, because they keep the dates of their packages.
    mkdir -p "$root"/{usr/lib,usr/lib64,var/lib/dpkg/info}
    ln -s usr/lib usr/lib64 "$root"
    for file in $packages; do unpack "$cross/apt/archives/$file"; done
    find "$root" -lname '/*' | while read -r link; do ln -sfnr "$root$(readlink "$link")" "$link"; done
    rm "$cross"/apt/archives/*.deb
    echo "$packages" >"$root/packages"
}

# The path of the sysroot is relative, because these variables cannot hold a path that needs quotes.
configure() {
    local root=../sysroot
    echo "progress: configuring for $architecture"
    "$source/configure" -q --host=$triplet CC="$compiler --sysroot=$root -Wl,-rpath-link,$root/usr/lib/$triplet" \
        PKG_CONFIG="env PKG_CONFIG_SYSROOT_DIR=$root pkg-config" \
        PKG_CONFIG_LIBDIR="$root/usr/lib/$triplet/pkgconfig:$root/usr/share/pkgconfig" "$@"
}

for tool in clang-22 $triplet-gcc; do
    command -v "$tool" >/dev/null || fail "The cross build needs $tool. As root, run: sh tests/packages.sh --cross"
done
update_sysroot
mkdir -p "$cross/build" "$output"
cd "$cross/build"
if [ ! -e Makefile ] || [ "$(cat options 2>/dev/null)" != "$compiler ${*:4}" ]; then
    configure "${@:4}"
    echo "$compiler ${*:4}" >options
fi
echo "files: $(make -n packed-programs | grep -c '"  CC  ')" # fuse/build.sh shows the progress from such lines.
make -j"$(nproc)" packed-programs
bash "$source/.package/make-bundle.sh" "$source" "$version" bundle $processor "$root" >/dev/null
mv "bundle/rgkvfs-$version-$processor.tar.gz" "$output"
echo "the bundle is $output/rgkvfs-$version-$processor.tar.gz"
