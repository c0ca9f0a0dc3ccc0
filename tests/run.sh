#!/bin/sh
# Installs the packages, builds out of tree, and runs the whole suite: unit tests, simulator, daemons, mounts.
# The last line is "N passed, N failed, N skipped". With CI=true or --strict a skipped test counts as failed,
# and so does a test that leaves out a part because a program is missing.
#
#   tests/run.sh [--strict] [BUILD_DIRECTORY]      default: a temporary one, removed afterwards
set -eu
[ "${1:-}" = --strict ] && { export CI=true; shift; }
source=$(cd "$(dirname "$0")/.." && pwd)
sh "$source/tests/packages.sh"
build=${1:-}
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
make -s check-suite || status=$?
sh "$source/tests/summary.sh" . "$status"
