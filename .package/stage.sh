# shellcheck shell=bash
# What deb.sh and make-bundle.sh share. Both run in a build directory, and set $source.
# shellcheck disable=SC2154

# install.sh restarts a node if the checksum of any packed file has changed. So no packed file may depend on the user,
# the locale, the time or the clone.
export LC_ALL=C.UTF-8
umask 022

# stage DIRECTORY OPTION…: installs everything below DIRECTORY/all, and sets $programs to the names of the compiled
# programs. They are those of the build directory, so nothing is compiled again. A second configuration in DIRECTORY,
# with these options, makes the units and manual pages for their paths.
stage() {
    local driver=--enable-csi
    programs=(rgkvd rgkvfs rgkvfs-csi)
    if [ ! -e rgkvfs-csi ]; then
        programs=(rgkvd rgkvfs) driver=--disable-csi
        echo "This build has no CSI driver, so none is packed. See rgkvfs-csi(8)." >&2
    fi
    mkdir -p "$1"
    rm -rf "$1/all"
    cp "${programs[@]}" "$1"
    (cd "$1" && "$source/configure" -q --sysconfdir=/etc --localstatedir=/var --with-updatehookdir=/etc \
        --disable-dependency-tracking $driver "${@:2}")
    env -u MAKEFLAGS make -s -C "$1" "${programs[@]/#/--assume-old=}" install-staged DESTDIR="$1/all" >/dev/null
}

# files_of PACKAGE: filters a list of paths. The node's files have its name in their paths. All others are the mount's.
files_of() { if [ "$1" = rgkvd ]; then grep -E '(^|/)rgkvd'; else grep -vE '(^|/)rgkvd'; fi; }

# maintainer_script PACKAGE SCRIPT ROOT PREFIX: prints the script for the files below ROOT. It gets the names of the
# package's units for @units@, and the text of functions.sh for the line that reads it.
maintainer_script() {
    local units
    units=$(find "$3$4/lib/systemd/system" -maxdepth 1 -type f -printf '%P\n' | files_of "$1" | sort | paste -sd' ')
    sed -e "s/@units@/$units/; s,@prefix@,$4," -e "/^\. functions\.sh$/{r $source/.package/functions.sh" -e 'd;}' \
        "$source/.package/$1.$2"
}

# Prints preinst, and replaces its line ". floor.sh" with the floor's variables and the installer's checks.
preinst_script() {
    sed '/^\. floor\.sh$/,$d' "$source/.package/preinst"
    sh "$source/fuse/install/print-floor.sh" "$source"
    cat "$source/fuse/install/machine/floor.sh"
    sed '1,/^\. floor\.sh$/d' "$source/.package/preinst"
}
