# Helpers for the commands that manage whole machines, run on mount a. A machine is named by its node's number. Bash.
. "${top_srcdir:-.}/tests/lib/cluster-lib.sh" || exit 1
m=$work/a

run() {
    "$rgkvfs" "$@" "$m" >"$work/said" 2>&1
    local code=$?
    sed "s/^/  $1: /" "$work/said"
    return $code
}

# ends CODE WORDS COMMAND…: the command has this exit code, and says the words.
ends() {
    run "${@:3}"
    check_same "${*:3}: its exit code" $? "$1"
    check "${*:3}: $2" grep -qF -- "$2" "$work/said"
}

lists() { grep -q -- "$1" "$m/.ctrl/machines"; }
role_is() { lists "^machine ${node_addr[$1]} .* role=$2 state=up"; }

# members_are GROUP NODE…: exactly these nodes are members, and all of them vote.
members_are() {
    local i have
    have=$(sed '/change=/!s/.* addr=\([^ ]*\) .*role=voter.*/\1/' "$m/.ctrl/groups/$1/members" | sort)
    [ "$have" = "$(for i in "${@:2}"; do echo "${node_addr[$i]}"; done | sort)" ]
}
voters_are() { members_are ctl "$@" && members_are 101 "$@"; }

eventually() {
    wait_until 90 "${@:2}" || die "$1: $(cat "$m/.ctrl/machines")"
    checks=$((checks + 1))
}

reinstall() { node_kill "$1" && rm -r "$work/node$1" && node_again "$1"; }

# The writer pauses, so that the nodes of a small test machine have time for their heartbeats.
writer_start() {
    (
        for ((i = 1; ; i++)); do
            echo "$i" >>"$m/log" || exit 1
            echo "$i" >>"$work/appends.done"
            [ ! -e "$work/appends.stop" ] || exit 0
            sleep 0.02
        done
    ) &
    writer=$!
    echo "$writer" >>"$work/pids"
}

writer_check() {
    : >"$work/appends.stop"
    wait "$writer" || fail "an append has failed"
    check "each line is there once, in order" lines_are "$m/log" "$(appends_done)"
}
