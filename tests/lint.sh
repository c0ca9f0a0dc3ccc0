#!/bin/sh
# make lint: what can be said of the sources without running them.
#
#   C        new files: the layout of .clang-format, the checks of .clang-tidy, the compiler's analyser
#   width    new files: at most 120 columns, comments included
#   shell    all scripts: syntax; new ones: shellcheck
#   Python   new files: pyflakes, and mypy with annotations. New cases are modules: only the scripts in
#            tests/inline-python.old have Python in a here-document.
#   files    no leftovers of patch or an editor
#   manual   every page renders without a warning (man/check-man.sh)
#
# The files in tests/lint.old keep their style, also when they are moved. A file that is cleaned leaves the list.
# clang-tidy and the analyser are slow, so they skip a file if its code and its own header are as in the base that
# tests/ci/turn.sh names. RGKVFS_FULL=1 skips no file.
#
#   tests/lint.sh [FILE…]      these files only, old or new
set -eu
cd "${top_srcdir:-.}"
unset top_srcdir
for tool in clang-format clang-tidy-22 shellcheck pyflakes3 mypy pkg-config protoc-c; do
    command -v $tool >/dev/null && continue
    echo "skipped: $tool is not installed (as root, tests/packages.sh installs it)"
    exit 77
done
gcc=$(sh fuse/compiler.sh | grep '/gcc[^/]*$') || { echo "skipped: the analyser needs GCC 16" && exit 77; }
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
bad=0

find src fuse tests man -name '*.[ch]' ! -name '*.pb-c.?' -o -name '*.sh' -o -name '*.py' | sort >"$work/all"
if [ $# != 0 ]; then
    printf '%s\n' "$@" >"$work/new"
else
    # An old name that is gone from its place has moved to wherever a file of that name is.
    awk 'FNR == 1 { part++ }
         { name = $0; sub(/.*\//, "", name) }
         part == 1 { here[$0]; next }
         part == 2 { old[$0]; if (!($0 in here)) moved[name]; next }
         !($0 in old) && !(name in moved)' "$work/all" tests/lint.old "$work/all" >"$work/new"
fi

printf '#define PACKAGE_VERSION "0"\n#define SBINDIR "/"\n' >"$work/config.h" # as configure says it
pkg-config --atleast-version=9 rocksdb || echo '#define ROCKSDB_CAN_FORCE_DELETIONS' >>"$work/config.h"
protoc-c --c_out="$work" fuse/csi/*.proto # As system headers, the generated ones are not judged.
cflags="-std=gnu23 -D_GNU_SOURCE -Isrc -I. -isystem $work -include $work/config.h"
cflags="$cflags $(pkg-config --cflags fuse3 libuv cmocka)"
# The analyser is for programs: tests need not check what calloc gives.
analyse="-O1 -Wall -Wextra -Wno-unused-parameter -Wno-missing-field-initializers -fanalyzer -Werror -c -o /dev/null"
analyse="$analyse -Wno-analyzer-fd-leak" # That check reports each dup2 to a standard stream as a leak.
export gcc cflags analyse

# Prints the C files that differ from the base at most in their place, their includes and whole-line comments.
# It prints none outside a clone, or if the checks themselves have changed.
unchanged_c() {
    base=$(sh tests/ci/turn.sh 2>/dev/null) || return 0
    base=${base#* }
    git diff --quiet "$base" -- .clang-tidy || return 0
    git diff -M -l0 -I '^#include "' -I '^ *(/\*.*\*/$|/\*[^/]*$|\* |\*/?$)' "$base" -- '*.[ch]' >"$work/diff"
    sed -n 's|^+++ b/\(.*\)\.[ch]$|\1.c|p' "$work/diff" >"$work/changed"
    git ls-files '*.c' | grep -vxFf "$work/changed" || true
}
if [ $# = 0 ] && [ -z "${RGKVFS_FULL:-}" ]; then unchanged_c; fi >"$work/unchanged"
grep '\.c$' "$work/new" | grep -vxFf "$work/unchanged" >"$work/analysed" || true
# clang-tidy and clang-format are slow to start, so each process gets several files.
check_c() {
    # shellcheck disable=SC2016 # the inner shell expands it
    <"$work/analysed" xargs -r -P "$(nproc)" -n 10 sh -c '
        status=0
        complain() { printf "%s\n" "$out"; status=1; }
        out=$(clang-tidy-22 --quiet "$@" -- $cflags 2>/dev/null) || complain
        for file; do
            case $file in tests/*) ;; *) out=$("$gcc" $cflags $analyse "$file" 2>&1) || complain ;; esac
        done
        exit $status' sh
}
check_c & # The other checks mostly use one core.
c_checks=$!
# The comparison ignores the spaces before a comment and in "} *name": releases of clang-format differ there.
plain() { sed 's|  */\*| /*|; s|} \* |} *|'; }
grep '\.[ch]$' "$work/new" | xargs -r -n 20 sh -c 'clang-format -n -Werror "$@" 2>/dev/null || echo "$@"' sh \
    >"$work/suspects"
for file in $(cat "$work/suspects"); do
    plain <"$file" >"$work/as_is"
    clang-format "$file" | plain | cmp -s - "$work/as_is" ||
        { echo "$file has another layout: clang-format -i $file"; bad=1; }
done
if LC_ALL=C.UTF-8 xargs -r grep -Hn '.\{121\}' <"$work/new" | grep .; then
    echo "these lines have more than 120 columns"
    bad=1
fi

for script in $(grep '\.sh$' "$work/all"); do bash -n "$script" || bad=1; done
# Includes are not followed, so the variables that scripts share would seem unset or unused.
grep '\.sh$' "$work/new" |
    xargs -r -P "$(nproc)" -n 1 shellcheck -s bash -S warning -e SC1090,SC1091,SC2034,SC2154 || bad=1

grep '\.py$' "$work/new" | xargs -r pyflakes3 || bad=1
# Modules of different folders may have one name, so each folder is checked by itself.
for folder in $(sed -n 's|/[^/]*\.py$||p' "$work/new" | sort -u); do
    grep "^$folder/[^/]*\.py\$" "$work/new" | MYPYPATH=tests/lib xargs mypy --cache-dir "$work/mypy" \
        --disallow-untyped-defs --ignore-missing-imports --follow-imports=silent --no-error-summary || bad=1
done
if grep '\.sh$' "$work/new" | grep -vxFf tests/inline-python.old |
    xargs -r grep -HnE "<<-?'?P[Y]|(python3|cases) .*<[<][^<]" | grep .; then
    echo "these scripts have Python in a here-document: write a module"
    bad=1
fi

if find src fuse tests man -name '*.orig' -o -name '*.rej' -o -name '*~' | grep .; then
    echo "delete these leftovers"
    bad=1
fi

sh man/check-man.sh || [ $? = 77 ] || bad=1
wait $c_checks || bad=1
[ "$bad" = 0 ] || exit 1
echo "lint: $(wc -l <"$work/new") new files of $(wc -l <"$work/all"), $(wc -l <"$work/analysed") of them analysed," \
    "and the manual: nothing to say"
