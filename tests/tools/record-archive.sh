#!/bin/bash
# Makes tests/data/KIND-VERSION.tar.xz with the programs of that release. Run it as root, after build-release.sh.
#
#     record-archive.sh KIND VERSION DIRECTORY_OF_THAT_RELEASE
#
#     embedded     a private store whose mount and node were killed
#     cluster      three nodes that were killed with unequal logs, during a move and during renames between shards
#     recovered    the same, in a cluster that had lost two machines and was recovered on the third
#
# archive-layout-lib.sh lists the files of an archive. The archive is written only if a replay of the logs, with the
# release's own libraries, confirms the state described above. A busy machine can spoil a recording, because the
# controller aborts the move after 10 seconds.
[ $# = 3 ] || { echo "usage: $0 embedded|cluster|recovered VERSION DIRECTORY_OF_THAT_RELEASE" >&2; exit 2; }
if [ -z "${RGKV_RECORDING:-}" ]; then
    RGKV_RECORDING=1 exec unshare --uts --net --mount --propagation private --pid --fork --kill-child --mount-proc \
        bash -c 'bash "$@"; exit' bash "$0" "$@" # The first shell is process 1, and reaps the daemons.
fi
version=$2

# The nodes store host names and paths, so the recording gets neutral ones.
real_host=$(hostname) real_release=$(realpath "$3")
hostname recorder && mount -t tmpfs tmpfs /run && mount --mkdir --bind -o ro "$real_release" /run/release || exit 1
printf '%032d\n' 1 >/run/machine-id
[ ! -e /etc/machine-id ] || mount --bind /run/machine-id /etc/machine-id || exit 1
export TMPDIR=/tmp
umask 022

RGKVD=/run/release/rgkvd RGKVFS=/run/release/rgkvfs
. "${top_srcdir:-.}/tests/lib/cases-lib.sh" || exit 1
. "$top_srcdir/tests/lib/release-files-lib.sh"
. "$top_srcdir/tests/lib/archive-layout-lib.sh"
use_layout "$1"
limit 300
"$rgkvd" --version | grep -qF "$version" || die "$rgkvd is not release $version"
archive=$top_srcdir/tests/data/$kind-$version.tar.xz
mkdir "$evidence"
: >"$evidence/in-flight"

since() { printf '%s\n' "$1" "$version" | sort -C -V; }
claim() { echo "$*" | tee -a "$evidence/claims"; }
in_flight() { echo "$*" >>"$evidence/in-flight"; }
volume() { "$rgkvfs" volume "$@" "$m"; }
! since 0.12.0 || mount_options=acl

# in_mount FUNCTION: runs the function in the root of the mount. Its first failing command ends the recording.
in_mount() {
    cd "$m" || die "no mount"
    set -E
    trap '[ "$BASH_SUBSHELL" != 0 ] || die "$BASH_COMMAND"' ERR
    "$1"
    trap - ERR
    cd "$top_srcdir" || exit
}

build_tools() {
    local cc=("$(sh "$top_srcdir/fuse/compiler.sh")" -std=gnu23 -D_GNU_SOURCE)
    "${cc[@]}" -I/run/release/src -o "$work/replay-log" "$top_srcdir/tests/tools/replay_log.c" \
        -Wl,--start-group /run/release/lib{ctrl,kv,raft,wire,store,base}.a -Wl,--end-group -ltpl -lrocksdb -lcrypto &&
        "${cc[@]}" -shared -fPIC -o "$work/hold_log.so" "$top_srcdir/tests/tools/hold_log.c"
}

# ---- files ----

write_attributes() {
    mkdir attributes
    for name in owned setuid dated sparse $'odd name \xc3\xa4\xff'; do echo "$name" >"attributes/$name"; done
    : >attributes/empty
    chown 1234:5678 attributes/owned
    chmod 4750 attributes/setuid
    touch -m -d @981173106.123456789 attributes/dated
    touch -a -d @1012709106 attributes/dated
    patch_at attributes/sparse 1200000 "after a hole"
    chmod 1777 attributes
    if since 0.4.1; then mkfifo attributes/pipe; fi
    since 0.12.0 || return 0
    mkdir attributes/acl
    setfacl -m u:7:rwx,d:g:8:rx attributes/acl
    echo inherited >attributes/acl/file
    patch_at attributes/huge $((5 << 30)) far
    yes punched | head -c 400000 >attributes/punched
    fallocate -p -o 100000 -l 200000 attributes/punched
}

write_volume() {
    if since 0.13.0; then volume create db size=32M private=true; else mkdir db && set_xattr db user.rgkv.max 32M; fi
    mount_start db volume=db
    yes 0123456789abcde | head -c 300000 >"$work/db/table"
    ln "$work/db/table" "$work/db/link"
    setfacl -m u:7:rw "$work/db/table"
    fallocate -l 1M "$work/db/reserved"
    if since 0.14.0; then python3 -B "$top_srcdir/tests/lib/extents.py" pattern large >"$work/db/large"; fi
    mount_stop db
}

# Rolls the volume back and clones it. Its last owner is killed with a removed file open.
change_volume() {
    if since 0.13.0; then
        volume snapshot db@good
        mount_start db volume=db
        echo spoilt >"$work/db/table"
        mount_stop db
        volume rollback db@good
        volume clone db@good cloned
    fi
    mount_start db volume=db
    patch_at "$work/db/table" 8192 "$(printf '%4096d' 2)"
    exec 8>"$work/db/removed"
    yes | head -c 100000 >&8
    rm "$work/db/removed"
    sync "$work/db"
    in_flight recount db # The removed file counts until its owner is found dead.
}

# These files reach the tables, because the nodes are restarted after them.
write_early_files() {
    if since 0.4.1; then write_0.4.1; else write_0.1.0; fi
    write_attributes
    if since 0.12.0; then write_volume; fi
}

# These changes are only in the logs.
write_late_files() {
    echo line4 >>log
    patch_at zeros 100000 patched
    mkdir -p late/before
    echo renamed >late/before/file
    mv late/before late/after
    set_xattr late/after/file user.late yes
    chown 42:43 late/after
    if since 0.12.0; then change_volume; fi
    since 0.8.0 || return 0
    write_later_files
    echo "every 1w keep 3" >.ctrl/schedule
    wait_until 30 compgen -G '.snapshots/@GMT-*'
}

# Lists the files through new mounts, because a mount may show its own files from memory. Then starts a short TTL.
record_files() {
    mount_start reader "$mount_options" && listing record "$work/reader" >"$evidence/listing" || die "no listing"
    # Before 0.8.0, the root shows the time at which it was mounted.
    since 0.8.0 || must sed -i -E '1s/, "[mc]time": [0-9]+//g' "$evidence/listing"
    if since 0.13.0; then
        mount_start prefix "prefix=db,$mount_options" && listing record "$work/prefix" >"$evidence/volume-listing" &&
            grep -q '^..\.snapshots/good/table' "$evidence/volume-listing" || die "no listing of the volume's snapshots"
    fi
    since 0.8.0 || return 0
    must set_xattr "$m/later/expiring" user.rgkv.ttl 8
    in_flight expire later/expiring
    in_flight expire later/ephemeral
}

# ---- a private store ----

record_store() {
    mount_store
    in_mount write_early_files
    must umount "$m"
    wait_until 20 node_gone 1 || die "the embedded node does not end"
    mount_store
    in_mount write_late_files
    if since 0.4.1 && grep -q once "$m/.ctrl/keys"; then
        claim "This release's embedded node does not exchange an invite of its own user, so there is no credential."
        rm "$work/web.key"
    fi
    record_files
    kill_all
}

# ---- a cluster ----
#
#     group   nodes   shard   at the kill
#     101     1 2 3   0, 1    copies shard 1 to group 103, and has committed the targets of both renames
#     102     3       2       has not logged the end of a file's rename to shard 0
#     103     2 3             has logged a part of shard 1
#     104     1       3       has not logged the end of a directory's rename to a name of shard 0

# Node 2 compacts its logs. The others keep theirs whole, so that those can be replayed.
start_node() {
    install -d -m 777 "$work/holds$1"
    LD_PRELOAD=$work/hold_log.so RGKV_HOLDS=$work/holds$1 \
        node_start "$1" --snapshot-bytes "$([ "$1" = 2 ] && echo 3000000 || echo -1)"
}

control() { echo "${*:2}" >"$m/.ctrl/$1"; }
member_on() { sed -n "s/ addr=${node_addr[$2]} .*//p" "$m/.ctrl/groups/$1/members"; } # GROUP NODE
replace_member() { control "groups/$1/members" replace "$(member_on "$1" "$2")" "${node_addr[$2]}"; }
is_replaced() { prints_no "${node_addr[$2]} .*(change=|state=(silent|unheard))" cat "$m/.ctrl/groups/$1/members"; }
lead() { control "groups/$1/leader" "$(member_on "$1" "$2")"; }

# Loses nodes 2 and 3 with their disks, recovers on node 1, and replaces them with empty nodes.
recover_cluster() {
    local i group lost=${node_addr[2]},${node_addr[3]}
    wait_until 20 lead 101 1 && wait_until 20 lead ctl 1 && echo survives >"$m/survivor" || die "node 1 does not lead"
    kill_all
    find "$work"/node[23] -mindepth 1 -delete
    if since 0.16.0; then
        start_node 1
        must "$rgkvfs" recover --cluster="$controllers" --lost "$lost" --yes
    else
        must "$rgkvd" --data "$work/node1" --lost "$lost" --yes
        start_node 1
    fi
    mount_start a "$mount_options" || exit 1
    for i in 2 3; do
        start_node $i
        for group in ctl 101; do
            wait_until 60 replace_member $group $i && wait_until 60 is_replaced $group $i ||
                die "node $i does not join $group"
        done
    done
    claim "Nodes 2 and 3 were lost. The controller and group 101 were recovered on node 1, and got new members."
}

place_shards() {
    local placement
    join_group 102 3 && join_group 103 2 3 && join_group 104 1 || exit 1
    for placement in "0 101" "1 101" "2 102" "3 104"; do must control move "$placement"; done
    settled a || exit 1
}

# name_in SHARD PREFIX: prints a top-level name of that shard.
name_in() { "$builddir/key_shard" "$shards" "$2"{1..50} | awk -v shard="$1" '$1 == shard { print $2; exit }'; }

# Writes the files that will be moved or renamed at the kill. The moving shard is larger than one piece of a move, and
# has the text `held-piece` in its middle.
write_travellers() {
    mkdir "$moving" "$target" "$source" "$tree" "$tree/held-tree" "$tree/held-tree/inner"
    { yes first half | head -c 1500000; echo held-piece; yes second half | head -c 1500000; } >"$moving/large"
    echo before >"$moving/changed"
    seq 20000 >"$source/held-file"
    set_xattr "$source/held-file" user.travels yes
    chown 7:8 "$source/held-file"
    echo leaf >"$tree/held-tree/inner/leaf"
}

# hold NODE GROUP N TEXT: see hold_log.c.
hold() { install -m 666 <(echo "$3 $4") "$work/holds$1/$2"; }
await_hold() { wait_until 8 test ! -e "$work/holds$1/$2" || die "node $1 has not reached its hold in group $2"; }

has_logged() { grep -rqaF "$2" "$work/node$1"/replicas/101-*/wal; } # NODE TEXT

# hold_rename NODE GROUP FROM TO: starts a rename, and blocks its last entry in the source's log. That entry is the
# second one with the name, after the request.
hold_rename() {
    hold "$1" "$2" 2 "${3##*/}"
    python3 -c 'import os, sys; os.rename(*sys.argv[1:])' "$m/$3" "$m/$4" 2>/dev/null &
    await_hold "$1" "$2"
    wait_until 8 has_logged 1 "${4##*/}" && wait_until 8 has_logged 3 "${4##*/}" || die "group 101 does not commit $4"
    in_flight rename "$3" "$4"
}

crash_cluster() {
    local i
    mount_start b && mount_start c || exit 1 # A rename that hangs blocks the other renames of its mount.
    for i in 2 3; do hold $i 103 1 held-piece; done
    must control move 1 103
    wait_until 8 test ! -e "$work/holds2/103" -o ! -e "$work/holds3/103" || die "the move does not reach its hold"

    hold 2 101 1 acknowledged
    echo acknowledged >>"$m/$moving/changed" || die "no write during the move"
    await_hold 2 101
    must listing record "$work/reader" "$moving" >>"$evidence/listing"

    m=$work/b hold_rename 3 102 "$source/held-file" "$target/landed"
    ! since 0.4.1 || m=$work/c hold_rename 1 104 "$tree/held-tree" "$(name_in 0 arrived)"

    hold 3 101 1 uncommitted
    mkdir "$m/$moving/uncommitted" 2>/dev/null &
    await_hold 3 101
    wait_until 8 has_logged 1 uncommitted || die "node 1 does not log the last entry"
    in_flight mkdir "$moving/uncommitted"
    cat "$m/.ctrl/moves" >"$evidence/moves"
    kill_all
}

record_cluster() {
    local i
    for i in 1 2 3; do start_node $i; done
    mount_start a "$mount_options" && join_all 101 || exit 1
    in_mount write_early_files
    [ "$kind" = cluster ] || recover_cluster
    place_shards
    mount_stop a
    must terminate "${node_pid[@]}"
    for i in 1 2 3; do start_node $i; done
    mount_start a "$mount_options" || exit 1

    target=$(name_in 0 target) moving=$(name_in 1 moving) source=$(name_in 2 source) tree=$(name_in 3 tree)
    in_mount write_travellers
    in_mount write_late_files
    record_files
    wait_until 20 lead 101 1 || die "node 1 does not lead"
    crash_cluster
}

# ---- the evidence ----

logged() { grep -qE "^$1" "$evidence/logs" || die "the logs lack: $1"; }
last_index() { sed -n "s|^node$1/101 log .* last=\([0-9]*\) .*|\1|p" "$evidence/logs"; }

verify_cluster() {
    local last=([1]=$(last_index 1) [2]=$(last_index 2) [3]=$(last_index 3)) epoch
    [ "${last[2]}" -lt "${last[3]}" ] && [ "${last[3]}" -lt "${last[1]}" ] || die "the logs end at ${last[*]}"
    claim "The logs of group 101 end at ${last[*]}. Node 2 lacks an acknowledged write; node 1 has an uncommitted one."

    logged "node1/0 shard 1 moving from=101 to=103"
    epoch=$(sed -n 's|^node1/101 shard 1 exporting ||p' "$evidence/logs")
    logged "node3/103 shard 1 importing $epoch rows=[1-9]"
    claim "Shard 1 is moving from group 101 to group 103, which has logged a part of its rows."

    logged "node3/102 shard 2 renaming target=0 name=.*landed"
    claim "A file's rename from shard 2 to shard 0 is open at its source, and committed at its target."
    if since 0.4.1; then
        logged "node1/104 shard 3 renaming target=0 name=arrived"
        claim "A directory's rename from shard 3 to shard 0 is open at its source, and committed at its target."
    else
        claim "This release cannot rename a directory to another shard."
    fi
    if [ "$kind" = recovered ] && since 0.12.0; then
        logged "node1/0 format 19" && logged "node1/101 format 19"
        claim "The recovery has logged format 19."
    elif [ "$kind" = recovered ]; then
        claim "A recovery of this release changes only the members."
    fi
}

pack() {
    local contents=(evidence node1 node2 node3 keys) names=(-e "$real_release" -e "$top_srcdir")
    [ "$kind" != embedded ] || contents=(evidence store)
    [ ! -e "$work/web.key" ] || contents+=(web.key)
    cd "$work" || exit
    find "${contents[@]}" \( -name 'LOG*' -o -path store/log -o -type s \) -delete # Messages and sockets.
    [ ${#real_host} -lt 6 ] || names+=(-e "$real_host") # Compressed data has each short text by chance.
    no_match -rlaF "${names[@]}" "${contents[@]}" || die "these files name this machine"
    tar --owner=0 --group=0 --numeric-owner --sort=name --sparse -c "${contents[@]}" | xz -9e >"$work/archive"
    [ "${PIPESTATUS[*]}" = "0 0" ] && nothing_failed && cp "$work/archive" "$archive" || die "$archive was not written"
    ls -l "$archive"
}

build_tools || die "the tools do not compile"
claim "Release $version wrote this archive. Its nodes and mounts were killed with SIGKILL."
if [ "$kind" = embedded ]; then record_store; else record_cluster; fi
replay_logs "$work/replay-log" >"$evidence/logs" || die "the release cannot replay its logs"
cat "$evidence/logs"
if [ "$kind" = embedded ]; then logged "node/[1-9][0-9]* hashes"; else verify_cluster; fi
pack
done_testing
