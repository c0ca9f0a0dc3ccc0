# For tests of extents (P113 to P115). Bash, after lib.sh.
#
# The volume is mounted at $v, and the directory $twin gets the same changes. The nodes need $extent_options: their
# logs are then short, but a save is still large enough for extents.
v=$work/v twin=$work/twin
extent_options=(--snapshot-bytes 3M)
mkdir "$twin"

extents() { python3 -B "$top_srcdir/tests/lib/extents.py" "$@"; }

# extent_files NODE [FIND_OPTION…]
extent_files() { find "$work/node$1/" -ignore_readdir_race -name '*.ext' "${@:2}"; }
has_extents() { [ -n "$(extent_files "$1")" ]; }
has_no_extents() { ! has_extents "$1"; }

# in_extents FILE NODE [GROUP]: is at least half of FILE in extents whose segments have left the log?
in_extents() { extents hold "$1" "$work/node$2/replicas/${3:-101}"-*; }

# has_no_dead_extents NODE: do the extent files hold only bytes of the files in $twin?
has_no_dead_extents() { extents only "$twin" "$work/node$1"/replicas/101-*; }

copy_synced() { dd if="$1" of="$2" bs=1M iflag=fullblock conv=fsync status=none; }

# store NAME SIZE [DIRECTORY]: writes a random file, by default to the volume.
store() { head -c "$2" /dev/urandom >"$twin/$1" && copy_synced "$twin/$1" "${3:-$v}/$1"; }

# on_both NAME COMMAND…: runs the command on the volume's file and on its twin.
on_both() { "${@:2}" "$twin/$1" && "${@:2}" "$v/$1" && sync "$v"; }

# punch NAME: makes holes in the file's first 2 MiB. Each hole is smaller than a segment.
punch() {
    local kib
    for kib in 128 768 1408; do on_both "$1" fallocate -p -o ${kib}K -l 512K || return 1; done
}

# Writes data that gets no extents, so that the nodes flush their tables and drop older segments.
push_log() { yes | head -c 4M | copy_synced /dev/stdin "$v/filler"; }

# eventually COMMAND…: waits for a condition that needs a flush or a shorter log.
eventually() {
    local end=$((SECONDS + 100 * time_factor))
    until "$@" >/dev/null 2>&1; do
        [ "$SECONDS" -lt "$end" ] && push_log || { "$@"; return; }
        for _ in 1 2 3 4; do
            ! "$@" >/dev/null 2>&1 || return 0
            sleep 1
        done
    done
}

# The new mount has nothing in its caches.
volume_is_whole() {
    mount_start reader timeout=60 || return 1
    diff -r -x filler "$twin" "$work/reader/v"
    local status=$?
    mount_stop reader
    return $status
}

copies_agree() { timeout 100 "$rgkvfs" verify "$work/a" >"$work/verified" 2>&1 || ! cat "$work/verified"; }

# One round of changes that make the nodes link, punch and remove extent files. The text in the middle of each new
# file is no extent, so its place is punched as soon as the segment leaves the log.
churn() {
    local churns=1
    while [ -e "$twin/churn$churns" ]; do churns=$((churns + 1)); done
    { head -c 1500K /dev/urandom && seq 20000 && head -c 2M /dev/urandom; } >"$twin/churn$churns"
    copy_synced "$twin/churn$churns" "$v/churn$churns" || return 1
    [ $churns -le 1 ] || punch "churn$((churns - 1))" || return 1
    [ $churns -le 2 ] || on_both "churn$((churns - 2))" rm
}

delete_all() {
    local file
    for file in "$twin"/*; do on_both "${file##*/}" rm; done
}

# hurry_garbage NODE…: dictates a short disk, on which deleted data stays for 10 seconds instead of 60. The nodes must
# run as free-space-lib.sh says.
hurry_garbage() {
    local i
    for i; do dictate_free 124 "$work/node$i"; done
}

# members_are_up N: group 101 has so many members that lead or follow.
members_are_up() { [ "$(grep -cE 'state=(leader|follower) ' "$work/a/.ctrl/groups/101/members")" = "$1" ]; }

# check_nothing_leaks NODE…: the long form also deletes all files.
check_nothing_leaks() {
    local i
    for i; do check "node $i keeps no dead extent" eventually has_no_dead_extents "$i"; done
    check "the volume is whole" volume_is_whole
    [ -n "${RGKVFS_FULL:-}" ] || return 0
    delete_all
    for i; do check "node $i removes all extent files" eventually has_no_extents "$i"; done
}

# meet_extent_fault NODE N VARIABLE=VALUE…: restarts the node with a fault at the Nth call on its extent files
# (faults.c), and changes the volume until the node has made that call. If the node dies, the test's function
# `revive NODE` starts it again. Needs fault-lib.sh and free-space-lib.sh.
meet_extent_fault() {
    local i=$1 n=$2 writer
    is_met() { [ "$(faults_counted "$i")" -ge "$n" ]; }
    writer_or_node_ends() { process_gone "$writer" || node_gone "$i"; }
    node_kill "$i"
    rm -f "$work/count$i"
    faulty_start "$i" LD_PRELOAD="$faults $work/free_space.so" RGKV_FAULT_PATH=/extents "${@:3}"
    (for seconds in $(seq 0 15); do churn || exit; ! wait_until "$seconds" is_met || exit 0; done; exit 1) &
    writer=$!
    wait_until 200 writer_or_node_ends || return 1
    if [[ $* = *FAULT_KILL* ]] || node_gone "$i"; then wait_until 20 node_gone "$i" && revive "$i" || return 1; fi
    wait "$writer"
}

# loop_disk TYPE NAME: mounts a new file system at $work/NAME. Its image is $work/NAME.img.
loop_disk() {
    local options=()
    [ "$1" != ext4 ] || options=(-b 4096)
    truncate -s 900M "$work/$2.img" && "mkfs.$1" -q "${options[@]}" "$work/$2.img" >/dev/null &&
        mount --mkdir -o loop "$work/$2.img" "$work/$2" && mounted[$2]=1
}
