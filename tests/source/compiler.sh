#!/bin/sh
# fuse/compiler.sh prefers GCC 16 wherever PATH has it, then clang 22, and never selects an older GCC.
set -eu
source=$(cd "${top_srcdir:-.}" && pwd)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
mkdir "$work/first" "$work/second"
bad=0

# add PROGRAM VERSION
add() { printf '#!/bin/sh\necho %s\n' "$2" >"$work/$1" && chmod +x "$work/$1"; }

# selects PROGRAM: checks that compiler.sh prints PROGRAM, or that it fails if PROGRAM is "none".
selects() {
    selected=$(PATH=$work/first:$work/second /bin/sh "$source/fuse/compiler.sh") || selected=$work/none
    [ "$selected" = "$work/$1" ] || { echo "FAIL: wanted $1, and got $selected" && bad=1; }
}

selects none
add first/gcc 12
selects none
add first/clang-22 22.1.8
selects first/clang-22
add second/gcc 16.2.0
selects second/gcc
add first/gcc-16 16
selects first/gcc-16
add first/gcc 17
selects first/gcc
exit $bad
