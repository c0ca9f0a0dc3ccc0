#!/bin/sh
# configure refuses a system that cannot work, with the reason. Compiler options simulate each such system.
set -eu
source=$(cd "${top_srcdir:-.}" && pwd)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
bad=0

# refuses TEXT CPPFLAGS
refuses() {
    ! "$source/configure" -q --no-create CPPFLAGS="$2" >out 2>&1 && grep -qF "error: rgkvfs needs $1" out && return
    echo "FAIL: with $2, wanted: $1; configure said: $(cat out)"
    bad=1
}

mkdir -p glibc kernel/linux
printf '%s\n' '#include_next <features.h>' '#undef __GLIBC_MINOR__' '#define __GLIBC_MINOR__ 35' >glibc/features.h
printf '%s\n' '#include_next <linux/version.h>' '#undef LINUX_VERSION_CODE' \
    '#define LINUX_VERSION_CODE KERNEL_VERSION(5, 15, 0)' >kernel/linux/version.h
refuses "GCC 16 or clang 22" "-U__GNUC__ -D__GNUC__=12 -U__clang_major__"
refuses Linux -U__linux__
refuses "a 64-bit system" "-U__SIZEOF_POINTER__ -D__SIZEOF_POINTER__=4"
refuses "glibc 2.36" "-I$work/glibc"
refuses "the headers of Linux 5.17" "-I$work/kernel"
exit $bad
