#!/bin/bash
# Makes the Debian packages of an old release with that release's own .package/deb.sh, and puts them into OUTPUT.
#
#   tests/tools/build-release-debs.sh RELEASE OUTPUT --build DIRECTORY     for this system, from the programs there
#   tests/tools/build-release-debs.sh RELEASE OUTPUT --system DIRECTORY    for the system there
#
# The directory of --build is one that build-release.sh has made. The directory of --system is one of
# tests/lib/chroot-lib.sh; that form needs root and a network, and compiles the release without optimisation.
# Neither directory changes.
set -euo pipefail
if [ $# != 4 ] || [[ $3 != --build && $3 != --system ]]; then
    sed -n 's/^#   tests/tests/p' "$0" >&2
    exit 2
fi
repository=$(cd "$(dirname "$0")/../.." && pwd)
release=$1 output=$(realpath -m "$2") directory=$(realpath -e "$4")
commit=$(awk -v release="$release" '$1 == release { print $2 }' "$repository/tests/releases/commits")
[ -n "$commit" ] || { echo "tests/releases/commits lists no release $release" >&2; exit 2; }
work=$(mktemp -d)
trap 'rm -rf --one-file-system "$work"' EXIT

# deb.sh configures the sources anew, which configure refuses for those in the build directory.
pack_build() {
    mkdir "$work/source"
    git -C "$repository" archive "$commit" | tar -x -C "$work/source"
    (cd "$work/source" && autoreconf -fi 2>"$work/log") || { cat "$work/log" >&2; exit 1; }
    cd "$directory"
    DPKG_DEB_COMPRESSOR_LEVEL=0 bash "$work/source/.package/deb.sh" "$work/source" "$release" "$work/deb" >/dev/null
}

# The compiler is installed in a copy of the system.
build_in_system() {
    local root=$work/root
    . "$repository/tests/lib/chroot-lib.sh"
    cp -a "$directory" "$root"
    git clone -q --no-checkout "$repository" "$root/src"
    cp -a "$repository/tests" "$root/src"
    chroot_install "$root" git dpkg-dev
    chroot_run "$root" nice sh -ec 'cd /src/tests
        git show "$1:tests/packages.sh" >/packages.sh
        sh /packages.sh --build-only
        sh tools/build-release.sh "$0" /build
        bash tools/build-release-debs.sh "$0" /deb --build /build' "$release" "$commit"
    mv "$root/deb" "$work/deb"
}

if [ "$3" = --build ]; then pack_build; else build_in_system; fi
mkdir -p "$output"
mv "$work"/deb/*.deb "$output"
