# shellcheck shell=sh
# The end of install.sh: it verifies that the machines work, names the options that had no effect, and says what to type
# next.

# ---- verification ----

check_that_a_cluster_answers() {
    local machine
    for machine in ${sponsor:-$machines}; do
        if run "$machine" cluster_answers; then return; fi
    done
    set_fact 0 failure "the programs are installed, but no cluster answers. Stopped nodes stay stopped: start them" \
        "with systemctl enable --now rgkvd. If a node fails, journalctl -u rgkvd says why"
}

share_test_file() {
    local machine text="written by $work"
    echo "Writing a file on $(name_of 0), and reading it on each machine."
    run 0 write_test_file "$mountpoint" "$text" || stop_at 0
    for machine in $(those is_in_cluster); do
        has "$machine" set_up || has "$machine" mounted || continue
        run "$machine" read_test_file "$mountpoint" "$text" || stop_at "$machine"
    done
    run 0 remove_test_file "$mountpoint" || stop_at 0
}

verify_all() {
    local machine
    echo "Checking that the services run."
    for machine in $machines; do
        if has "$machine" set_up; then run "$machine" verify_setup "$mountpoint" || stop_at "$machine"; fi
        run "$machine" verify_services "$(facts "$machine" service)" || stop_at "$machine"
    done
    [ -n "$mountpoint" ] || return 0
    check_that_a_cluster_answers
    if has 0 action init || { has 0 untested && has 0 mounted; }; then share_test_file; fi
}

# ---- what the command has left alone ----

note_kept_role() {
    local why
    case $(fact "$1" role) in
    removed) why="it was removed from its cluster. With --cluster and --rejoin it returns as a new member" ;;
    stopped) why="its node is stopped or down. To start it: systemctl enable --now rgkvd" ;;
    client) why="it is a client" ;;
    isolated) why=$(fact "$1" trouble) ;;
    *) why="it is in another cluster" ;;
    esac
    echo "$(name_of "$1") keeps its role: $why."
}

note_options_of_cluster() {
    if has "$1" action; then
        :
    elif ! is_in_cluster "$1"; then
        note_kept_role "$1"
    elif ! has "$1" mounted; then
        printf '%s %s\n' "$(name_of "$1") was set up before, and keeps its mounts. It has none at $mountpoint." \
            "To add one, run there: rgkvfs resume $(quote "$mountpoint")"
    fi
    if has "$1" unused_data; then
        set_fact "$1" note "--data has no effect there, because $(fact "$1" unused_data)"
    fi
    if has "$1" given_ip && ! has "$1" given_ip "$(ip_of "$(fact "$1" address)")"; then
        set_fact "$1" note "--address has no effect there, because it counts only for a new node"
    fi
}

uses_bundle() { [ "$(readlink "$work/$1/bundle.tar.gz")" = "$2" ]; }
has_rejoined() { has "$1" action join && ! has "$1" role new; }

show_notes() {
    local machine file
    for machine in $machines; do
        if [ -n "$mountpoint" ]; then
            ask "$machine" report_idle_parts "$mountpoint"
            note_options_of_cluster "$machine"
        elif is_removed "$machine"; then
            note_kept_role "$machine"
        fi
    done
    for file in $(given_bundles); do
        [ -n "$(those uses_bundle "$file")" ] ||
            echo "--bundle for ${file##*given-} has no effect: each machine has packages, or another processor."
    done
    if $wants_rejoin && [ -z "$(those has_rejoined)" ]; then
        echo "--rejoin has no effect: no named machine was removed from this cluster."
    fi
    if $has_consent && [ -z "$(those is_in_one_stop)" ]; then
        echo "--yes has no effect: no node needed the one stop."
    fi
    if [ -n "$dead_machine" ] && [ -z "$dead_address" ]; then
        printf '%s\n' "--replace has no effect: the cluster has no member $dead_machine."
    fi
    show_facts note 'Note for '
}

# ---- the last lines ----

# Prints one machine for each cluster.
one_of_each_cluster() {
    local machine
    for machine in ${mountpoint:+$sponsor} $(those_with role member); do
        if is_in_cluster "$machine"; then echo "$machine own"; else echo "$machine $(fact "$machine" cluster)"; fi
    done | awk '!seen[$2]++ { print $1 }'
}

# suggest COMMAND PURPOSE
suggest() { printf '  %-50s %s\n' "$1" "$2"; }

suggest_next_steps() {
    local engine
    echo "Release $version is installed. What to run next:"
    if has 0 set_up || has 0 mounted; then
        suggest "echo hello > $(quote "$mountpoint/greeting")" "as root; each machine can read it"
        if engine=$(facts 0 engine | grep -x -m 1 -e docker -e podman); then
            suggest "$engine volume create --driver rgkvfs db" "a volume for a container"
        fi
    fi
    if [ -z "$mountpoint" ] && any_has action; then
        suggest "sh fuse/install.sh --cluster /mnt/kv HOST..." "put the new machines into a cluster"
    elif has 0 action init; then
        suggest "man rgkv-growth" "a fourth machine adds capacity; then no machine holds all files"
    fi
    suggest "man rgkv-tutorial" "volumes, a dead machine, a restore"
    [ -n "$(one_of_each_cluster)" ] || return 0
    suggest "rgkvfs status" "the state, and what to do"
    suggest "rgkvfs page on" "the state as a web page"
    suggest "man rgkv-notify" "notifications when a machine or a disk fails"
}

conclude() {
    local machine
    for machine in $(one_of_each_cluster); do
        printf '\n== The cluster of %s\n' "$(name_of "$machine")"
        run "$machine" show_state || true
    done
    echo
    show_notes
    offer_replacement
    show_facts remount 'Still to remount on '
    if any_has kind bundle; then
        echo "The bundle's libraries get no updates from the system on $(names "$(those_with kind bundle)"):" \
            "see rgkv-install-spec(7)."
    fi
    if any_has failure || any_has refusal; then # A refusal this late means that `ask` has failed.
        show_facts failure 'install.sh: ' >&2
        show_facts refusal 'install.sh: ' >&2
        exit 1
    fi
    suggest_next_steps
}
