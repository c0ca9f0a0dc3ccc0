#!/bin/bash
# Extents on real file systems, and in copied data directories (P113, P114). Each member of one group has another file
# system. RGKVFS_FULL=1 has six members instead of three, and makes each kind of copy on each file system with extents.
. "${top_srcdir:-.}/tests/lib/own-net.sh"
ip link set lo up || exit 1
. "${top_srcdir:-.}/tests/lib/fault-lib.sh" || exit 1
. "$top_srcdir/tests/lib/extents-lib.sh"
. "$top_srcdir/tests/lib/free-space-lib.sh"
limit "$([ -n "$full" ] && echo 1200 || echo 400)"
node_options=("${extent_options[@]}" --election-ms 1000)
disk_of=([1]=ext4 xfs no-links ${full:+tmpfs btrfs no-holes})
with_extents=(1 2 ${full:+4}) without_extents=(3 ${full:+5 6})
copies=0

# The FUSE file system $work/NAME shows the directory $work/tmpfs/NAME, but lacks a feature.
limited_disk() {
    mkdir "$work/$1" "$work/tmpfs/$1" "$work/$1.control" && : >"$work/$1.control/$1"
    "$tools/sick-disk" "$work/tmpfs/$1" "$work/$1.control" "$work/$1" &
    mount_pids+=($!)
    disown $!
    mounted[$1]=1
    wait_until 20 mountpoint "$work/$1"
}

tables() { echo "$work"/node?/replicas/101-*/table.*; }
table_is_small() { [ "$(du -sk "$work/node$1"/replicas/101-*/table.* | cut -f 1)" -lt 4096 ]; }

all_extent_files() { find "$work"/node?/ -ignore_readdir_race -name '*.ext'; }

check_new_extents() { # NAME
    local i
    check "the random file $1 is written" store "$1" 6M
    for i in "${with_extents[@]}"; do check "${disk_of[i]} has its extents" eventually in_extents "$twin/$1" "$i"; done
}

# A reused segment has version 2 (store/wal/format.h).
reuses_segments() {
    local file
    for file in "$work/node$1"/replicas/101-*/wal/*.wal; do od -An -tu1 -j 8 -N 1 "$file"; done | grep -qw 2
}

# move NODE DISK COMMAND…: replaces the stopped node's directory by a copy on that disk.
move() {
    local old target=$work/$2
    old=$(realpath "$work/node$1")
    copies=$((copies + 1))
    [[ $2 != no-* ]] || target=$work/tmpfs/$2 # A sick-disk cannot set times.
    "${@:3}" "$old/." "$target/copy$copies" && rm -r "$old" && ln -sfn "$work/$2/copy$copies" "$work/node$1" ||
        die "the directory of node $1 cannot be copied"
}

start_all() {
    local i
    for i in "${!disk_of[@]}"; do with_dictated_space node_again "$i"; done
    wait_until 60 members_are_up ${#disk_of[@]} || die "$1: a member does not come back"
    check "$1: all copies are whole" copies_agree
}

# stop_all SIGNAL…: the first signal goes to node 1, and so on.
stop_all() {
    local i signals=("$@")
    for i in "${!disk_of[@]}"; do kill "-${signals[(i - 1) % $#]}" "${node_pid[$i]}"; done
    for i in "${!disk_of[@]}"; do wait_until 60 node_gone "$i" || die "node $i does not end"; done
}

for type in ext4 xfs btrfs; do loop_disk $type $type || skip "no loop device with $type"; done
mount --mkdir -t tmpfs -o size=900m tmpfs "$work/tmpfs" && mounted[tmpfs]=1 || skip "no tmpfs"
limited_disk no-links && limited_disk no-holes || die "no sick disk: make daemon-programs builds it"
for i in "${!disk_of[@]}"; do mkdir "$work/${disk_of[i]}/data" && ln -s "${disk_of[i]}/data" "$work/node$i"; done
with_dictated_space nodes_start ${#disk_of[@]} 1 2
join_nodes 101 "${!disk_of[@]}" && mount_start a timeout=60 && mount_start v volume=v,timeout=60 || exit 1
wait_until 60 members_are_up ${#disk_of[@]} || die "a member does not start"
first_tables=$(tables)

seq 600000 >"$twin/numbers"
check "a file that compresses is written" copy_synced "$twin/numbers" "$v/numbers"
for i in 1 2; do check "${disk_of[i]} reuses segments" eventually reuses_segments $i; done
for i in "${with_extents[@]}"; do check "${disk_of[i]} has no extents yet" has_no_extents "$i"; done

check_new_extents first
check "no linked segment waits for reuse" \
    prints_nothing find "$work"/node[12]/spare-segments -ignore_readdir_race -type f -links +1
[ -n "$full" ] || hurry_garbage "${!disk_of[@]}"
check "the file gets holes" punch first

# The copies are made while the logs have linked segments, which rsync splits into two files.
signals=(KILL TERM TERM KILL) programs=(rsync cp rsync cp)
for round in 0 ${full:+1 2 3}; do
    check "a file is written before copy $round" store "before$round" 4M
    stop_all "${signals[@]:round}" "${signals[@]:0:round}"
    for i in "${with_extents[@]}"; do move "$i" "${disk_of[i]}" "${programs[(round + i - 1) % 4]}" -a; done
    start_all "copy $round"
    check_new_extents "after$round"
done
for i in "${with_extents[@]}"; do check "${disk_of[i]} has punched the holes" eventually has_no_dead_extents "$i"; done
for i in "${without_extents[@]}"; do check "${disk_of[i]} has no extents" has_no_extents "$i"; done

check "another file gets holes" punch after0
stop_all TERM KILL
move 1 btrfs cp -a
move 2 no-holes rsync -aHS
[ -z "$full" ] || move 4 no-links rsync -a
copied=$(all_extent_files)
start_all "on disks that get no extents"
check "a file is written there" store last 5M
check "the volume is whole" volume_is_whole
check "and so are all copies" copies_agree
check_same "no extent file is new" "$(all_extent_files | grep -vxF "$copied")" ""

delete_all
for i in "${!disk_of[@]}"; do
    check "node $i has no extent files left" eventually has_no_extents "$i"
    check "node $i returns the space" wait_until 200 table_is_small "$i"
done
stop_all KILL TERM
start_all "at the end"
check_same "no member needed another one's table" "$(tables)" "$first_tables"
done_testing
