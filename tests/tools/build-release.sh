#!/bin/sh
# Builds the programs of an old release from the git history; without optimisation, unless CFLAGS has one. They are
# rgkvd, rgkvfs, and rgkvfs-csi if the release has it and its libraries are installed.
#
#   tests/tools/build-release.sh 0.1.0|0.4.1|0.8.0|0.12.0|0.13.0 DIRECTORY [CFLAGS]
set -eu
case ${1:-} in
0.1.0) commit=61cec24 cflags="-O0 -include stdio.h" ;; # One of its files lacks this header.
0.4.1) commit=91b7544 cflags=-O0 ;;
0.8.0) commit=eb91c285 cflags=-O0 ;;
0.12.0) commit=6760b08a cflags=-O0 ;;
0.13.0) commit=07f1d2c1 cflags=-O0 ;;
*) echo "usage: $0 0.1.0|0.4.1|0.8.0|0.12.0|0.13.0 DIRECTORY [CFLAGS]" >&2; exit 2 ;;
esac
repository=$(cd "$(dirname "$0")/../.." && pwd)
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
build() {
    autoreconf -fi && ./configure CFLAGS="$cflags $1" && make rgkvd rgkvfs || return
    if grep -q '^S\["CSI_TRUE"\]=""' config.status; then make rgkvfs-csi; fi
}
if ! build "${3:-}" >build.log 2>&1; then
    tail -n 30 build.log >&2
    echo "release $1 does not build; the whole output is in $2/build.log" >&2
    exit 1
fi
