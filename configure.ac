AC_INIT([rgkvfs], [0.17.0])
AC_CONFIG_AUX_DIR([.build-aux])
AC_CONFIG_SRCDIR([src/raft/raft.h])
AM_INIT_AUTOMAKE([1.16 foreign subdir-objects no-dist-gzip dist-xz -Wall -Wno-portability])
AM_SILENT_RULES([yes])
AS_IF([test -z "$CC$host_alias"], [CC=$(sh "$srcdir/fuse/compiler.sh")])
AC_PROG_CC
AC_USE_SYSTEM_EXTENSIONS

# RGKV_REQUIRE(WHAT, INCLUDES, STATEMENTS, REASON): the compiler's target must build this program.
AC_DEFUN([RGKV_REQUIRE],
  [AC_MSG_CHECKING([for $1])
   AC_LINK_IFELSE([AC_LANG_PROGRAM([$2], [$3])], [AC_MSG_RESULT([yes])], [AC_MSG_RESULT([no]); AC_MSG_ERROR([$4])])])
RGKV_REQUIRE([GCC 16 or clang 22], [[
@%:@if __GNUC__ < 16 && __clang_major__ < 22
@%:@error
@%:@endif]], [],
  [rgkvfs needs GCC 16 or clang 22 or later, because it is written in C23: put gcc, gcc-16 or clang-22 in PATH, or set CC])
RGKV_REQUIRE([Linux], [], [[(void)__linux__;]],
  [rgkvfs needs Linux: it uses that kernel's FUSE protocol, /proc and mount calls])
RGKV_REQUIRE([64 bits], [], [[_Static_assert(__SIZEOF_POINTER__ == 8, "");]],
  [rgkvfs needs a 64-bit system, such as x86-64 or arm64: the compiler builds for 32 bits])
RGKV_REQUIRE([glibc 2.36], [[@%:@include <features.h>]], [[_Static_assert(__GLIBC_PREREQ(2, 36), "");]],
  [rgkvfs needs glibc 2.36 or later, as Debian 12 has: it calls arc4random and close_range])
RGKV_REQUIRE([the headers of Linux 5.17], [[@%:@include <linux/version.h>]],
  [[_Static_assert(LINUX_VERSION_CODE >= KERNEL_VERSION(5, 17, 0), "");]],
  [rgkvfs needs the headers of Linux 5.17 or later (linux-libc-dev): it uses their FUSE protocol])
# All formats convert their integers, so such a system should work.
AC_COMPILE_IFELSE([AC_LANG_PROGRAM([[_Static_assert(__BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__, "");]])], [],
  [AC_MSG_WARN([rgkvfs has never been tested on a big-endian system: run make check before you store data])])

AM_PROG_AR
AC_PROG_RANLIB
PKG_PROG_PKG_CONFIG
AC_CHECK_TOOL([NM], [nm])
AC_CHECK_PROG([LOWDOWN], [lowdown], [lowdown])
AS_IF([test -z "$LOWDOWN"], [AC_MSG_ERROR([lowdown is missing: it makes the manual pages])])

AC_ARG_ENABLE([sanitizers],
  [AS_HELP_STRING([--enable-sanitizers], [build with address and undefined-behaviour sanitizers])])

PKG_CHECK_MODULES([FUSE], [fuse3 >= 3.14])
PKG_CHECK_MODULES([UV], [libuv >= 1.44])
PKG_CHECK_MODULES([ROCKSDB], [rocksdb], [],
  [AC_CHECK_LIB([rocksdb], [rocksdb_open], [ROCKSDB_LIBS=-lrocksdb], [AC_MSG_ERROR([librocksdb-dev is missing])])])

# Not every installation has a file for pkg-config, so the version comes from the headers that the compiler will use.
# version.h is C++, and lies beside c.h.
AC_MSG_CHECKING([the version of RocksDB])
rocksdb_headers=$(echo '#include <rocksdb/c.h>' | $CC -E $CPPFLAGS $ROCKSDB_CFLAGS - 2>/dev/null |
  sed -n 's|^@%:@ 1 "\(.*rocksdb\)/c\.h".*|\1|p' | head -n 1)
rocksdb_version=$(sed -nE 's/^@%:@define ROCKSDB_(MAJOR|MINOR|PATCH) +//p' "$rocksdb_headers/version.h" | paste -sd.)
AC_MSG_RESULT([$rocksdb_version])
# Verification opens a table a second time, read-only. Releases from 11.1.0 on delete live files when such an instance
# closes; RocksDB's pull request 14881 mended each branch.
AS_CASE([$rocksdb_version],
  [''], [AC_MSG_ERROR([the headers of RocksDB are missing: install librocksdb-dev])],
  [[[0-6].* | 7.[0-7].*]], [AC_MSG_ERROR([RocksDB $rocksdb_version is too old: 7.8 or later is needed])],
  [[11.1.[01] | 11.2.[0-3] | 11.3.[01] | 11.4.[0-2] | 11.5.0]],
  [AC_MSG_ERROR([RocksDB $rocksdb_version can delete live files: use 11.1.2, 11.2.4, 11.3.2, 11.4.3, 11.5.1 or later])],
  [[[78].*]], [ROCKSDB_CFLAGS="$ROCKSDB_CFLAGS -DROCKSDB_CAN_FORCE_DELETIONS"])
# Some releases lose read errors in scans (src/store/rocks/shadow_iter.c), and from 8.1.0 on also in compactions.
AS_CASE([$rocksdb_version],
  [[8.[12].* | 8.3.[0-2] | 8.4.[0-3] | 8.5.[01]]],
  [AC_MSG_ERROR([RocksDB $rocksdb_version can lose rows after a read error: use 8.3.3, 8.4.4, 8.5.2 or later])],
  [[7.* | 8.0.*]], [],
  [ROCKSDB_CFLAGS="$ROCKSDB_CFLAGS -DROCKSDB_KEEPS_READ_ERRORS"])
PKG_CHECK_MODULES([OPENSSL], [openssl >= 3.0])
PKG_CHECK_MODULES([XXHASH], [libxxhash >= 0.8])
PKG_CHECK_MODULES([JANSSON], [jansson >= 2.14])
PKG_CHECK_MODULES([MHD], [libmicrohttpd >= 0.9.75])
PKG_CHECK_MODULES([CMOCKA], [cmocka >= 1.1], [],
  [CMOCKA_LIBS=-lcmocka
   AC_MSG_NOTICE([cmocka is missing: the programs are built, and make check works once it is installed])])
AC_CHECK_HEADER([uthash.h], [], [AC_MSG_ERROR([uthash-dev is missing])])
AC_CHECK_HEADER([tpl.h], [], [AC_MSG_ERROR([libtpl-dev is missing])])
AC_CHECK_LIB([tpl], [tpl_map], [TPL_LIBS=-ltpl], [AC_MSG_ERROR([libtpl-dev is missing])])
AC_SUBST([TPL_LIBS])

AC_ARG_ENABLE([csi],
  [AS_HELP_STRING([--disable-csi], [leave out rgkvfs-csi, the driver for Kubernetes (built if its libraries are there)])])
csi_obstacle=
AS_IF([test "x$enable_csi" = xno], [csi_obstacle='--disable-csi was given'],
  [AC_CHECK_PROG([PROTOC_C], [protoc-c], [protoc-c])
   PKG_CHECK_MODULES([CSI], [libnghttp2 >= 1.52 libprotobuf-c >= 1.4], [csi_libraries=yes], [csi_libraries=])
   AS_IF([test -z "$PROTOC_C" || test -z "$csi_libraries"],
     [csi_obstacle='it needs libnghttp2-dev, libprotobuf-c-dev and protobuf-c-compiler'])])
AS_IF([test "x$enable_csi" = xyes && test -n "$csi_obstacle"], [AC_MSG_ERROR([rgkvfs-csi cannot be built: $csi_obstacle])])
AM_CONDITIONAL([CSI], [test -z "$csi_obstacle"])

# On x86 gcc copies and clears structs by `rep` instructions, which start slowly. With the C library's functions a request costs 5 % less.
given_CFLAGS=$CFLAGS
CFLAGS="$CFLAGS -Werror -mstringop-strategy=libcall"
AC_COMPILE_IFELSE([AC_LANG_PROGRAM()], [AC_SUBST([COPY_CFLAGS], [-mstringop-strategy=libcall])])
CFLAGS=$given_CFLAGS

# The code expects that an initializer which names one member of a union zeroes the rest of that union. clang always
# does that, but GCC needs an option.
AC_COMPILE_IFELSE([AC_LANG_PROGRAM([], [[(void)__clang__;]])], [], [AC_SUBST([UNION_CFLAGS], [-fzero-init-padding-bits=unions])])

# Replicas on different processors must parse and compare text alike, and on arm64 `char` is unsigned.
AC_COMPILE_IFELSE([AC_LANG_PROGRAM([[_Static_assert((char)-1 < 0, "");]])], [], [AC_SUBST([CHAR_CFLAGS], [-fsigned-char])])

AS_IF([test "x$enable_sanitizers" = xyes],
  [SANITIZER_CFLAGS="-fsanitize=address,undefined -fno-sanitize-recover=undefined -fno-omit-frame-pointer"])
AC_SUBST([SANITIZER_CFLAGS])
AM_CONDITIONAL([SANITIZERS], [test "x$enable_sanitizers" = xyes])

AC_ARG_WITH([systemdsystemunitdir],
  [AS_HELP_STRING([--with-systemdsystemunitdir=DIR], [where systemd unit files go])], [],
  [with_systemdsystemunitdir='${prefix}/lib/systemd/system'])
AC_SUBST([systemdsystemunitdir], [$with_systemdsystemunitdir])

# mount(8) does not look into a prefix of one's own: then the helper stays beside the program.
AC_ARG_WITH([mounthelperdir],
  [AS_HELP_STRING([--with-mounthelperdir=DIR], [where mount(8) looks for helpers (/sbin; with another prefix than the usual: beside the program)])],
  [], [AS_CASE([$prefix], [NONE|/usr|/usr/local], [with_mounthelperdir=/sbin], [with_mounthelperdir='${sbindir}'])])
AC_SUBST([mounthelperdir], [$with_mounthelperdir])

# apt and needrestart read only /etc, whatever the prefix is.
AC_ARG_WITH([updatehookdir],
  [AS_HELP_STRING([--with-updatehookdir=DIR],
    [where apt/ and needrestart/ are (/etc; without apt or with another prefix than the usual: SYSCONFDIR)])], [],
  [with_updatehookdir='${sysconfdir}'
   AS_CASE([$prefix], [NONE|/usr|/usr/local], [test ! -d /etc/apt || with_updatehookdir=/etc])])
AC_SUBST([updatehookdir], [$with_updatehookdir])

AC_CONFIG_FILES([Makefile])
AC_OUTPUT
AS_IF([test -z "$csi_obstacle"], [AC_MSG_NOTICE([the programs are rgkvd, rgkvfs and rgkvfs-csi])],
  [AC_MSG_NOTICE([the programs are rgkvd and rgkvfs. rgkvfs-csi, the driver for Kubernetes, is left out: $csi_obstacle])])
