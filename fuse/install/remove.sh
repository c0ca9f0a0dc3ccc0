# shellcheck shell=sh
# install.sh --remove. The facts are those of machine/remove.sh.

# Drops machine 0 from $machines unless the command line names it. Its names map to 0, so no ssh is needed.
keep_named_machines() {
    local machine named=''
    for machine in ${machines#0}; do
        case $(name_of "$machine") in localhost | "$(name_of 0)") machine=0 ;; esac
        named="$named $machine"
    done
    # shellcheck disable=SC2086
    machines=$(printf '%s\n' $named | sort -nu | paste -sd' ')
}

# Prints the machines that the given machine's cluster lists, but that the command line does not name.
unnamed_peers_of() {
    local address ip host
    facts "$1" listed | while read -r address ip host; do
        any_has listed_as "$address" || any_has idle_ip "$ip" || echo "${host:-$address}"
    done | awk '!seen[$0]++' | paste -sd' '
}

advice_on_dead_peer() {
    local address
    facts "$1" silent_peer | while read -r address _; do
        any_has listed_as "$address" ||
            printf '. If %s is dead, first run: rgkvfs remove --force %s' "$address" "$address"
    done
}

# A machine that its cluster still lists may be uninstalled only together with the whole cluster.
check_removal() {
    local others volume owner
    has "$1" listed_as || return 0
    others=$(unnamed_peers_of "$1")
    if [ -n "$others" ]; then
        refuse "$1" "it still belongs to its cluster. First let \"rgkvfs remove $(fact "$1" listed_as)\" finish." \
            "To remove the whole cluster instead, also name: $others$(advice_on_dead_peer "$1")"
        return
    fi
    [ "$1" = "$(those_with cluster "$(fact "$1" cluster)" | first)" ] || return 0 # Each volume is named once.
    facts "$1" volume | while read -r volume owner; do
        any_has host_name "$owner" || refuse "$1" "$owner has mounted the volume $volume of its cluster, and would" \
            "lose unsent changes. Unmount the volume there, or name that machine, too"
    done
}

# on_each MACHINES TEXT FUNCTION
on_each() {
    local machine
    for machine in $1; do
        [ -z "$2" ] || heading "$machine" "$2"
        run "$machine" "$3" && continue
        echo "To give the removal up, and start the services again: sh fuse/install.sh --cluster MOUNTPOINT HOST..." >&2
        stop_at "$machine"
    done
}

# No node stops before all machines have unmounted, because a volume needs a majority to store its last changes.
remove_all() {
    local machine
    keep_named_machines
    ask_all look_for_removal
    end_if_refused
    for machine in $machines; do check_removal "$machine"; done
    end_if_refused
    for machine in $machines; do has "$machine" removable || heading "$machine" "rgkvfs is not installed"; done
    on_each "$(those_with removable)" unmounting unmount_all
    on_each "$(those_with listed_as)" "" await_released_volumes
    on_each "$(those_with removable)" "" allow_removal
    on_each "$(those_with removable)" "removing rgkvfs" uninstall
    any_has removable || return 0
    echo "rgkvfs is removed from $(names "$(those_with removable)"). Data, secret and passwords are kept."
    any_has listed_as || return 0
    echo "The mounts of other clients now wait for the cluster: unmount them, or use --remove there, too."
    echo "To bring the cluster back: sh fuse/install.sh --cluster MOUNTPOINT HOST..."
}
