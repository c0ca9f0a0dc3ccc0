# shellcheck shell=sh
# The checks of install.sh, which change nothing. check_all leaves a plan (plan.sh), or ends the command with all
# refusals.

# Prints the cluster's machines that have the same host name as the given machine, and precede it.
namesakes_of() {
    local host other
    host=$(fact "$1" host_name)
    for other in $(those_with host_name "$host"); do
        if [ "$other" -lt "$1" ] && is_in_cluster "$other"; then name_of "$other"; fi
    done
    if has "$1" role new; then facts "$sponsor" live_peer | awk -v host="$host" '$2 == host { print $1 }'; fi
}

check_host_names() {
    local machine other
    for machine in $(those is_in_cluster); do
        other=$(namesakes_of "$machine" | first)
        [ -z "$other" ] || set_fact "$machine" warning "it has the same host name as $other." \
            "Kubernetes' fail-over needs different host names. To change one: hostnamectl set-hostname NAME"
    done
}

# Only init copies the files of a private store that is mounted at the mount point.
check_mount_points() {
    local machine
    for machine in $(those_with action join); do
        has "$machine" mounted && has "$machine" role new || continue
        set_fact "$machine" obstacle "$mountpoint is mounted already, and its files would not be copied. Choose" \
            "another mount point, or unmount it and copy them later: see \"From the quick start to a cluster\" in" \
            "man/rgkv-install.7.md"
    done
}

# A node without a majority cannot tell whether its restart is safe, unless the plan brings the majority back first.
# The one stop needs no majority, and may bring back the majority of the nodes that are upgraded already.
check_isolated_nodes() {
    local machine
    for machine in $(those_with role isolated); do
        if is_in_one_stop "$machine" || { any_has below_floor && has "$machine" release "$version"; }; then continue; fi
        [ -n "$mountpoint" ] && [ -n "$sponsor" ] && has "$sponsor" action resume ||
            refuse "$machine" "$(fact "$machine" trouble). Remove that cause, or stop the node first" \
                "(systemctl stop rgkvd): a stopped node needs no check"
    done
}

# A member that returns empty takes its old place, and its old copy is then worthless.
check_empty_members() {
    local machine directory
    for machine in $(those_with role new); do
        was_member "$machine" || continue
        if [ -z "$data" ] && directory=$(fact "$sponsor" data_directory); then
            ask "$machine" check_forgotten_data "$directory"
        fi
        set_fact "$machine" warning "it was a member, but has no data, so it will copy its files again." \
            "If its old data disk exists, interrupt this command, mount the disk, and name the directory by --data"
    done
}

check_sponsor() {
    any_has action join && has "$sponsor" insecure || return 0
    set_fact "$sponsor" obstacle "its cluster has no secret, so it has no tokens for new machines." \
        "Follow \"Give a cluster a secret\" in man/rgkv-security.7.md first"
}

# Turns the obstacles into refusals if --cluster has machines to set up, or refuses anyway. Otherwise they become
# warnings: an obstacle prevents neither an upgrade nor the use of a machine as a client.
weigh_obstacles() {
    local machine text weight=warning
    if [ -n "$mountpoint" ] && { any_has action || any_has refusal; }; then weight=refusal; fi
    for machine in $machines; do
        facts "$machine" obstacle | while read -r text; do set_fact "$machine" $weight "$text"; done
    done
}

lacks_facts() { ! has "$1" role; }

check_all() {
    ask_all look "$mountpoint" "$data" "$given_addresses"
    choose_kinds
    [ -n "$(those lacks_facts)" ] || check_other_machines
    if ! any_has refusal; then # A plan needs the facts of all machines.
        make_plan
        check_isolated_nodes
    fi
    if ! any_has refusal && [ -n "$sponsor" ]; then
        check_sponsor
        check_empty_members
        check_mount_points
        check_host_names
        check_network
    fi
    check_build_directory
    weigh_obstacles
    end_if_refused
    show_facts warning 'Warning for '
    show_facts remount 'After the upgrade, remount on '
}
