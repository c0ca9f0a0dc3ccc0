# shellcheck shell=sh
# Reports what an upgrade of this machine would break, here (floor.sh) and on other machines. The facts:
#
#     below_floor     each data directory that needs the one stop
#     peer            "ADDRESS IP" for each node that a cluster below the floor may have
#     advertised      the address of --advertise
#     lists_mounts    the cluster has listed all its mounts
#     old_mount       "IP HOST RELEASE STATE DIRECTORY" for each listed mount that is too old; null means unknown
#     caller          each IP that is connected to the node
#     known_caller    each caller that an interrupted one stop has checked
# shellcheck disable=SC2154

# manifest_addresses DIRECTORY: prints the addresses with the usual port. The manifest stores them without separators,
# and begins with the node's own.
manifest_addresses() { grep -aoE "(\[[0-9A-Fa-f:.]+\]|[A-Za-z0-9.-]+):$port" "$1/manifest" | sed 1d; }

# known_addresses DATA: prints the addresses of the cluster's nodes. The cluster may be down, so it also reads the
# manifests, the node's options, and the list that an earlier run has left in the marker `one_stop`.
known_addresses() {
    local directory
    listed_machines | cut -d ' ' -f 3
    old_directories "$1" | while read -r directory; do manifest_addresses "$directory"; done
    word_after --controllers | tr , '\n' | sed -E "/:[0-9]+\$/!s/.+/&:$port/"
    sed -n 's/^peer //p' $state/one_stop 2>/dev/null
}

report_peers() {
    local peer
    known_addresses "$1" | sort -u | while read -r peer; do report peer "$peer" "$(first_ip "$peer")"; done
    report advertised "$(word_after --advertise | sed -E "/:[0-9]+\$/!s/.+/&:$port/")"
}

report_listed_mounts() {
    local ip host release rest
    echo "$view" | sed -n 's/^mount //p' | while read -r ip host release rest; do
        [ "$release" != null ] && ! is_older "$release" "$floor_release" || report old_mount "$ip $host $release $rest"
    done
}

report_callers() {
    local socket
    for socket in $(node_sockets); do ss -Htn state established "sport = :${socket##*:}"; done |
        sed -E 's/ *$//; s/.* //; s/:[0-9]+$//; s/[][]//g; s/%.*//; s/^::ffff://' | sort -u | report_lines caller
}

# True if the installed release is $floor_release or older. Newer releases refuse the programs that are too old, so no
# such program can be connected to them.
admits_old_programs() {
    local release
    release=$({ release_of rgkvd; release_of rgkvfs; } | sort -V | head -n 1)
    [ -n "$release" ] && ! is_older "$floor_release" "$release"
}

# survey DATA: reports the facts above. DATA is the value of --data, which may be empty.
survey() {
    local directories process view='' format=$floor_format
    describe_obstacles | report_lines refusal
    running_old_nodes | while read -r process directories; do
        [ "$process" = "$(node_pid)" ] || report refusal "the node of $directories is not the service rgkvd, and" \
            "needs \"One stop by hand\" in man/rgkv-one-stop.7.md"
    done
    directories=$(old_directories "$1")
    printf '%s\n' "$directories" | report_lines below_floor
    if admits_old_programs; then
        if read_view; then format=$(echo "$view" | sed -n 's/^format //p'); else view=''; fi
        report_listed_mounts
        if echo "$view" | grep -qx lists_mounts; then report lists_mounts yes; fi
        report_callers
    fi
    sed -n 's/^caller //p' $state/one_stop 2>/dev/null | report_lines known_caller
    [ -z "$directories" ] && [ "${format:-0}" -ge "$floor_format" ] || report_peers "$1"
}

# report_reachable ADDRESSES: reports the addresses that this machine can connect to. ADDRESSES has one per line.
report_reachable() {
    printf '%s\n' "$1" | grep -vxF "$(probe_ports "$1" | sed -n 's/^fact cannot_reach //p')" | report_lines reachable
}
