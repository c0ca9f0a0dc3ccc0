# shellcheck shell=sh
# The check that apt can install our packages. It changes neither apt's lists nor its cache, and takes no lock.

# quiet_apt ARGUMENT…: its output goes to $scratch/output.
quiet_apt() {
    apt-get -qq -o Debug::NoLocking=1 -o Dir::Cache::pkgcache= -o Dir::Cache::srcpkgcache= -o Acquire::Retries=0 \
        -o Acquire::http::Timeout=20 ${lists:+-o "Dir::State::lists=$lists"} "$@" >"$scratch/output" 2>&1
}
apt_errors() { grep -E '^E: |^ .*(Depends|Breaks|Conflicts): ' "$scratch/output" | head -n 2 | tr -s ' \n' ' '; }

# can_satisfy DEPENDENCIES: true if they are installed, or can be installed without a removal. Only a download shows
# that the mirror has the packages.
can_satisfy() {
    set -- satisfy --no-install-recommends --no-remove "$1"
    quiet_apt --print-uris "$@" || return
    ! grep -q "^'" "$scratch/output" || quiet_apt -o "Dir::Cache::archives=$scratch/archives" --download-only "$@"
}

# check_dependencies DEPENDENCIES. Like the installation, it tries apt's present lists first, and then new lists.
check_dependencies() {
    local lists='' mirror_error='' errors doomed
    can_satisfy "$1" && return
    lists=$scratch/lists
    cp -p /var/lib/apt/lists/* "$lists" 2>/dev/null
    # The hooks of an update would tell other programs that the system has new lists.
    printf '#clear APT::Update::%s;\n' Post-Invoke Post-Invoke-Success >"$scratch/config"
    quiet_apt update -c "$scratch/config" -o APT::Update::Error-Mode=any ||
        mirror_error=$(grep -m 1 '^E: ' "$scratch/output")
    can_satisfy "$1" && return
    errors=$(apt_errors)
    quiet_apt --simulate satisfy --no-install-recommends "$1"
    doomed=$(awk '$1 == "Remv" { print $2 }' "$scratch/output" | paste -sd' ')
    if [ -n "$doomed" ]; then
        report refusal "apt would have to remove these packages for rgkvfs: $doomed. If you agree, run there:" \
            "apt install $(awk '$1 == "Inst" { print $2 }' "$scratch/output" | paste -sd' ')"
    elif [ -n "$mirror_error" ]; then
        report refusal "apt lacks packages that rgkvfs needs, and reaches no mirror ($mirror_error)." \
            "Make \"apt update\" work there. $bundle_remedy"
    else
        report refusal "apt cannot install what rgkvfs needs (${errors% }). Check its sources, and try" \
            "\"apt --fix-broken install\" there. $bundle_remedy"
    fi
}
bundle_remedy='A new machine needs no apt with --bundle FILE, which "sh fuse/build.sh bundle" makes'

# packages_with STATUS: prints the packages whose abbreviated status matches the pattern.
packages_with() { dpkg-query -W -f '${db:Status-Abbrev} ${Package}\n' | sed -n "s/^$1 //p"; }

# check_apt DEPENDENCIES: as in a package's field Depends. After an interrupted upgrade only holds are checked, because
# install_package repairs dpkg's state.
check_apt() {
    local scratch held broken
    held=$(packages_with h.. | grep -xE 'rgkvd|rgkvfs' | paste -sd' ')
    broken=$(packages_with '.[FH].' | paste -sd' ')
    if [ -n "$held" ]; then
        report refusal "apt holds back $held. Leave the host out, or run there: apt-mark unhold $held"
    elif has_marker upgrading || pidof -q dpkg; then
        return 0
    elif [ -n "$broken" ]; then
        report refusal "dpkg has not finished installing $broken. Make \"dpkg --configure -a\" succeed there"
    elif packages_with .i. | grep -qx fuse && ! packages_with .i. | grep -qx fuse3; then
        report refusal "rgkvfs needs the package fuse3, which replaces its package fuse. Run there: apt install fuse3"
    else
        scratch=$(mktemp -d) && chmod 755 "$scratch" && mkdir -p "$scratch/lists/partial" "$scratch/archives/partial" ||
            return
        check_dependencies "$1"
        rm -rf "$scratch"
    fi
}
