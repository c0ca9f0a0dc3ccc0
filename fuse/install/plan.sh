# shellcheck shell=sh
# What --cluster does with each machine, by its role (machine/role.sh). Without --cluster the plan serves only the
# checks. The fact `action` names the step that sets a machine up; a machine without that fact keeps its role.
#
#     init      rgkvfs init
#     join      rgkvfs connect, which reuses the machine's old copy if the cluster still lists that member
#     resume    rgkvfs resume, for old data or an old key without a token

sponsor=''      # The machine whose cluster the others join. It issues the tokens. Empty if there is none.
dead_address='' # The member that --replace names.

# True for the members of the sponsor's cluster, and for the machines that the plan gives a node.
is_in_cluster() {
    [ -n "$sponsor" ] || return
    has "$1" action init || has "$1" action join || { has "$1" action resume && has "$1" role returning; } ||
        { has "$1" role member && has "$sponsor" cluster "$(fact "$1" cluster)"; }
}

is_newcomer() { has "$1" role new || has "$1" role emptied || has "$1" role joining; }
wants_to_join() { is_newcomer "$1" || has "$1" role returning || { $wants_rejoin && is_removed "$1"; }; }
is_removed() { has "$1" role removed; }
is_used() { ! has "$1" role new; }

# Prints the returning machines, the most recently active first. In that order the cluster is up in time to refuse a
# machine with an outdated copy.
by_last_use() {
    local machine
    for machine in $(those_with role returning); do echo "$(fact "$machine" last_used || echo 0) $machine"; done |
        sort -rn | cut -d ' ' -f 2
}

choose_sponsor() {
    if has 0 role founding || [ -z "$(those is_used)" ]; then
        sponsor=0
        set_fact 0 action init
    elif any_has role member; then
        sponsor=$(those_with role member | first)
    else
        sponsor=$(by_last_use | first)
    fi
}

# True if the sponsor's cluster has a silent member with the machine's IP or host name.
was_member() {
    local address host
    facts "$sponsor" silent_peer | while read -r address host; do
        if has "$1" own_ip "$(ip_of "$address")" || has "$1" host_name "$host"; then echo "$address"; fi
    done | grep -q .
}

# Tokens are stored in a file, so a cluster whose files are down cannot issue a token.
must_resume() {
    has "$1" role returning && ! has 0 action init || return
    ! any_has role member || { has "$sponsor" cluster_is_down && was_member "$1"; }
}

choose_action() {
    if must_resume "$1"; then
        set_fact "$1" action resume
    elif has "$1" role keyholder; then
        set_fact "$1" action resume
    elif is_removed "$1" && ! has "$sponsor" cluster "$(fact "$1" cluster)"; then
        return 0 # It was removed from another cluster.
    elif wants_to_join "$1" && ! has "$1" action init; then
        set_fact "$1" action join
    fi
}

# Refuses if it is unclear which cluster the machines are to join.
check_choice_of_cluster() {
    local machine joiners members
    joiners=$(those wants_to_join) members=$(those_with role member)
    [ -n "$mountpoint" ] && [ -n "$joiners" ] && [ "$sponsor" != 0 ] || return 0
    if [ -z "$sponsor" ]; then
        refuse 0 "a key, data or settings of rgkvfs are on $(names "$(those is_used)"), but no named machine runs a" \
            "node that could admit $(names "$joiners"). Name such a host, too. For a new cluster, use only new machines"
        for machine in $(those_with role emptied); do
            refuse "$machine" "only its old secret is left. To make it new: mv /etc/rgkvfs/key /etc/rgkvfs/key.old"
        done
    elif [ "$(for machine in $members; do fact "$machine" cluster; done | sort -u | wc -l)" -gt 1 ]; then
        refuse 0 "it runs no member of a cluster, and $(names "$members") belong to several clusters." \
            "Name the hosts of only one"
    elif has 0 role new && [ "$(those is_newcomer)" != 0 ]; then
        refuse 0 "it is new, but $(names "${members:-$sponsor}") has a cluster already. For a new cluster, name only" \
            "new hosts. To join that cluster, name only its members first, and add the other hosts by a second command"
    fi
}

# ---- dead machines ----

# peers_named FACT: prints the address of each of the sponsor's peers that --replace matches.
peers_named() {
    facts "$sponsor" "$1" | name=$dead_machine awk '{ ip = $1; gsub(/^\[|\]?:[0-9]*$/, "", ip) }
        $1 == ENVIRON["name"] || $2 == ENVIRON["name"] || ip == ENVIRON["name"] { print $1 }'
}

# Only the user knows that a silent machine is dead, and not in a reboot.
choose_dead_machine() {
    dead_address=$(peers_named silent_peer)
    if has "$sponsor" action resume; then
        refuse 0 "--replace needs a running cluster. Run the command without that option first"
    elif [ "$(echo "$dead_address" | wc -l)" != 1 ]; then
        refuse 0 "--replace: $dead_machine stands for several unreachable nodes. Give one of these addresses, with" \
            "its port: $(echo "$dead_address" | xargs)"
    elif [ -z "$dead_address" ] && [ -n "$(peers_named live_peer)" ]; then
        refuse 0 "--replace: $dead_machine is not dead. If it has only just died, repeat the command in a" \
            "few seconds. Otherwise leave the option out, and then use rgkvfs replace"
    elif [ -n "$dead_address" ] && [ -z "$(successors)" ]; then
        refuse 0 "--replace: no machine could take the place of $dead_machine. Name a new host or a spare, too"
    fi
}

# Prints the machines that can take a dead machine's place, the new ones first. A returning member has a place already.
successors() { those joins_anew && those is_spare; }
joins_anew() { has "$1" action join && { ! has "$1" role returning || $wants_rejoin; }; }
is_spare() { is_in_cluster "$1" && has "$1" has_no_vote; }

# ---- the plan ----

make_plan() {
    local machine
    for machine in $(those_with role founding | grep -vx 0); do
        refuse "$machine" "it was interrupted while it made a cluster. Run the command again on that machine"
    done
    choose_sponsor
    check_choice_of_cluster
    for machine in $machines; do
        if [ -n "$sponsor" ] || has "$machine" role keyholder; then choose_action "$machine"; fi
    done
    [ -z "$dead_machine" ] || [ -z "$sponsor" ] || choose_dead_machine
}

announce_plan() {
    local machine
    [ -n "$mountpoint" ] || return 0
    for machine in $(those_with action); do
        if has "$machine" role returning; then
            printf '%s has the data of a node in %s. It will reuse that copy if the cluster still lists the member.\n' \
                "$(name_of "$machine")" "$(fact "$machine" old_data)"
        elif is_removed "$machine"; then
            echo "$(name_of "$machine") was removed, and will return as a new member. Its old data is set aside."
        elif has "$machine" role keyholder; then
            echo "$(name_of "$machine") has a key, but no data. It will only mount the cluster of that key."
        fi
    done
}
