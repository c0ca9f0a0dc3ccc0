#!/bin/sh
# Prints the path of the C compiler: the first `gcc` or `gcc-16` in PATH whose version is 16 or later. A system without
# one, such as a plain Debian container, uses `clang-22`, which Debian 12 and 13 supply. Fails if there is neither.
IFS=:
for directory in $PATH; do
    for gcc in "$directory/gcc" "$directory/gcc-16"; do
        version=$("$gcc" -dumpversion 2>/dev/null) && [ "${version%%.*}" -ge 16 ] && echo "$gcc" && exit
    done
done
command -v clang-22
