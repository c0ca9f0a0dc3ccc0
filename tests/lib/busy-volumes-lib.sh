# Keeps the volumes in the array $busy under load while three nodes are upgraded. Bash, after upgrade-nodes-lib.sh and
# volume-lib.sh. The volume NAME is mounted at $work/NAME, and $work/twin-NAME gets the same changes.
declare -A busy_pid

# own old|new VOLUME: mounts the volume at $work/VOLUME with that release.
own() { rgkvfs=${mount_program[$1]} volume_on "$1" "$2" "$2"; }
rounds() { wc -l <"$work/a/$1/log"; }
has_rounds() { [ "$(rounds "$1")" -ge "$2" ]; }

busy_begin() { # VOLUME
    python3 "$top_srcdir/tests/releases/busy_volume.py" "$work/$1" "$work/twin-$1" "$work/stop" &
    busy_pid[$1]=$!
    mount_pids+=($!)
    wait_until 60 has_rounds "$1" 1 || die "the program on $1 does not begin"
}

# check_work NAME: the volumes and the shared mounts `a` and `b` take changes.
check_work() {
    local name
    for name in "${busy[@]}"; do
        check "$1: the volume $name goes on" wait_until 60 has_rounds "$name" $(($(rounds "$name") + 10))
    done
    check "$1: both shared mounts write" bash -ec "echo a >>'$work/a/$1'; echo b >>'$work/b/$1'"
    check_same "$1: to one file" "$(xargs <"$work/a/$1")" "a b"
}

# Upgrades the three nodes. Node 1 is downgraded once on the way.
upgrade_nodes() {
    local i
    replace_node 1 new one-new
    replace_node 1 old rolled-back
    replace_node 1 new one-new-again
    replace_node 2 new two-new
    check "old and new replicas agree" "$rgkvfs" verify "$work/b"
    for i in 1 2; do check_fails "node $i can still be rolled back" has_new_format "$i"; done
    replace_node 3 new all-new
    for i in 1 2 3; do check "node $i has the new format" wait_until 20 has_new_format "$i"; done
    check_service new-format
}

# Ends the work, moves the shards of group 102, releases the volumes, and compares them with their twins.
busy_end() {
    local name
    : >"$work/stop"
    for name in "${busy[@]}"; do check "no call on $name has failed" wait "${busy_pid[$name]}"; done
    echo 102 >"$work/b/.ctrl/leave"
    check "shards with old rows move" settled b
    for name in "${busy[@]}"; do
        check "$name is released" "$rgkvfs" umount "$work/$name"
        check "$name has all changes" diff -r "$work/twin-$name" "$work/b/$name"
    done
}
