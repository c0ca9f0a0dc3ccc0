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
