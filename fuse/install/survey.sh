# shellcheck shell=sh
# Refuses an upgrade that would cut off a mount or a node on a machine that the command line does not name. The facts
# are those of machine/survey.sh.

# set_once MACHINE NAME WORD…: like set_fact, unless another machine of the cluster has said the same.
set_once() { any_has "$2" "$(shift 2 && printf %s "$*")" || set_fact "$@"; }

# is_named_ip IP: true if IP is a loopback address, or belongs to this machine or a named one.
is_named_ip() { case $1 in 127.* | ::1) ;; *) any_has own_ip "$1" ;; esac; }

# Prints the addresses of the nodes that work together with a named node at or above the floor, and so have its format.
current_peers() {
    local machine
    for machine in $machines; do has "$machine" below_floor || facts "$machine" live_peer; done | cut -d ' ' -f 1
}
is_current_ip() { current_peers | while read -r address; do ip_of "$address"; done | grep -qxF "$1"; }

# Refuses for each old mount in the cluster's list, or warns if that mount is unreachable. Mounts on named machines are
# skipped: those machines report their own by path, and the list also contains the mount that was used to read it.
check_listed_mounts() {
    local ip host release state directory mount
    facts "$1" old_mount | while read -r ip host release state directory; do
        if is_named_ip "$ip" && { [ "$host" = null ] || any_has host_name "$host"; }; then continue; fi
        mount="a mount on $ip"
        [ "$host" = null ] || mount="a mount on $host ($ip)"
        [ "$directory" = null ] || mount="$mount of the directory $directory"
        if [ "$state" = up ]; then
            set_once "$1" refusal "$mount is older than release $floor_release and may hold unsent writes, so" \
                "unmount it. Name that machine, too, to upgrade it"
        else
            set_once "$1" warning "$mount is older than release $floor_release, and is unreachable. If it still" \
                "runs, it cannot store its unsent writes after the upgrade"
        fi
    done
}

# If the list of mounts is incomplete, refuses for each connected machine that is not named: it may have an old mount.
check_callers() {
    local ip
    ! has "$1" lists_mounts || return 0
    facts "$1" caller | while read -r ip; do
        if is_named_ip "$ip" || any_has known_caller "$ip"; then continue; fi
        if has "$1" below_floor && is_current_ip "$ip"; then continue; fi
        set_once "$1" refusal "$ip is connected to the cluster, which cannot tell whether that is a mount older than" \
            "release $floor_release. Name that machine, too, or end its mounts and its node"
    done
}

# Prints the machine's peers that may run below the floor without being named.
unnamed_peers() {
    local address ip
    facts "$1" peer | while read -r address ip; do
        is_named_ip "$ip" || any_has advertised "$address" || current_peers | grep -qxF "$address" || echo "$address"
    done | sort -u
}

check_unnamed_nodes() {
    local addresses address
    addresses=$(unnamed_peers "$1")
    [ -n "$addresses" ] || return 0
    run "$1" report_reachable "$addresses" >"$work/answer" || refuse "$1" "the connection broke. Try again"
    sed -n 's/^fact reachable \(.\)/\1/p' "$work/answer" | printable | while read -r address; do
        set_once "$1" refusal "the node at $address runs, and its cluster needs one stop of all nodes. Name that" \
            "machine, too"
    done
}

check_other_machines() {
    local machine
    for machine in $machines; do
        check_listed_mounts "$machine"
        check_callers "$machine"
        check_unnamed_nodes "$machine"
    done
}
