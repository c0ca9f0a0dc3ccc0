#!/bin/bash
# Builds the bundle: an archive with the programs and all their libraries, for any 64-bit Linux with systemd. It takes
# the libraries from this system, and asks dpkg for their licences. `make bundle` calls it:
#
#   make-bundle.sh SOURCE VERSION OUTPUT      in a build directory; it writes OUTPUT/rgkvfs-VERSION-PROCESSOR.tar.gz
#
# The archive has one directory. In it are bundle.sh, the maintainer scripts of the packages, the tree `files` with the
# paths of `make install`, the list `contents` of that tree, and the line "VERSION PROCESSOR" in `release`.
set -euo pipefail
source=$(realpath "$1") version=$2 processor=$(uname -m)
. "$source/.package/stage.sh"
for tool in patchelf dpkg-query; do
    command -v $tool >/dev/null || { echo "make bundle needs $tool: see rgkv-install(7)" >&2; exit 1; }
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

needed=$(env -u LD_LIBRARY_PATH -u LD_PRELOAD ldd "${programs[@]/#/$prefix/sbin/}")
! grep 'not found' <<<"$needed" >&2 || exit 1
mapfile -t libraries < <(sed -nE 's,^\t(.* => )?(/.*) \(0x.*,\2,p' <<<"$needed" | sort -u)
# A loader works only with its own C library. So each set of libraries has a directory of its own, and a program changes
# to the new set by the one rename that installs it.
home=/usr/local/lib/rgkvfs/$(cat "${libraries[@]}" | md5sum | cut -c 1-12)
mkdir -p "$top/files$home"
install -m 755 "${libraries[@]}" "$top/files$home"

# LD_LIBRARY_PATH would reach the programs that ours start. Unlike RUNPATH, RPATH holds for all libraries.
for program in "${programs[@]/#/$prefix/sbin/}"; do
    strip --remove-section=.comment "$program"
    patchelf --set-interpreter "$home/$(basename "$(patchelf --print-interpreter "$program")")" "$program"
    patchelf --force-rpath --set-rpath "$home" "$program"
done

# ---- their licences ----

# Debian 12 lists some files below /lib, and some below /usr/lib.
owner_of() {
    local path
    path=$(realpath "$1")
    { dpkg-query -S "$path" 2>/dev/null || dpkg-query -S "${path#/usr}"; } | sed -n '/^diversion/!s/: .*//p'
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
        cp "/usr/share/doc/${package%:*}/copyright" "$doc/licences/${package%:*}"
        dpkg-query -W -f "${library##*/} \${source:Package} \${source:Version}\n" "$package"
    done
} >"$doc/libraries"
cp -rL /usr/share/common-licenses "$doc/licences"

# ---- the archive ----

for package in rgkvd rgkvfs; do
    for script in postinst prerm postrm; do
        maintainer_script $package $script "$top/files" /usr/local >"$top/$package.$script"
    done
done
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
