# shellcheck shell=sh
# Installs the programs, and carries out the plan (plan.sh). The facts:
#
#     installed    this run has installed the programs, or has found them there
#     set_up       this run has given the machine its role

# ---- the programs ----

copy_files() {
    local file
    for file in "$work/$1"/*; do
        echo "Copying ${file##*/}, $(du -Lm "$file" | cut -f 1) MB."
        as_root "$1" dd "of=/var/lib/rgkvfs-install/files/${file##*/}" bs=64K status=none <"$file" || return
    done
}

announce_installation() {
    local verb=installing
    if has "$1" release; then verb="upgrading from $(fact "$1" release) to"; fi
    heading "$1" "$verb $version ($(fact "$1" kind))"
}

finish_on() {
    local services=''
    has "$1" action || services=$(facts "$1" service) # The services of a purged machine still lack their settings.
    run "$1" finish "$version" "$services" && return
    [ $? = 3 ] && set_fact "$1" failure "mounts on $(name_of "$1") wait for their cluster, and still run the old" \
        "program. Start the nodes, and run the same command again"
}

install_on() {
    set_fact "$1" installed yes
    if ! has_this_build "$1"; then
        announce_installation "$1"
        run "$1" prepare && copy_files "$1" && run "$1" "install_$(fact "$1" kind)" || return
    elif has "$1" upgrading; then
        heading "$1" "finishing the installation"
    else
        echo "== $(name_of "$1") has this build already."
        return
    fi
    finish_on "$1"
}

# A machine whose upgrade was interrupted, or whose node is down or sick, comes first: the cluster may need that machine
# before another node can restart. Machines without a node come last.
in_upgrade_order() {
    local rank
    for rank in upgrading node_is_down node_is_sick node_runs name; do those_with $rank; done | awk '!seen[$0]++'
}

upgrade_all() {
    local machine
    for machine in $(in_upgrade_order); do
        if has "$machine" installed || install_on "$machine"; then continue; fi
        if has "$machine" release; then
            echo "The later machines are not upgraded yet. Old and new releases work together, and \"Going back\" in" \
                "man/rgkv-upgrade.7.md shows how to return to the old one." >&2
            offer_replacement >&2
        fi
        stop_at "$machine"
    done
}

# ---- the roles ----

# set_up MACHINE FUNCTION ARGUMENT…: runs a step of machine/setup.sh. If the cluster does not list the machine's old
# data, it records a failure, and the run continues with the other machines.
set_up() {
    if run "$@"; then
        set_fact "$1" set_up yes
    elif [ $? = 4 ]; then
        set_fact "$1" failure "its old data cannot be reused, for the reason above, so nothing was started there." \
            "With --rejoin it becomes a new member; its old data is set aside, and not deleted"
    else
        stop_at "$1"
    fi
}

given_address_of() { if has "$1" given_ip; then fact "$1" address; fi; }

make_cluster() {
    heading 0 "making the cluster"
    set_up 0 init "$mountpoint" "$(fact 0 usable_data)" "$(given_address_of 0)" "$(fact 0 address)"
}

# A machine that cannot resume, for example with an outdated copy or secret, tries to join afterwards.
resume_cluster() {
    local machine
    for machine in $(by_last_use); do
        has "$machine" action resume || continue
        heading "$machine" "starting its old node"
        if run "$machine" resume "$mountpoint" "$(fact "$machine" usable_data)" returning; then
            set_fact "$machine" set_up yes
        else
            set_fact "$machine" action join
        fi
    done
    for machine in $(those_with set_up) $(those_with role isolated); do
        run "$machine" await_cluster >"$work/answer" || stop_at "$machine"
        keep_answer "$machine"
    done
    if ! any_has role member; then
        echo "If the cluster runs elsewhere, name one of its machines, too. A removed machine also needs --rejoin." >&2
        stop_at "$sponsor"
    fi
    sponsor=$(those_with role member | first)
}

# The token travels only through pipes, and soon expires.
join_cluster() {
    local token
    heading "$1" "joining the cluster"
    token=$(run "$sponsor" token | sed -n 's/^fact token //p')
    [ -n "$token" ] || stop_at "$sponsor"
    set_up "$1" connect "$mountpoint" "$(fact "$1" usable_data)" "$(given_address_of "$1")" $wants_rejoin "$token"
}

replace_dead_machine() {
    local successor
    successor=$(successors | first)
    heading "$successor" "taking the place of $dead_machine"
    run "$successor" replace "$dead_address" || stop_at "$successor"
}

# Suggests --replace for each silent peer. Named machines are skipped: the login has shown that they are alive.
offer_replacement() {
    local address host
    [ -n "$sponsor" ] && has "$sponsor" silent_peer || return 0
    ask "$sponsor" report_silent_peers
    facts "$sponsor" still_silent | while read -r address host; do
        [ -z "$(owners_of "$(ip_of "$address")")" ] || continue
        echo "${host:-A machine} at $address is unreachable. If it is dead, a new host or a spare takes its place" \
            "at once with: sh fuse/install.sh --cluster $(quote "${mountpoint:-/mnt/kv}")" \
            "--replace $(ip_of "$address") HOST..."
    done
}

set_up_all() {
    local machine
    for machine in $(those_with action); do
        has "$machine" installed || install_on "$machine" || stop_at "$machine"
    done
    if has 0 action init; then
        make_cluster
    elif [ -n "$(those must_resume)" ]; then
        resume_cluster
    fi
    for machine in $(those_with action join); do join_cluster "$machine"; done
    for machine in $(those_with role keyholder); do
        heading "$machine" "mounting its cluster"
        set_up "$machine" resume "$mountpoint" "" keyholder
    done
    [ -z "$dead_address" ] || replace_dead_machine
}

enable_plugins() {
    local machine
    for machine in $(those_with engine); do
        is_in_cluster "$machine" || has "$machine" set_up || continue
        if has "$machine" plugin_is_decided || has "$machine" failure; then continue; fi
        heading "$machine" "enabling the plug-in for $(facts "$machine" engine | first)"
        run "$machine" enable_plugin || stop_at "$machine"
    done
}

# Starts the enabled mounts of machines that are reinstalled after `apt remove`. The packages restart the node, but not
# the mounts that a reboot has ended in the meantime. It also starts what --remove has stopped.
restart_after_removal() {
    local machine
    for machine in $(those_with stopped_by_removal); do
        heading "$machine" "starting the services that --remove has stopped, but no containers"
        run "$machine" undo_removal || stop_at "$machine"
    done
    for machine in $(those_with role stopped) $(those_with role client); do
        has "$machine" release || run "$machine" start_enabled_mounts || stop_at "$machine"
    done
    for machine in $(those_with role stopped); do ask "$machine" report_started_node; done
    [ -n "$sponsor" ] || sponsor=$(those_with role member | first)
}

# New machines join before the other nodes restart in turn, because a dead machine may have to be replaced first.
# Purged machines return before the one stop waits for a quorum, because the quorum may need them.
change_all() {
    raise_all
    [ -z "$mountpoint" ] || set_up_all
    finish_one_stop
    upgrade_all
    [ -n "$mountpoint" ] || return 0
    restart_after_removal
    enable_plugins
}
