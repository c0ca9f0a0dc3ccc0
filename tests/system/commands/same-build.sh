#!/bin/bash
# Two users pack the same sources, with different paths, file times, locales, umasks and time zones. The checksums that
# install.sh compares are equal. To save time, one source file is compiled, and the packed programs are copies of ls.
. "${top_srcdir:-.}/tests/lib/lib.sh" || exit 1
limit 400
for program in patchelf dpkg-shlibdeps; do command -v $program >/dev/null || skip "there is no $program"; done
unset MAKEFLAGS MFLAGS MAKELEVEL CFLAGS
object=src/base/bytes.o
chmod 755 "$work"
export CONFIG_SITE=$work/site DPKG_DEB_COMPRESSOR_LEVEL=0 # Both only save time.
install -m 644 /dev/stdin "$CONFIG_SITE" <<<enable_dependency_tracking=no

# packs CLONE TIME UMASK COMMAND…: the command runs the shell that packs.
# shellcheck disable=SC2016 # The inner shell expands it.
packs() {
    mkdir "$work/$1" && tar -C "$top_srcdir" --mtime="$2" --owner=nobody --mode=a+rX -c \
        --exclude=tests/data --exclude=corpus --exclude='*.o' \
        .build-aux .package configure{,.ac} aclocal.m4 Makefile.{am,in} LICENSE src fuse man tests |
        tar -C "$work/$1" -x && chown nobody "$work/$1" || return 1
    env -C "$work/$1" RGKVFS_BUILD="$work/$1/$1" "${@:4}" sh -ec 'umask $0; sh fuse/build.sh $1; cd "$RGKVFS_BUILD"
        cp /bin/ls rgkvd; cp /bin/ls rgkvfs
        bash ../.package/deb.sh .. 1 deb; bash ../.package/make-bundle.sh .. 1 bundle' "$3" $object
}
package_sums() { for file in "$work/$1/$1"/deb/*.deb; do must dpkg-deb -I "$file" md5sums; done; }
bundle_sums() { must tar -xzOf "$work/$1/$1"/bundle/*.tar.gz --wildcards '*/contents'; }

localedef -i en_US -f ISO-8859-1 "$work/en_US" || not_tried "another locale: the package locales is missing"
check "root packs" packs first 2020-01-01 022 LC_ALL=C
check "another user packs" packs second 2021-06-06 077 LOCPATH="$work" LC_ALL=en_US TZ=XXX-12 DEBEMAIL=a@example.org \
    HOME="$work/second" TMPDIR="$work/second" setpriv --reuid nobody --regid nogroup --clear-groups
check "the compiled file is the same" cmp "$work"/{first/first,second/second}/$object
check "the packages have the same files" diff <(package_sums first) <(package_sums second)
check "and so have the bundles" diff <(bundle_sums first) <(bundle_sums second)
done_testing
