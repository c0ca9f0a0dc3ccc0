#!/bin/sh
# Builds the programs of an old release from the git history; without optimisation, unless CFLAGS has one. They are
# rgkvd, rgkvfs, and rgkvfs-csi if the release has it and its libraries are installed.
#
#   tests/tools/build-release.sh RELEASE DIRECTORY [CFLAGS]      tests/releases/commits lists the releases
set -eu
repository=$(cd "$(dirname "$0")/../.." && pwd)
commit=$(awk -v release="${1:-}" '$1 == release { print $2 }' "$repository/tests/releases/commits")
[ -n "$commit" ] || { echo "usage: $0 RELEASE DIRECTORY [CFLAGS]; see tests/releases/commits" >&2; exit 2; }
cflags="-O0 -g0"
[ "$1" != 0.1.0 ] || cflags="$cflags -include stdio.h" # One of its files lacks this header.
has_commit() { git -C "$repository" cat-file -e "$commit^{commit}" 2>/dev/null; }

has_commit || git -C "$repository" fetch --quiet --unshallow || true
if ! has_commit; then
    echo "release $1 cannot be built: $repository lacks commit $commit. Use a clone with the whole history." >&2
    exit 1
fi
mkdir -p "$2"
cd "$2"
git -C "$repository" archive "$commit" | tar -x
unset MAKEFLAGS MFLAGS MAKELEVEL
# Releases before 0.17.0 do not select a compiler, and were written for the distribution's GCC.
[ -e fuse/compiler.sh ] || export CC="${CC:-/usr/bin/gcc}"
build() {
    autoreconf -fi && ./configure --disable-dependency-tracking CFLAGS="$cflags $1" && make rgkvd rgkvfs || return
    if grep -q '^S\["CSI_TRUE"\]=""' config.status; then make rgkvfs-csi; fi
}
if ! build "${3:-}" >build.log 2>&1; then
    tail -n 30 build.log >&2
    echo "release $1 does not build; the whole output is in $2/build.log" >&2
    exit 1
fi
