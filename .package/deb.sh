#!/bin/bash
# Builds the Debian packages rgkvd and rgkvfs with dpkg-dev alone, without a network. `make deb` calls it:
#
#   deb.sh SOURCE VERSION OUTPUT        in a build directory; the .deb files go to OUTPUT
set -euo pipefail

# The packages need the libraries of the system that built them, so the version names it: 0.8.0+deb12, +ubuntu24.04.
distribution() (
    # shellcheck source=/dev/null
    . /etc/os-release
    echo "${ID/#debian/deb}${VERSION_ID:-${VERSION_CODENAME:-}}" | tr -cd 'a-z0-9.'
)

source=$(realpath "$1") version=$2+$(distribution) output=$3
. "$source/.package/stage.sh"
command -v dpkg-shlibdeps >/dev/null || { echo "make deb needs dpkg-dev" >&2; exit 1; }
mkdir -p "$output"
output=$(realpath "$output")
build=$output/build
architecture=$(dpkg --print-architecture)
# Only a person can give an address that lintian accepts.
maintainer="${DEBFULLNAME:-rgkvfs} <${DEBEMAIL:-$(id -un)@$(hostname -f 2>/dev/null || hostname)}>"
time_of_sources() { git -C "$source" log -1 --format=%ct 2>/dev/null || stat -c %Y "$source/configure.ac"; }
export SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(time_of_sources)}

# ---- installed below $all, then shared out ----

stage "$build" --prefix=/usr --with-systemdsystemunitdir=/usr/lib/systemd/system --with-mounthelperdir=/usr/sbin
all=$build/all
rm -rf "$build/rgkvd.pkg" "$build/rgkvfs.pkg"

# `make install` has other names for its hooks, because dpkg would stop and ask about a file that it finds in /etc.
find "$all/etc" -name '*rgkvfs-local*' | while read -r path; do mv "$path" "${path%-local*}${path##*-local}"; done
find "$all/usr/sbin" -lname /usr/sbin/rgkvfs -exec ln -sfn rgkvfs {} \;

for package in rgkvd rgkvfs; do
    find "$all" ! -type d -printf '%P\n' | files_of $package | while read -r path; do
        mkdir -p "$build/$package.pkg/$(dirname "$path")"
        mv "$all/$path" "$build/$package.pkg/$path"
    done
done

# ---- what only packages have ----

for package in rgkvd rgkvfs; do
    root=$build/$package.pkg
    mkdir -p "$root/DEBIAN"
    for script in postinst prerm postrm; do
        maintainer_script $package $script "$root" /usr >"$root/DEBIAN/$script"
    done
    preinst_script >"$root/DEBIAN/preinst"
    chmod 755 "$root"/DEBIAN/{pre,post}{inst,rm}
    [ ! -d "$root/etc" ] || find "$root/etc" -type f -printf '/etc/%P\n' | sort >"$root/DEBIAN/conffiles"
done

documents() {
    local doc=$build/$1.pkg/usr/share/doc/$1
    mkdir -p "$doc"
    cp "$source/LICENSE" "$doc/copyright"
    # Debian's format demands a signature. This one is constant, for the reason in stage.sh.
    printf '%s (%s) unstable; urgency=medium\n\n  * See rgkv-releases(7).\n\n -- %s\n' "$1" "$version" \
        'rgkvfs <rgkvfs@rgkvfs.invalid>  Thu, 01 Jan 2026 00:00:00 +0000' | gzip -9n >"$doc/changelog.gz"
    find "$build/$1.pkg/usr/share/man" -type f -exec gzip -9n {} +
}

# with_programs PACKAGE COMMAND…: the package's compiled programs are the command's last arguments.
with_programs() { find "$build/$1.pkg/usr/sbin" \( -name "$1" -o -name "$1-csi" \) -exec "${@:2}" {} +; }

# shlibdeps wants a debian/control somewhere.
dependencies() {
    mkdir -p "$build/shlibs/debian"
    printf 'Source: rgkvfs\n\nPackage: rgkvfs\nArchitecture: any\n' >"$build/shlibs/debian/control"
    (cd "$build/shlibs" && with_programs "$1" dpkg-shlibdeps -O 2>/dev/null) | sed 's/^shlibs:Depends=//'
}

# control PACKAGE RELATIONS: the description comes on standard input
control() {
    cat <<CONTROL
Package: $1
Source: rgkvfs
Version: $version
Architecture: $architecture
Maintainer: $maintainer
Installed-Size: $(du -k --apparent-size -s --exclude=DEBIAN "$build/$1.pkg" | cut -f 1)
Section: admin
Priority: optional
Depends: $(dependencies "$1")$2
CONTROL
    cat
}

pack() {
    documents "$1"
    with_programs "$1" strip --remove-section=.comment --remove-section=.note
    control "$1" "$2" >"$build/$1.control"
    mv "$build/$1.control" "$build/$1.pkg/DEBIAN/control"
    (cd "$build/$1.pkg" && find . -type f ! -path './DEBIAN/*' ! -path './etc/*' -printf '%P\0' | sort -z |
        xargs -0 md5sum) >"$build/$1.md5"
    mv "$build/$1.md5" "$build/$1.pkg/DEBIAN/md5sums"
    chmod -R u=rwX,go=rX "$build/$1.pkg"
    dpkg-deb --root-owner-group -Zxz --build "$build/$1.pkg" "$output/$1_${version}_$architecture.deb"
}
pack rgkvd '
Suggests: rgkvfs' <<'TEXT'
Description: node of a replicated key/value store that is mounted as files
 A node holds replicas of raft groups; three of them make a cluster that goes
 on when one machine dies. What is acknowledged is on the disks of a majority.
 Installing it starts nothing: "rgkvfs init" or "rgkvfs connect" does that.
TEXT
pack rgkvfs ', fuse3
Recommends: rgkvd
Replaces: rgkvd (<< 0.7.0)' <<'TEXT'
Description: replicated key/value store as a file system
 Mounts a cluster of rgkvd nodes, or a single node of its own, as a directory:
 reading a file is Get, writing it is Put, appending is Append. The cluster is
 run by writing to files under /.ctrl. It also gives volumes to Docker, Podman
 and Kubernetes.
TEXT
