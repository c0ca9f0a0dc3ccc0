#!/bin/bash
# Builds the bundle: an archive with the programs and all their libraries, for any 64-bit Linux with systemd. It takes
# the libraries from this system, and asks dpkg for their licences. `make bundle` calls it in a build directory:
#
#   make-bundle.sh SOURCE VERSION OUTPUT [PROCESSOR SYSROOT]       writes OUTPUT/rgkvfs-VERSION-PROCESSOR.tar.gz
#
# In a cross build (cross.sh), the libraries and the package database are those below SYSROOT.
#
# The archive has one directory. In it are bundle.sh, the maintainer scripts of the packages, the tree `files` with the
# paths of `make install`, the list `contents` of that tree, and the line "VERSION PROCESSOR" in `release`.
set -euo pipefail
source=$(realpath "$1") version=$2 processor=${4:-$(uname -m)} root=${5:-}
. "$source/.package/stage.sh"
for tool in patchelf dpkg-query; do
    command -v $tool >/dev/null || { echo "make bundle needs $tool: see rgkv-setup(7)" >&2; exit 1; }
done
mkdir -p "$3"
output=$(realpath "$3")
name=rgkvfs-$version-$processor
top=$output/build/$name
prefix=$top/files/usr/local

stage "$output/build" --prefix=/usr/local
rm -rf "$top"
mkdir "$top"
mv "$output/build/all" "$top/files"

# ---- the libraries ----

# native_libraries PROGRAM…: prints the paths of all libraries that the programs load, including the loader. Fails if a
# library or a symbol is missing. A GCC that was installed by hand brings runtime libraries whose licences dpkg does not
# know, and may even take over the link libstdc++.so.6. So the loader is given the distribution's copies.
native_libraries() {
    local packaged needed
    packaged=$(dpkg-query -L "libstdc++6:$(dpkg --print-architecture)" | grep '/libstdc++\.so\.6\.[0-9.]*$') &&
        needed=$(LD_PRELOAD=$packaged LD_LIBRARY_PATH="/usr/lib/$processor-linux-gnu" ldd -r "$@") &&
        ! grep -E 'not found|undefined symbol' <<<"$needed" >&2 &&
        sed -nE 's,^\t(.* => )?(/.*) \(0x.*,\2,p' <<<"$needed"
}

# foreign_libraries FILE…: the same below the sysroot. ldd cannot inspect the programs of another processor, so this
# follows DT_NEEDED recursively. It also finds the loader, because the C library depends on the loader.
declare -A seen
foreign_libraries() {
    local names name path
    names=$(for path; do patchelf --print-needed "$path" || exit 1; done) || return 1
    for name in $names; do
        [ -z "${seen[$name]:-}" ] || continue
        seen[$name]=1 path=$root/usr/lib/$processor-linux-gnu/$name
        [ -e "$path" ] || path=$root/usr/lib/$name
        echo "$path"
        foreign_libraries "$path" || return 1
    done
}

if [ -z "$root" ]; then list=native_libraries; else list=foreign_libraries; fi
needed=$($list "${programs[@]/#/$prefix/sbin/}")
mapfile -t libraries < <(sort -u <<<"$needed")
# A loader works only with its own C library. So each set of libraries has a directory of its own, and a program changes
# to the new set by the one rename that installs it.
home=/usr/local/lib/rgkvfs/$(cat "${libraries[@]}" | md5sum | cut -c 1-12)
mkdir -p "$top/files$home"
for library in "${libraries[@]}"; do
    install -m 755 "$library" "$top/files$home/$(patchelf --print-soname "$library")"
done

# LD_LIBRARY_PATH would reach the programs that ours start. Unlike RUNPATH, RPATH holds for all libraries.
for program in "${programs[@]/#/$prefix/sbin/}"; do
    "${root:+$processor-linux-gnu-}strip" --remove-section=.comment "$program"
    patchelf --set-interpreter "$home/$(basename "$(patchelf --print-interpreter "$program")")" "$program"
    patchelf --force-rpath --set-rpath "$home" "$program"
done

# ---- their licences ----

query() { dpkg-query --admindir="$root/var/lib/dpkg" "$@"; }
# Prints the package of a library. Debian 12 lists some files below /lib, and some below /usr/lib.
owner_of() {
    local path
    path=/$(realpath --relative-to="$root/" "$1")
    { query -S "$path" 2>/dev/null || query -S "${path#/usr}"; } | sed -n '/^diversion/!s/: .*//p'
}
doc=$prefix/share/doc/rgkvfs
mkdir -p "$doc/licences"
cp "$source/LICENSE" "$doc"
# shellcheck source=/dev/null
origin=$(. /etc/os-release && echo "$PRETTY_NAME")
{
    echo "These libraries are unchanged copies from $origin. Each line names the source package and its version."
    echo "The directory \"licences\" has their copyrights, and the texts that those cite in /usr/share/common-licenses."
    echo
    for library in "${libraries[@]}"; do
        package=$(owner_of "$library")
        cp "$root/usr/share/doc/${package%:*}/copyright" "$doc/licences/${package%:*}"
        query -W -f "$(patchelf --print-soname "$library") \${source:Package} \${source:Version}\n" "$package"
    done
} >"$doc/libraries"
cp -rL /usr/share/common-licenses "$doc/licences"

# ---- the archive ----

for package in rgkvd rgkvfs; do
    for script in postinst prerm postrm; do
        maintainer_script $package $script "$top/files" /usr/local >"$top/$package.$script"
    done
done
preinst_script >"$top/preinst"
cp "$source/.package/bundle.sh" "$top"
echo "$version $processor" >"$top/release"
# The libraries come before the programs, and bundle.sh keeps that order.
(cd "$top/files" && find . ! -type d -printf '%P\n' | sort | while read -r path; do
    echo "$({ readlink "$path" || cat "$path"; } | md5sum | cut -c 1-32) /$path"
done) >"$top/contents"
chmod -R u=rwX,go=rX "$top"
tar -C "$output/build" --owner=0 --group=0 --numeric-owner --sort=name -czf "$output/$name.new" "$name"
mv "$output/$name.new" "$output/$name.tar.gz"
echo "the bundle is $output/$name.tar.gz"
