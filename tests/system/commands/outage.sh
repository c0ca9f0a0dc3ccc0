#!/bin/bash
# Every command ends in an outage, with its own status and reason, also on a `hard` mount. All run at once, on four
# clusters: one without a majority, a dead one, a frozen one, and a sound one whose mount's process is stopped.
# RGKVFS_FULL=1 adds a `replace` that is still running when the outage begins.
. "${top_srcdir:-.}/tests/lib/lib.sh" || exit 1
limit 240
cd "$work" || exit 1
mkdir ends

# cluster NAME NODES: a cluster of its own, mounted with `hard` at NAME. `nodes` gets the numbers of its nodes.
cluster() {
    local port i
    nodes=() controllers='' shards=4
    for port in $(free_ports "$2"); do
        nodes+=($((++n_nodes)))
        node_addr[$n_nodes]=127.0.0.1:$port
        controllers+=${controllers:+,}127.0.0.1:$port
    done
    for i in "${nodes[@]}"; do node_start "$i"; done
    mount_start "$1" hard || exit 1
    "$rgkvfs" join 101 ${controllers//,/ } "./$1" 2>/dev/null && settled "$1" && mkdir "$1/dir" || die "no cluster $1"
}

# start NAME STATUSES TEXT WORD…: rgkvfs must end with one of these statuses, and print the text. STATUSES and TEXT are
# patterns.
names=() jobs=()
declare -A statuses texts
start() {
    names+=("$1")
    statuses[$1]=$2 texts[$1]=$3
    {
        timeout -s KILL "${patience:-75}" "$rgkvfs" "${@:4}" <<<$'put dir/new = 1\ncommit'
        echo $? >"$work/ends/$1.status"
    } >"$work/ends/$1" 2>&1 &
    jobs+=($!)
}

ended_well() {
    local status said
    status=$(<"ends/$1.status") said=$(<"ends/$1")
    [[ $status =~ ^(${statuses[$1]})$ && $said =~ ${texts[$1]} && $said != *nterrupted* ]] && return
    echo "  exit $status: $said"
    return 1
}

down="Host is down" outcome="nothing was applied|may or may not be applied"
start_all() {
    local m=./$1 name
    for name in machines heal copies grow nodes shards moves settled repair snapshots; do
        start "$1-$name" 2 "$down" "$name" "$m"
    done
    start "$1-json" 2 '\[' nodes --json "$m"
    start "$1-settled-json" 2 '"settled": *false' settled --json "$m"
    for name in status check health; do start "$1-$name" "1|2" "down|degraded" "$name" "$m"; done
    start "$1-locks" 2 "incomplete" locks "$m"
    start "$1-remove" 2 "$outcome" remove 127.0.0.1:1 "$m"
    start "$1-replace" 2 "$outcome" replace 127.0.0.1:1 127.0.0.1:2 "$m"
    start "$1-invite" 2 "$outcome" invite web admin "$m"
    start "$1-heal-off" 2 "$outcome" heal off "$m"
    start "$1-copies-3" 2 "$outcome" copies 3 "$m"
    start "$1-grow-on" 2 "$outcome" grow on "$m"
    start "$1-join" 2 "$outcome" join 102 127.0.0.1:1 "$m"
    start "$1-leave" 2 "$outcome" leave 101 "$m"
    start "$1-move" 2 "$outcome" move 1 101 "$m"
    start "$1-verify" 2 "$outcome" verify "$m"
    start "$1-evict" 2 "$outcome" evict dir "$m"
    start "$1-volume-list" 2 "controller could not be reached" volume list "$m"
    start "$1-volume-set" 2 "controller could not be reached" volume set dir size=1G "$m"
    start "$1-txn" "2|4" "line 2: .*($outcome)" txn "$m"
    start "$1-get" 2 "not answer|not be reached" get "$m/dir/key"
    start "$1-put" "2|4" "not answer|$outcome" put "$m/dir/key" 1
    start "$1-del" "2|4" "not answer|$outcome" del "$m/dir/key"
    start "$1-export" 2 "not answer|not be reached" export "$m/dir"
    start "$1-import" 2 "not answer|not be reached" import "$m/dir" <(echo '{"key":"k","value":""}')
    start "$1-watch" 2 "does not answer" watch "$m/dir"
    start "$1-backup" 75 "$outcome" backup "$m" -- true
    printf 'RGKVFS_BACKUP_%s\n' TOOL=tar "REPOSITORY=$work/archive" "MOUNT=$work/$1" >"$1.settings"
    start "$1-restore" 2 "controller could not be reached" restore --config "$1.settings" --all
    start "$1-lock" "1|65|66" "^$|did not answer" lock -n "$m/dir/lock" -- true
    start "$1-register" 73 "cannot create|did not answer" register "$m/dir/service" up -- true
    start "$1-recover" "1|2" "no node answers|is down" recover "$m"
    start "$1-help" 0 "join" help "$m"
}

# A new command belongs in start_all, unless it uses no mount or waits by design.
without_mount=(init connect resume page token plugin upgrade umount notify going-down version)
for name in $(sed -n 's/^ *\.name = "\(.*\)",$/\1/p' "$top_srcdir/fuse/cli/command/table.c"); do
    check "$name is tried" grep -qw "$name" <<<"$(declare -f start_all) ${without_mount[*]}"
done

cluster stopped 1
stopped_mount=$(mount_pid stopped)
cluster dead 1
dead=${nodes[0]}
mount_start soft timeout=2
mount_start patient timeout=100
cluster frozen 1
frozen=${nodes[0]}
cluster minority 3

# ---- commands that wait when the outage begins ----

"$rgkvfs" join 102 127.0.0.1:1 ./minority 2>/dev/null || die "no second group"
start waiting-settled 2 "$down" settled ./minority
"$rgkvfs" watch --ready frozen/dir >lines 2>&1 &
watcher=$!
echo $watcher >>pids
check "the watch has begun" wait_until 20 grep -q ready lines
check "settled waits" wait_until 20 grep -q settled minority/.ctrl/mount/inflight
if [ -n "${RGKVFS_FULL:-}" ]; then
    node_addr[$((++n_nodes))]=127.0.0.1:$(free_ports 1)
    node_start "$n_nodes"
    wait_until 20 grep -q "${node_addr[$n_nodes]}.*state=up" minority/.ctrl/machines || die "no spare"
    node_stop "$n_nodes"
    patience=100 start waiting-replace 2 "cannot be read" \
        replace --force "${node_addr[${nodes[0]}]}" "${node_addr[$n_nodes]}" ./minority
    check "replace waits" wait_until 20 test -s ends/waiting-replace
fi

# ---- the outage ----

node_kill "$dead"
node_kill "${nodes[1]}"
node_kill "${nodes[2]}"
node_stop "$frozen"
kill -STOP "$stopped_mount"
start sent 2 "outcome is unknown" leave 101 ./frozen
start sent-txn "2|4" "$outcome" txn ./frozen
is_down() { "$rgkvfs" health "./$1" >/dev/null; [ $? = 2 ]; }
start stopped-nodes 2 "the mount or the cluster did not answer" nodes ./stopped
start stopped-backup 75 "the mount or the cluster did not answer" backup ./stopped -- true
for name in dead frozen minority; do check "$name is down" wait_until 20 is_down "$name"; done
"$rgkvfs" nodes ./patient >/dev/null 2>&1 &
patient=$!
echo $patient >>pids
for name in dead frozen minority; do start_all "$name"; done
start unsent 2 "did not answer in time; nothing was applied" leave 101 ./dead
cd dead || exit 1
start inside 2 "$down" nodes
start inside-check 2 "down" check
cd .. || exit 1
check_fails "a lookup times out" stat soft/missing
start given-up 2 "line 2: .*nothing was applied" txn ./soft # That time-out makes the mount give the txn up.

wait "${jobs[@]}"
for name in "${names[@]}"; do check "$name" ended_well "$name"; done
check_fails "the mount blames no signal either" grep -q interrupted soft/.ctrl/error
check "a longer time-out of the mount counts" kill "$patient"
check "a watch that has begun goes on" kill "$watcher"
kill -CONT "$stopped_mount"
node_continue "$frozen"
[ -z "${RGKVFS_FULL:-}" ] || node_continue "$n_nodes"
done_testing
