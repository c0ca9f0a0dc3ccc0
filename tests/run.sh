#!/bin/sh
# Installs the packages, builds out of tree, and runs the tests. The last line is "N passed, N failed, N skipped".
#
#   tests/run.sh [--all] [--strict] [BUILD_DIRECTORY]
#
# The default directory is that of your quick start, or without one a temporary directory that is removed afterwards.
# By default it runs `make check` and the short tests with real daemons and mounts, and installs no server.
#   --all      also lint and the system tests. They need database servers, a browser and Podman, which stay disabled.
#   --strict   a skipped test counts as failed, and so does one that lacks a program for a part. CI=true does the same.
set -eu
all=false build=
for word; do
    case $word in
    --all) all=true ;;
    --strict) export CI=true ;;
    -*) sed -n '4,9s/^# \{0,1\}//p' "$0" >&2 && exit 2 ;;
    *) build=$word ;;
    esac
done
source=$(cd "$(dirname "$0")/.." && pwd)
if $all; then sh "$source/tests/packages.sh"; else sh "$source/tests/packages.sh" --basic; fi
[ -n "$build" ] || [ ! -O "$source/.build/quickstart/Makefile" ] || build=$source/.build/quickstart
if [ -z "$build" ]; then
    build=$(mktemp -d)
    trap 'rm -rf "$build"' EXIT
    trap 'exit 130' INT TERM
fi
mkdir -p "$build"
[ -x "$source/configure" ] || (cd "$source" && autoreconf -fi >/dev/null 2>&1)
cd "$build"
# -g1 gives the same code as the default -g, and compiles faster.
[ -f Makefile ] || "$source/configure" -q CFLAGS="${CFLAGS:--O2 -g1}"
find . -name '*.trs' -delete # Results of an earlier run must not count.
status=0
if $all; then
    make -s check-suite || status=$?
else
    make -s -k -j$(($(nproc) + 1)) check-quick QUICK_BUILD=yes || status=$? # One more job, because some tests wait.
fi
sh "$source/tests/summary.sh" . "$status"
