# shellcheck shell=sh
# When the node may restart, and when it has caught up afterwards. Both are judged from the view of node.sh.

# judge PROGRAM [VARIABLE=VALUE]: runs an awk program over the view. On a member's line the program can use `group`, the
# fields in `m`, `lag` in MiB, and `keeps_up`.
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

# The other voters of each group must be a majority. If this node's member is healthy, the other voters must also be
# able to store writes. A group of one or two voters pauses at any restart, so it is not checked.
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

# The node has caught up when it has applied what its groups had at its first report, and is not far behind. A report
# less than a second old must come from the new process, because await_node first sleeps for a second. With growth, a
# joining member is not awaited: it has no vote, and its throttled copy can take hours.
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
