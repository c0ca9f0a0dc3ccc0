# shellcheck shell=sh
# What the cluster says about the node of this machine's service rgkvd. The queries work with every release. The facts:
#
#     node_runs, node_is_down, node_is_sick
#     cluster, address          the cluster's id, and the node's address in the cluster
#     cluster_is_down           the controller answers, but some files cannot be used
#     data_directory            the directory that --data has given to the node
#     insecure                  the cluster has no secret
#     has_no_vote               the node is a spare, or is still copying
#     live_peer, silent_peer    "ADDRESS HOST" for each member and each running spare
#     still_silent              the same for the silent machines, after the changes

node_pid() { systemctl show -P MainPID rgkvd.service; }
node_words() {
    { tr '\0' ' ' <"/proc/$(node_pid)/cmdline"; grep -hv '^ *#' /etc/default/rgkvd; } 2>/dev/null | tr -s "=\"' \r" '\n'
}
word_after() { node_words | grep -x -A 1 -e "$1" | tail -n 1; }
is_insecure() { node_words | grep -qx -e --insecure; }

# Prints the addresses at which the node listens for peers. There is none while the node is down, or waits for its disk.
node_sockets() {
    local page
    page=$({ cat /etc/rgkvd-page 2>/dev/null; word_after --http; } | tail -n 1)
    ss -Hltnp | awk -v pid="pid=$(node_pid)," -v http=":${page##*:}\$" \
        'index($0, pid) && $4 !~ http { sub(/%[^]:]*/, "", $4); print $4 }'
}

# ---- the view ----

# Prints where this machine reaches its cluster: at its own node, or else at the controllers of its mounts.
cluster_addresses() {
    node_sockets | head -n 1 | sed -E 's/^(0\.0\.0\.0|\*):/127.0.0.1:/; s/^\[::\]:/[::1]:/' | grep . ||
        sed -n 's/^ *RGKVFS_CONTROLLERS=//p' /etc/default/rgkvfs 2>/dev/null | tail -n 1 | tr -d "\"' \r" | grep .
}

# in_own_mount SECONDS OPTIONS SCRIPT [ARGUMENT…]: runs the script in .ctrl of a mount at /tmp/view. The machine may
# have no mount of its node's cluster, so the function makes a temporary mount, in namespaces that end with the script.
# The function waits for the mount's process to exit, or status would list a silent mount. 0 seconds mean no time limit.
in_own_mount() {
    local seconds="$1" options="$2" key controllers
    shift 2
    key=$(word_after --key)
    [ -n "$key" ] || key=$(word_after RGKVFS_KEY)
    controllers=$(cluster_addresses) || { echo "the node does not listen" && return 1; }
    # shellcheck disable=SC2016 # The inner shell expands it.
    timeout -s KILL "$seconds" unshare --mount --pid --fork --kill-child --mount-proc sh -c '
        mount -t tmpfs tmpfs /tmp && mkdir /tmp/view && rgkvfs "$0" /tmp/view -o "$1" || exit
        shift
        (cd /tmp/view/.ctrl && sh -c "$@")
        status=$?
        umount /tmp/view
        for _ in $(seq 40); do grep -qs "(rgkvfs) [^Z]" /proc/[0-9]*/stat && sleep 0.05 || break; done
        exit $status' "$controllers" "$options${key:+,key=$key}" "$@"
}

# Sets $view to lines "FILE:LINE" of the control files, and to the lines of summarize_json.
read_view() {
    view=$(in_own_mount 40 ro,timeout=5 '
        grep -sH "" machines
        grep -H "" nodes groups/*/members && grep -H "^cluster " status || exit
        rgkvfs status --json /tmp/view | tr -d " \n" | sed "s/^/json:/"' 2>&1) || return
    view=$(summarize_json && echo "$view" | grep -v ^json:)
}

# Prints the lines "can_lose GROUP N", "sick ADDRESS KIND", "format N" and "mount IP HOST RELEASE STATE DIRECTORY". The
# line "down" means that some files cannot be used, and "lists_mounts" that no mount is missing. A cluster below the
# floor may report none of these.
summarize_json() {
    echo "$view" | sed -n 's/.*"cluster":{[^}]*"format":\([0-9]*\).*/format \1/p'
    if echo "$view" | grep -q '"mounts":\[.*"mounts_omitted":0[,}]'; then echo lists_mounts; fi
    echo "$view" | sed 's/{"host":/\n/g' | sed -nE 's/^([^,]*),"addr":([^,]*),"version":([^,]*),.*,"directory":(.*),'\
'"volume_lost":[a-z]*,"state":("[a-z]*").*/mount \2 \1 \3 \5 \4/p' | tr -d '"'
    if echo "$view" | grep -q '"state":"down"'; then echo down; fi
    echo "$view" | grep -o '"survives":{[^}]*' | tr ',{' '\n\n' | sed -n 's/^"\(.*\)":\(..*\)/can_lose \1 \2/p'
    echo "$view" | grep -oE '"kind":"(disk_(fails|hangs|full)|replica_[a-z_]*)","state":"degraded","machine":"[^"]*' |
        awk -F '"' '{ print "sick", $12, $4 }'
}

is_own_address() {
    local advertised socket
    advertised=$(word_after --advertise)
    [ -z "$advertised" ] || { [ "$1" = "$advertised" ] || [ "$1" = "$advertised:$port" ]; return; }
    for socket in $(node_sockets); do
        [ "${socket##*:}" != "${1##*:}" ] || ! resolve "$1" | grep -qxF "$(host_of "$socket")" || return 0
    done
    return 1
}

# Reads the view, and sets the node's $address, its id $node, and $own, its line in .ctrl/nodes. A failure sets $why.
find_node() {
    [ -n "$(node_sockets)" ] || { why="its node does not listen" && return 1; }
    read_view || { why="its node does not reach a majority of its cluster ($(echo "$view" | tail -n 1))" && return 1; }
    for address in $(echo "$view" | sed -n 's/^nodes:\([^ ]*\) .* state=up .*/\1/p'); do
        is_own_address "$address" || continue
        own=$(echo "$view" | grep -F "nodes:$address " | grep -m 1 ' state=up ')
        node=$(field node)
        return 0
    done
    why="its node runs, but the cluster does not hear it"
    return 1
}
field() { echo "$own" | sed -n "s/.* $1=\([^ ]*\).*/\1/p"; }

cluster_id() { echo "$view" | sed -n 's/^status:cluster \([0-9a-f]*\).*/\1/p'; }

# Prints "STATE NODE ADDRESS HOST" for each machine that the cluster relies on: the members of groups, and the spares
# that run. STATE is up or silent. A cluster below the floor may lack the file `machines`.
listed_machines() {
    echo "$view" | awk '
        { split("", f); for (i = 2; i <= NF; i++) if (split($i, pair, "=") == 2) f[pair[1]] = pair[2]; id = f["node"] }
        /^nodes:/ { state[id] = f["state"] }
        /^machines:machine / { host[id] = f["host"]; if (f["state"] == "up" && f["role"] != "removed") at[id] = $2 }
        /^groups\// && f["addr"] != "" { at[id] = f["addr"] }
        END { for (id in at) print state[id] == "up" ? "up" : "silent", id, at[id], host[id] }' | sort -k 3
}

# For a node that is down, and whose id is therefore unknown: prints each listed address that may be the node's.
# A silent machine with this host name counts, because the IP may have changed.
listed_addresses_of_machine() {
    local node_state address host
    listed_machines | while read -r node_state _ address host; do
        if [ "$node_state $host" = "silent $(uname -n)" ] || resolve "$address" | grep -qxF "$(own_ips)"; then
            echo "$address"
        fi
    done
}

# ---- the facts ----

peers_that_are() { listed_machines | sed -n "s/^$1 [^ ]* //p"; }
report_silent_peers() { ! read_view || peers_that_are silent | report_lines still_silent; }

report_view() {
    report cluster "$(cluster_id)"
    report address "$address"
    peers_that_are up | report_lines live_peer
    peers_that_are silent | report_lines silent_peer
    report data_directory "$(findmnt --fstab -fnl -O bind -o SOURCE --mountpoint /var/lib/private/rgkv)"
    if echo "$view" | grep -qx down; then report cluster_is_down yes; fi
    if is_insecure; then report insecure yes; fi
    if echo "$view" | grep -qF "sick $address "; then report node_is_sick yes; fi
    if is_listed_as 'spare|copying'; then report has_no_vote yes; fi
}
# is_listed_as PATTERN
is_listed_as() { echo "$view" | grep -qE "^machines:.* role=($1) .* node=$node"; }

# Sets $role.
report_running_node() {
    local program
    report node_runs yes
    program=$(readlink "/proc/$(node_pid)/exe")
    case ${program%" (deleted)"} in
    /usr/sbin/rgkvd | /usr/bin/rgkvd | */usr*local/sbin/rgkvd | */usr*local/bin/rgkvd) ;;
    *) report refusal "its service rgkvd runs $program, which this command does not replace. Upgrade it by hand" ;;
    esac
    role=isolated
    if ! has_program rgkvfs; then
        report refusal "it has a node, but no program rgkvfs to ask the cluster. While rgkvfs status on another" \
            "machine says sound, run there: apt purge rgkvd. The data stays, and --cluster takes the machine back"
    elif retry_until_stalled 10 find_node >/dev/null; then
        if is_listed_as removed; then role=removed; else role=member; fi
        report_view
    else
        report trouble "$why"
    fi
}

# Sets $role.
report_stopped_node() {
    role=stopped
    if systemctl -q is-enabled rgkvd.service 2>/dev/null; then report node_is_down yes; fi
    has_program rgkvfs && read_view && [ -z "$(listed_addresses_of_machine)" ] || return 0
    ! echo "$view" | grep -qF " host=$(uname -n) role=spare " || return 0
    role=removed
    report cluster "$(cluster_id)"
}
