# shellcheck shell=sh
# Chooses between packages and a bundle for each machine, builds them, and links the machine's files into $work/MACHINE.
# The facts:
#
#     kind      packages or bundle
#     target    what make must build for the machine, if anything
#     wanted    the checksum that the machine reports once it has these files

build=${RGKVFS_BUILD:-$source/.build/quickstart}

# is_newer RELEASE OTHER
is_newer() { [ "$1" != "$2" ] && [ "$(printf '%s\n' "$1" "$2" | sort -V | tail -n 1)" = "$1" ]; }

# Programs in /usr/local precede those of packages in PATH, so packages do not fit a machine that has rgkvfs there.
packages_fit() {
    has 0 builds && ! has "$1" in_usr_local &&
        has "$1" processor "$(fact 0 processor)" && has "$1" system "$(fact 0 system)"
}

# can_cross_build PROCESSOR: x86-64 and arm64 build for each other (.package/cross.sh).
can_cross_build() { case "$1 $(fact 0 processor)" in "aarch64 x86_64" | "x86_64 aarch64") ;; *) false ;; esac }

# Prefers a bundle given by --bundle, unless the machine has installed packages that this machine can build.
choose_kind() {
    local processor recipe
    recipe='"Building the bundles elsewhere" in man/rgkv-setup.7.md has a command for that; then add --bundle FILE'
    processor=$(fact "$1" processor)
    if packages_fit "$1" && { has "$1" release || [ ! -e "$work/given-$processor" ]; }; then
        set_fact "$1" kind packages
        set_fact "$1" target deb/made
    elif [ -e "$work/given-$processor" ]; then
        set_fact "$1" kind bundle
    elif has 0 builds && has 0 processor "$processor"; then
        set_fact "$1" kind bundle
        set_fact "$1" target bundle/made
    elif has 0 builds && can_cross_build "$processor"; then
        set_fact "$1" kind bundle
        set_fact "$1" target cross/made
    elif has 0 builds; then
        refuse "$1" "its processor is $processor, and this machine builds for $(fact 0 processor). $recipe"
    else
        refuse "$1" "it needs a bundle for $processor, and only Debian 12, Ubuntu 24.04 or later can build one. $recipe"
    fi
    if is_newer "$(fact "$1" release)" "$version"; then
        refuse "$1" "it has release $(fact "$1" release), and this clone has the older $version. Update the clone"
    fi
}

choose_kinds() {
    local machine
    has 0 processor || return 0 # This machine has failed an early check.
    for machine in $(those_with processor); do choose_kind "$machine"; done
}

# The quick start, typed as root, leaves files that an ordinary user cannot replace.
check_build_directory() {
    local directory="$build"
    any_has target || return 0
    until [ -e "$directory" ]; do directory=$(dirname "$directory"); done
    [ -w "$directory" ] || refuse 0 "you cannot write to $directory, where the build goes." \
        "Run the command as root, or first: sudo chown -R $(id -un) $(quote "$source")"
}

assign_packages() {
    local package file
    for package in rgkvd rgkvfs; do # Take the newest: packages built before a distribution upgrade may remain.
        ln -s "$(ls -t "$build/deb/${package}_$version+"*.deb | first)" "$work/$1/$package.deb"
    done
    set_fact "$1" wanted "$(for file in "$work/$1"/*.deb; do dpkg-deb -I "$file" md5sums; done | md5sum)"
}

assign_bundle() {
    local file
    file=$work/given-$(fact "$1" processor)
    [ -e "$file" ] || file=$build/bundle/rgkvfs-$version-$(fact "$1" processor).tar.gz
    ln -s "$file" "$work/$1/bundle.tar.gz"
    set_fact "$1" wanted "$(tar -xzOf - --wildcards '*/contents' <"$file" | md5sum)"
}

has_this_build() { has "$1" "$(fact "$1" kind)_sum" "$(fact "$1" wanted)" && has "$1" release "$version"; }

build_all() {
    local machine targets needs=--pack
    targets=$(for machine in $machines; do facts "$machine" target; done | sort -u)
    if [ -n "$targets" ]; then
        echo "Building release $version in $build. The first time, that takes some minutes."
        ! any_has target cross/made || needs=--cross
        if ! has 0 user 0 && ! sh "$source/tests/packages.sh" $needs 2>/dev/null; then
            echo "  installing packages"
            as_root 0 sh "$source/tests/packages.sh" $needs </dev/null >/dev/null || exit 1
        fi
        # shellcheck disable=SC2086
        sh "$source/fuse/build.sh" $targets || exit 1
        build=$(realpath "$build")
    fi
    for machine in $machines; do
        mkdir "$work/$machine"
        "assign_$(fact "$machine" kind)" "$machine"
    done
}

# This check follows the build, because only the built packages know their dependencies.
check_packages() {
    local machine file
    for machine in $(those_with kind packages); do
        has_this_build "$machine" || ask "$machine" check_apt \
            "$(for file in "$work/$machine"/*.deb; do dpkg-deb -f "$file" Depends; done | paste -sd,)"
    done
    end_if_refused
}
