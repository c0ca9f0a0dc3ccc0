# shellcheck shell=sh
# Runs on each machine of install.sh, as root: what the cluster says about the node of this machine's service rgkvd. It
# works with every release.

node_pid() { systemctl show -P MainPID rgkvd.service; }
node_words() {
    { tr '\0' ' ' <"/proc/$(node_pid)/cmdline"; grep -hv '^ *#' /etc/default/rgkvd; } 2>/dev/null | tr -s "=\"' \r" '\n'
}
word_after() { node_words | grep -x -A 1 -e "$1" | tail -n 1; }
is_insecure() { node_words | grep -qx -e --insecure; }

# Prints the addresses at which the node listens for peers. There is none while the node is down, or waits for its disk.
node_sockets() {
    ss -Hltnp | awk -v pid="pid=$(node_pid)," -v http=":$(word_after --http | sed 's/.*://')\$" \
        'index($0, pid) && $4 !~ http { sub(/%[^]:]*/, "", $4); print $4 }'
}

# ---- the view ----

# Sets $view to lines "FILE:LINE" of the control files. The machine may have no mount of its node's cluster, so this
# makes one, in namespaces that end with it. It waits for the mount to end, or status would list a silent mount.
read_view() {
    key=$(word_after --key)
    [ -n "$key" ] || key=$(word_after RGKVFS_KEY)
    socket=$(node_sockets | head -n 1 | sed -E 's/^(0\.0\.0\.0|\*):/127.0.0.1:/; s/^\[::\]:/[::1]:/')
    [ -n "$socket" ] || { view="the node does not listen" && return 1; }
    # shellcheck disable=SC2016 # The inner shell expands it.
    view=$(timeout -s KILL 40 unshare --mount --pid --fork --kill-child --mount-proc sh -c '
        mount -t tmpfs tmpfs /tmp && mkdir /tmp/view && rgkvfs "$0" /tmp/view -o "ro,timeout=5$1" || exit
        cd /tmp/view/.ctrl && grep -sH "" machines
        grep -H "" nodes groups/*/members && grep -H "^cluster " status
        status=$?
        rgkvfs status --json /tmp/view | tr -d " \n" | sed "s/^/json:/" && echo
        cd / && umount /tmp/view
        for _ in $(seq 40); do grep -qs "(rgkvfs) [^Z]" /proc/[0-9]*/stat && sleep 0.05 || break; done
        exit $status' "$socket" "${key:+,key=$key}" 2>&1) || return
    view=$(summarize_json && echo "$view" | grep -v ^json:)
}

# Prints the lines "can_lose GROUP N" and "sick ADDRESS KIND". Release 0.1.0 reports neither, and 0.4.1 only the first.
summarize_json() {
    echo "$view" | grep -o '"survives":{[^}]*' | tr ',{' '\n\n' | sed -n 's/^"\(.*\)":\(..*\)/can_lose \1 \2/p'
    echo "$view" | grep -oE '"kind":"(disk_(fails|hangs|full)|replica_[a-z_]*)","state":"degraded","machine":"[^"]*' |
        awk -F '"' '{ print "sick", $12, $4 }'
}

is_own_address() {
    advertised=$(word_after --advertise)
    [ -z "$advertised" ] || { [ "$1" = "$advertised" ] || [ "$1" = "$advertised:$port" ]; return; }
    for socket in $(node_sockets); do
        [ "${socket##*:}" != "${1##*:}" ] || ! resolve "$1" | grep -qxF "$(host_of "$socket")" || return 0
    done
    return 1
}

# Reads the view, and sets $own to the node's line in .ctrl/nodes, and $node to its id. A failure sets $why.
find_node() {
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

# judge PROGRAM [VARIABLE=VALUE]: runs an awk program over the view. For a line of a member it has `group`, the
# fields in `m`, and `lag` in MiB.
judge() {
    echo "$view" | awk -v node="$node" -v "${2:-unused=}" '
        { split("", m); group = "" }
        /^sick / { sick[$2] = $3 }
        /^groups\// { split($1, path, "/"); group = path[2] }
        group != "" { for (i = 2; i <= NF; i++) if (split($i, pair, "=") == 2) m[pair[1]] = pair[2] }
        { lag = (m["total_bytes"] - m["done_bytes"]) / 2^20 }
        { keeps_up = m["state"] ~ /^(leader|follower)$/ && lag <= 8 }'"$1" ||
        echo "awk has failed"
}

# retry_until_stalled SECONDS FUNCTION: repeats the function until it succeeds. A failure must set $why. This shows
# $why, and gives up when that has not changed for so long.
retry_until_stalled() {
    last_why='' changed=$(date +%s) shown=$changed
    until "$2"; do
        now=$(date +%s)
        [ "$why" = "$last_why" ] || last_why=$why changed=$now
        [ $((now - changed)) -lt "$1" ] || return 1
        [ $((now - shown)) -lt 5 ] || { echo "Waiting: $why." && shown=$now; }
        sleep 0.5
    done
}

# ---- the checks ----

report_node() {
    if [ -z "$(node_sockets)" ]; then
        ! systemctl -q is-enabled rgkvd.service 2>/dev/null || report node_is_down yes
        return
    fi
    report node yes
    program=$(readlink "/proc/$(node_pid)/exe")
    case ${program%" (deleted)"} in
    /usr/sbin/rgkvd | /usr/bin/rgkvd | */usr*local/sbin/rgkvd | */usr*local/bin/rgkvd) ;;
    *) report refusal "its service rgkvd runs $program, which this command does not replace. Upgrade it by hand" ;;
    esac
    if ! has_program rgkvfs; then
        report refusal "it has a node, but no program rgkvfs to ask the cluster. Install that package first"
    elif ! retry_until_stalled 10 find_node >/dev/null; then
        report refusal "$why. Mend that, or stop the node first (systemctl stop rgkvd): a stopped node needs no check"
    elif ! echo "$view" | grep -q "^machines:.* role=removed .* node=$node"; then
        report cluster "$(echo "$view" | sed -n 's/^status:cluster \([0-9a-f]*\).*/\1/p')"
        report address "$address"
        ! is_insecure || report insecure yes
        ! echo "$view" | grep -qF "sick $address " || report node_is_sick yes
    fi
}

# The other voters of each group must be a majority. If this node's member works, they must also be able to store
# writes. A group of one or two voters pauses at any restart, so it is not checked.
can_restart() {
    find_node || return
    why=$(judge '
        /^can_lose / { can_lose[$2] = $3 }
        m["role"] != "voter" { next }
        { voters[group]++; trouble = m["addr"] in sick ? sick[m["addr"]] : lag > 8 ? "far behind" : m["state"] }
        { works = keeps_up && !(m["addr"] in sick) }
        m["node"] == node { own_works[group] = works; next }
        { voting[group] += keeps_up; working[group] += works }
        !works { troubles[group] = troubles[group] ", " m["addr"] " is " trouble }
        END {
            for (group in own_works) {
                has_no_margin = 2 * working[group] <= voters[group] || (group in can_lose && can_lose[group] + 0 < 1)
                if (voters[group] >= 3 && (2 * voting[group] <= voters[group] || (own_works[group] && has_no_margin)))
                    print "group " group " needs this node" troubles[group]
            }
        }' | sort | head -n 1 | sed 's/ is \([a-z]*_\)/ has the problem \1/g')
    [ -z "$why" ]
}

check_restart() {
    [ -z "$(node_sockets)" ] || retry_until_stalled 15 can_restart ||
        fail "the cluster cannot spare this machine now: $why. rgkvfs status says what to do"
}

# The node has caught up when it has applied what its groups had at its first report, and is not far behind. The former
# process has sent no report for a second, because await_node waits that long. With growth, a joining member is not
# awaited: it has no vote, and its paced copy can take hours.
has_caught_up() {
    find_node || return
    why="the node has not reported release $release yet"
    [ "$(field version)" = "$release" ] && [ "$(field age_us)" -lt 1000000 ] || return
    [ -n "$goals" ] || goals=$(judge '
        m["applied"] + 0 > most[group] + 0 { most[group] = m["applied"] }
        END { for (group in most) if (group != "") printf "%s:%s:", group, most[group] }')
    why=$(judge '
        BEGIN { n = split(goals, word, ":"); for (i = 1; i < n; i += 2) goal[word[i]] = word[i + 1] }
        /^machines:grow / { grows = 1 }
        m["node"] != node || m["change"] == "leaving" || (grows && m["change"] == "joining") { next }
        lag > 8 { printf "group %s has %.0f MiB to go\n", group, lag; next }
        !keeps_up { print "the member of group " group " is " m["state"]; next }
        { left = goal[group] - m["applied"] }
        left > 0 { printf "group %s has %.0f entries to go\n", group, left }
        ' "goals=$goals" | head -n 1)
    [ -z "$why" ]
}

# await_node RELEASE
await_node() {
    release=$1 goals=
    sleep 1
    retry_until_stalled 60 has_caught_up ||
        fail "the node does not catch up: $why. See journalctl -u rgkvd and rgkvfs status"
    echo "The node runs $release, and has caught up."
}
