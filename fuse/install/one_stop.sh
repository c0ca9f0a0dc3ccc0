# shellcheck shell=sh
# Upgrades the nodes whose data is below the floor (src/base/format.h), by stopping all of them together:
#
#     consent ──▶ copy the files ──▶ stop all nodes ──▶ agree and install on each ──▶ start all nodes ──▶ finish
#
# A node raises its format when it starts, so the starts are the point of no return. The steps are those of
# machine/one_stop.sh. A repeated command continues wherever it finds old data or the marker `one_stop`.

is_in_one_stop() { has "$1" below_floor || has "$1" one_stop; }
lacks_consent() { has "$1" below_floor && ! has "$1" one_stop; }

# True if the machine's upgrade makes the files unavailable. False for a machine that returns to a cluster which was
# upgraded without it.
takes_cluster_down() {
    has "$1" below_floor && ! facts "$1" peer | cut -d ' ' -f 1 | grep -qxF "$(current_peers)"
}

explain_one_stop() {
    echo
    echo "The data on $(names "$(those_with below_floor)") is older than the format of release $floor_release."
    if [ -z "$(those takes_cluster_down)" ]; then
        echo "These nodes must stop for their upgrade. The nodes that have a newer format keep running."
    else
        echo "Such a cluster is upgraded with one stop of all its nodes."
        echo "* Until the nodes run again, usually for a few minutes, nobody can read or write files."
        any_has lists_mounts || echo "* The cluster cannot list its mounts. An older mount that is not connected" \
            "now would lose its unsent writes."
    fi
    echo "* There is no way back: older releases cannot open the upgraded data. Make a backup first."
}

user_agrees() {
    local answer
    [ -n "$terminal_modes" ] || return
    printf 'Stop these nodes and upgrade them? [y/N] ' >/dev/tty
    read -r answer </dev/tty || return
    case $answer in [yY] | [yY][eE][sS]) ;; *) false ;; esac
}

# Asks the user to agree to the stop. Then repeats the checks, because the build and the question may have taken long.
get_consent() {
    local machine
    [ -n "$(those lacks_consent)" ] || return 0
    explain_one_stop
    $has_consent || user_agrees ||
        refuse 0 "the upgrade needs your consent. Answer yes on a terminal, or repeat the command with --yes"
    end_if_refused
    for machine in $machines; do ask "$machine" survey "$data"; done
    check_other_machines
    end_if_refused
}

give_up_one_stop() {
    echo "The nodes that were stopped stay stopped, even after a reboot, until the command has finished." >&2
    stop_at "$1"
}

# Gives up if an old node runs on a machine that was not named. That machine may have been down during the checks.
check_before_start() {
    local machine
    for machine in $(those_with below_floor); do check_unnamed_nodes "$machine"; done
    any_has refusal || return 0
    show_facts refusal 'install.sh: ' >&2
    give_up_one_stop "$(those_with refusal | first)"
}

# Prints what the checks have learned from the running cluster, as lines for the marker `one_stop`.
findings() {
    local machine
    for machine in $(those_with below_floor); do grep -E '^(peer|caller) ' "$work/$machine.facts"; done |
        cut -d ' ' -f 1,2 | sort -u
}

raise_all() {
    local machine
    for machine in $(those is_in_one_stop); do
        set_fact "$machine" installed yes
        has_this_build "$machine" && continue
        heading "$machine" "preparing the upgrade"
        run "$machine" make_room && copy_files "$machine" || stop_at "$machine"
    done
    for machine in $(those_with below_floor); do
        heading "$machine" "stopping its node"
        run "$machine" stop_node "$(findings)" || give_up_one_stop "$machine"
    done
    for machine in $(those is_in_one_stop); do
        run "$machine" agree "$data" || give_up_one_stop "$machine"
        has_this_build "$machine" && continue
        announce_installation "$machine"
        run "$machine" "install_$(fact "$machine" kind)" || give_up_one_stop "$machine"
    done
    check_before_start
    for machine in $(those is_in_one_stop); do
        heading "$machine" "starting its node"
        run "$machine" start_node || give_up_one_stop "$machine"
    done
}

explain_missing_quorum() {
    echo "install.sh: release $version is installed on $(names "$(those is_in_one_stop)"), but the cluster is down:" \
        "on $(name_of "$1"), $(fact "$1" no_quorum)."
    echo "If its other machines can return, start them, and repeat the command with their names added."
    echo "If they are dead, run \"rgkvfs recover\" on $(name_of "$1"): see \"A group is down\" in" \
        "man/rgkv-quorum.7.md. Then run the same command again, which starts and upgrades the mounts."
}

# Waits until the cluster serves files, and then starts and upgrades the mounts, which is not possible earlier.
finish_one_stop() {
    local machine
    for machine in $(those is_in_one_stop); do
        heading "$machine" "waiting for the cluster"
        run "$machine" await_quorum >"$work/answer" || stop_at "$machine"
        keep_answer "$machine"
        if has "$machine" no_quorum; then explain_missing_quorum "$machine" >&2 && exit 1; fi
        finish_on "$machine" || stop_at "$machine"
        facts "$machine" silent_peer | while read -r address _; do
            is_named_ip "$(ip_of "$address")" || set_once "$machine" note "the node at $address is unreachable, and" \
                "was not upgraded. If it returns, repeat the command with its name added. The others then keep running"
        done
    done
}
