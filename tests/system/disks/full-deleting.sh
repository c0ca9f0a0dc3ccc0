#!/bin/bash
# Disks that were filled through the mount take writes again after files are deleted, before garbage collection would
# remove the old versions. One node crashes on its full disk, and needs room to store its unflushed rows whole (P115).
# The long form also fills the disks with text and with small files, and deletes only a part.
. "${top_srcdir:-.}/tests/lib/cluster-lib.sh" || exit 1
limit 500
for i in 1 2 3; do
    mkdir "$work/node$i"
    mount -t tmpfs -o "size=${DISK_MB:-200}m" tmpfs "$work/node$i" || skip "no tmpfs"
    mounted[node$i]=1
done
nodes_start 3
mount_start a "timeout=10" || exit 1
m=$work/a
join_all 101 || exit 1
head -c 10M /dev/urandom >"$work/large"
random_text 10M >"$work/text"
head -c 300K /dev/urandom >"$work/small"
n=0

# add FILE: one more copy, in one of two directories.
add() {
    n=$((n + 1))
    cp "$work/$1" "$m/d$((n % 2))/$n" 2>"$work/why"
}
free_mb() { df -m --output=avail "$work/node$1" | tail -n 1 | tr -d ' '; }
# have_free MB: each disk has this much free space.
have_free() { for i in 1 2 3; do [ "$(free_mb $i)" -ge "$1" ] || return 1; done; }
logs_are_short() { [ "$(du -cm "$work"/node?/replicas/101-*/wal | tail -n 1 | cut -f1)" -le 60 ]; }
# A short log has no more space to give back.
is_full() {
    while add "$1"; do :; done
    grep -q "No space left" "$work/why" && logs_are_short && ! add "$1"
}
all_run() { for i in 1 2 3; do kill -0 "${node_pid[$i]}" || return 1; done; }

# round FILE MB DIRECTORY...: fills the disks with copies of the file, deletes the directories, and waits until MB are
# free.
round() {
    local file=$1 mb=$2 from
    shift 2
    mkdir -p "$m/d0" "$m/d1"
    check "$file files fill the disks" wait_until 100 is_full "$file"
    echo "free when full: $(free_mb 1) $(free_mb 2) $(free_mb 3) MB"
    [ "$file" != large ] || check_extents 1 40
    node_kill 3
    node_again 3
    check "deleting works" rm -r "${@/#/$m/}"
    from=$SECONDS
    check "the space of the $file files comes back" wait_until 45 have_free "$mb"
    check "and takes a write" wait_until 10 cp "$work/large" "$m/again"
    echo "$file files, deleted $*: $((SECONDS - from)) s, free $(free_mb 1) $(free_mb 2) $(free_mb 3) MB"
    check "which is read back" cmp "$work/large" "$m/again"
    check "in the same processes" all_run
}

round large 140 d0 d1
if [ -n "${RGKVFS_FULL:-}" ]; then
    round text 140 d0 d1
    round small 140 d0 d1
    round large 90 d0
    round small 80 d0
fi
done_testing
