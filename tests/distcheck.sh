#!/bin/bash
# Runs `make distcheck` as an ordinary user, as a packager would. Root does it as `nobody`, in a copy of the sources.
#
#   tests/distcheck.sh [BUILD_DIRECTORY]
#
# The short form runs only the `library_tests` of tiers.mk, unoptimised. RGKVFS_FULL=1 runs all of `make check`.
set -eu
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
trap 'exit 130' INT TERM
build=${1:-${top_builddir:-.}}
unset MAKEFLAGS MFLAGS MAKELEVEL
make -s -C "$build" distdir
mv "$build"/rgkvfs-[0-9]*/ "$work/source"
cd "$work/source"
as_user=
if [ "$(id -u)" = 0 ]; then
    chown -R nobody "$work"
    as_user="setpriv --reuid nobody --regid nogroup --clear-groups"
fi
options=('TESTS=$(library_tests)' 'DISTCHECK_CONFIGURE_FLAGS=-q --disable-dependency-tracking CFLAGS="-O0 -g0"')
[ -z "${RGKVFS_FULL:-}" ] || options=('DISTCHECK_CONFIGURE_FLAGS=-q CFLAGS="-O1 -g0"')
# distcheck packs the sources twice, and the default `xz -e` takes eight times as long.
$as_user env -i PATH=/usr/local/bin:/usr/bin:/bin HOME="$work" XZ_OPT=-0 sh -c \
    './configure -q --disable-dependency-tracking && make -s -j"$(nproc)" distcheck "$@"' sh "${options[@]}"
