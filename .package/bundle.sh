#!/bin/sh
# Installs or removes the bundle of rgkvfs, as dpkg does with its packages. An interrupted command can be repeated.
#
#   sh bundle.sh install       in the unpacked archive. It restarts a running node, and upgrades the mounts in place
#   sh bundle.sh remove        stops the node, the plug-in and the CSI driver; mounts go on
#   sh bundle.sh purge         also disables the units. Data, secret, passwords and your own settings stay
set -eu
umask 022
PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
here=$(cd "$(dirname "$0")" && pwd)
libdir=/usr/local/lib/rgkvfs # It has the libraries, and a copy of this script with its files.
own_files="bundle.sh release rgkvd.postinst rgkvd.prerm rgkvd.postrm rgkvfs.postinst rgkvfs.prerm rgkvfs.postrm"

say() { echo "rgkvfs: $*"; }
fail() { say "$*" >&2; exit 1; }
paths_in() { cut -d ' ' -f 2 "$@"; }
run_scripts() { for package in rgkvfs rgkvd; do sh "$here/$package.$1" "$2"; done; }
installed_version() { rgkvd --version 2>/dev/null | sed 's/.* //'; }

is_own_directory() { case $1 in *rgkv* | *.service.d) ;; *) false ;; esac; }

# The packages may have replaced a link of ours by one of theirs.
delete_files() {
    while read -r path; do
        case $path:$(readlink "$path" || true) in /sbin/*:/usr/local/* | /usr/local/* | /etc/*) rm -f "$path" ;; esac
        while path=${path%/*} && is_own_directory "$path" && rmdir "$path" 2>/dev/null; do :; done
    done
}

# ---- install ----

check() {
    [ -d "$here/files" ] || fail "to install, unpack the archive and run its bundle.sh"
    read -r version processor <"$here/release"
    [ "$processor" = "$(uname -m)" ] || fail "this bundle is for $processor, but the processor is $(uname -m)"
    newest=$(printf '%s\n' "$version" "$before" | sort -V | tail -n 1)
    [ "$newest" = "$version" ] ||
        fail "release $before is installed, and this bundle has the older $version. To go back, see rgkv-upgrade(7)"
    sh "$here/preinst" install
}

is_wanted() {
    case $1 in
    /etc/apt/* | /etc/needrestart/*) [ -d /etc/apt ] ;;
    /usr/local/bin/*) ! [ /usr/local/bin -ef /usr/local/sbin ] ;;
    /sbin/*) false ;; # See link_helpers.
    esac
}

# `leftovers` lists each file that an earlier or an interrupted installation may have left.
# All files are on the disk before the first one is renamed, so a full disk or a power cut leaves whole programs.
copy_files() {
    mkdir -p $libdir /usr/local/sbin
    paths_in "$here/contents" >>$libdir/leftovers
    [ ! -e $libdir/contents ] || paths_in $libdir/contents >>$libdir/leftovers
    rm -f $libdir/contents
    wanted=$(paths_in "$here/contents" | while read -r path; do ! is_wanted "$path" || echo "$path"; done)
    for file in $own_files; do cp "$here/$file" $libdir; done
    for path in $wanted; do
        mkdir -p "${path%/*}"
        rm -f "$path~"
        cp -P --preserve=mode "$here/files$path" "$path~"
    done
    sync -f $libdir /etc /sbin
    for path in $wanted; do mv -f "$path~" "$path"; done
    # shellcheck disable=SC2086 # No path has a space.
    ! command -v restorecon >/dev/null || restorecon $wanted || true
}

# Removing our packages would stop the node and the plug-in, and purging them would delete the settings. So each package
# is first replaced by an empty one, which has no such scripts.
drop_packages() {
    for package in rgkvd rgkvfs; do
        case $(dpkg-query -W -f '${db:Status-Status}' $package 2>/dev/null) in '' | not-installed) continue ;; esac
        empty=$(mktemp -d)
        mkdir -p "$empty/package/DEBIAN"
        printf 'Package: %s\nVersion: 0\nArchitecture: all\nMaintainer: rgkvfs\nDescription: empty\n' $package \
            >"$empty/package/DEBIAN/control"
        { dpkg-deb -b "$empty/package" "$empty/deb" && dpkg -i "$empty/deb" && dpkg -P $package; } >"$empty/log" 2>&1 ||
            fail "the package $package cannot be removed: $(cat "$empty/log" && rm -r "$empty")"
        rm -r "$empty"
        say "the bundle has replaced the package $package"
    done
}

# mount(8) looks only in /sbin, which some systems keep read-only.
link_helpers() {
    for path in $(paths_in "$here/contents" | grep '^/sbin/'); do
        ln -sfn /usr/local/sbin/rgkvfs "$path" 2>/dev/null && continue
        say "warning: /sbin is read-only, so lines in /etc/fstab do not work, and only rgkvfs umount waits for a volume"
        return
    done
}

install() {
    before=$(installed_version)
    check
    copy_files
    drop_packages
    link_helpers
    sh "$here/rgkvfs.postinst" configure "$before"
    rgkvfs upgrade --outdated || true # This finds the mounts of the packages, whose program had another path.
    sh "$here/rgkvd.postinst" configure "$before"
    grep -vxF "$(paths_in "$here/contents")" $libdir/leftovers | delete_files
    cp "$here/contents" $libdir # Only a complete installation has this file.
    rm $libdir/leftovers
    sync -f $libdir /etc /sbin
    say "release $version is installed. Its libraries get no updates from this system: see rgkv-install-spec(7)"
}

# ---- remove ----

remove() {
    if [ -e /usr/sbin/rgkvfs ] && ! [ /usr/sbin/rgkvfs -ef /usr/local/sbin/rgkvfs ] && [ "$action" = purge ]; then
        fail "the packages are installed, too, and need the settings: use remove instead of purge"
    fi
    [ ! -e /usr/local/lib/systemd/system/rgkvd.service ] || run_scripts prerm remove
    { paths_in $libdir/contents "$here/contents" || true; cat $libdir/leftovers || true; } 2>/dev/null |
        sed 'p; s/$/~/' | delete_files
    run_scripts postrm "$action"
    rm -rf $libdir
    say "the bundle is removed"
}

action=${1:-}
case $#:$action in
1:install) step=install ;;
1:remove | 1:purge) step=remove ;;
*) echo "usage: sh bundle.sh install | remove | purge" >&2 && exit 2 ;;
esac
[ "$(id -u)" = 0 ] || fail "this needs root: use sudo"
$step
