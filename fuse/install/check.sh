# shellcheck shell=sh
# The first part of install.sh, which changes nothing: it asks all machines for their facts, and decides what each gets.
# `check` sets $newcomers and $sponsor, or ends the command with all refusals.

is_newer() { [ "$1" != "$2" ] && [ "$(printf '%s\n' "$1" "$2" | sort -V | tail -n 1)" = "$1" ]; }
list_facts() { for i in $machines; do facts "$i" "$1" | sed "s/^/$2$(fact "$i" name): /"; done; }
end_if_refused() {
    [ -n "$(list_facts refusal '')" ] || return 0
    list_facts refusal 'install.sh: ' >&2
    echo "install.sh: nothing was changed." >&2
    exit 1
}

# A machine may be named twice, or be this one, so that the same command works on each machine of a cluster.
collect_facts() {
    distinct=
    for i in $machines; do
        echo "Checking $(fact "$i" name)."
        ! reach "$i" || ask "$i" look "$mountpoint" "$data"
        for other in $distinct; do
            has "$i" identity && [ "$(fact "$i" identity)" = "$(fact "$other" identity)" ] && continue 2
        done
        distinct="$distinct $i"
    done
    machines=$distinct
}

# Programs in /usr/local precede those of packages in PATH, so packages do not fit a machine that has rgkvfs there.
packages_fit() {
    has 0 builds && ! has "$1" in_usr_local &&
        [ "$(fact "$1" processor) $(fact "$1" system)" = "$(fact 0 processor) $(fact 0 system)" ]
}

# Sets the facts `kind`, to packages or bundle, and `target`, if make must build that. A bundle of --bundle saves the
# build, but replaces no packages that fit.
choose_kind() {
    processor=$(fact "$1" processor)
    if packages_fit "$1" && { has "$1" release || [ ! -e "$work/given-$processor" ]; }; then
        set_fact "$1" kind packages
        set_fact "$1" target deb/made
    elif [ -e "$work/given-$processor" ]; then
        set_fact "$1" kind bundle
    elif has 0 builds && [ "$processor" = "$(fact 0 processor)" ]; then
        set_fact "$1" kind bundle
        set_fact "$1" target bundle/made
    elif has 0 builds; then
        refuse "$1" "its processor is $processor, and this machine builds for $(fact 0 processor). $recipe"
    else
        refuse "$1" "it needs a bundle for $processor, and only Debian 12, Ubuntu 24.04 or later can build one. $recipe"
    fi
    ! is_newer "$(fact "$1" release)" "$version" ||
        refuse "$1" "it has release $(fact "$1" release), and this clone has the older $version. Update the clone"
}
recipe='"Building the bundle elsewhere" in man/rgkv-install.7.md has a command for that; then add --bundle FILE'

# The quick start, typed as root, leaves files that an ordinary user cannot replace.
check_build_directory() {
    [ -n "$(those_with target)" ] || return 0
    directory=$build
    until [ -e "$directory" ]; do directory=$(dirname "$directory"); done
    [ -w "$directory" ] || refuse 0 "you cannot write to $directory, where the build goes." \
        "Type the command as root, or first: sudo chown -R $(id -un) $(quote "$source")"
}

# Sets $newcomers, which have no role yet, and $sponsor, whose cluster they join. A sponsor among them founds a cluster.
choose_sponsor() {
    newcomers=$(those_with newcomer) sponsor=0
    for i in $(those_with founding | grep -vx 0); do
        refuse "$i" "it was interrupted while it made a cluster. Type the command again on that machine"
    done
    if has 0 founding || { has 0 cluster && ! has 0 newcomer; }; then return; fi
    if [ "$newcomers" = "$(those_with identity)" ] && [ -z "$(those_with joining)" ]; then
        set_fact 0 founding yes
        return
    fi
    members=$(for i in $(those_with cluster); do has "$i" newcomer || echo "$i"; done)
    sponsor=$(echo "$members" | head -n 1)
    [ -n "$mountpoint" ] && [ -n "$newcomers" ] || return 0
    # shellcheck disable=SC2086
    if [ -z "$members" ]; then
        others=$(for i in $machines; do has "$i" blank || echo "$i"; done)
        refuse 0 "a key, data or settings of rgkvfs are on $(names $others), but no named machine runs a node that" \
            "could admit $(names $newcomers). Name such a host, too. For a new cluster, use only new machines"
    elif [ "$(for i in $members; do fact "$i" cluster; done | sort -u | wc -l)" != 1 ]; then
        refuse 0 "it runs no member of a cluster, and $(names $members) belong to several clusters." \
            "Name the hosts of only one"
    elif has 0 blank && [ "$newcomers" != 0 ]; then
        refuse 0 "it is new, but a cluster runs on $(names $members) already. For a new cluster, name only new hosts." \
            "To join that cluster, name only its members first, and add the other hosts by a second command"
    fi
}

# Sets the fact `address` of the machines whose ports are checked. Each uses its route to the sponsor, as connect does.
find_addresses() {
    first_host=$(echo "$newcomers" | grep -vx 0 | head -n 1)
    if ! has "$sponsor" address; then
        [ -n "$first_host" ] || return 0
        ask 0 route "$(for name in ssh_ipv4 default_address ssh_ipv6 first_address; do
            ! fact "$first_host" $name || break
        done)"
    fi
    has "$sponsor" address || return 0
    for i in $newcomers; do has "$i" address || ask "$i" route "$(fact "$sponsor" address)"; done
}

# True for the members of the sponsor's cluster, and for the machines that are to join it.
is_in_cluster() {
    [ -n "$sponsor" ] || return
    has "$1" newcomer || { has "$1" cluster && [ "$(fact "$1" cluster)" = "$(fact "$sponsor" cluster)" ]; }
}

check_ports() {
    [ -n "$newcomers" ] && [ -n "$sponsor" ] || return 0
    find_addresses
    peers=$(for i in $(those_with address); do ! is_in_cluster "$i" || echo "$i"; done)
    [ "$(echo "$peers" | wc -l)" -gt 1 ] || return 0
    echo "Checking port 7400 between the machines."
    for i in $peers; do has "$i" node || { listeners="$listeners $i" && ask "$i" listen "$(fact "$i" address)"; }; done
    set -f # An IPv6 address has brackets.
    for i in $peers; do
        # shellcheck disable=SC2046
        ask "$i" probe_ports $(for other in $(has "$i" newcomer && echo "$peers" || echo "$newcomers"); do
            [ "$i" = "$other" ] || facts "$other" address
        done)
        for address in $(facts "$i" cannot_reach); do
            set_fact "$(those_with address "$address" | head -n 1)" obstacle \
                "$(fact "$i" name) cannot connect to it at $address." \
                "Open that TCP port in its firewall: \"Firewalls\" in man/rgkv-setup.7.md has the commands"
        done
    done
    set +f
    end_listeners
}
end_listeners() {
    for i in $listeners; do run "$i" unlisten || true; done
    listeners=
}

# An obstacle keeps a machine from joining. Without --cluster it is only a warning: the machine may become a client.
check() {
    newcomers='' sponsor=''
    collect_facts
    for i in $(those_with processor); do ! has 0 processor || choose_kind "$i"; done
    check_build_directory
    if [ -z "$(list_facts refusal '')" ]; then
        choose_sponsor
        check_ports
    fi
    if [ -n "$sponsor" ] && [ -n "$newcomers" ] && has "$sponsor" insecure; then
        set_fact "$sponsor" obstacle "its cluster has no secret, so it has no tokens for new machines." \
            "Follow \"Give a cluster a secret\" in man/rgkv-upgrade.7.md first"
    fi
    for i in $(those_with mounted); do # init takes a private store over, but connect does not.
        ! has "$i" blank || has "$i" founding ||
            set_fact "$i" obstacle "$mountpoint is mounted already. Unmount it." \
                "\"From one machine to three\" in man/rgkv-setup.7.md shows how to copy its files later"
    done
    for i in $machines; do
        facts "$i" obstacle | while read -r text; do
            set_fact "$i" "$([ -n "$mountpoint" ] && echo refusal || echo warning)" "$text"
        done
    done
    end_if_refused
    list_facts warning 'Warning for '
    list_facts remount 'After the upgrade, remount on '
    list_facts goes_first 'Upgraded before its node, on '
}
