#!/bin/sh
# No folder includes one above it, and calls in the pure layers run one way. Each outside library has one folder. The consensus core needs only memory.
set -eu
src=${top_srcdir:-.}
bad=0
complain() { echo "$*"; bad=1; }

# The folders of the node, from the top down. All of them know node/internal.h, the state that they share.
node_folders="node/log node/request node/ctrl node/verify node/member node/cross node/watch node/lock node/cache"
node_folders="$node_folders node/disk node/health node/core"
node="base node/node.h node/internal.h node/core"

# Folder, then the folders and headers that it may include.
while read -r folder allowed; do
    for f in "$src/$folder"/*.[ch]; do
        for included in $(sed -n 's/^ *# *include *"\([^"]*\)\.h".*/\1/p' "$f"); do
            case " $allowed " in *" ${included%/*} "* | *" $included.h "*) ;; *) complain "$f includes $included.h: that is above it" ;; esac
        done
    done
done <<TABLE
src/base base
src/raft base raft
src/rows base rows
src/kv/cache base rows kv/kv.h kv/machine.h kv/cache
src/kv/lock base rows kv/kv.h kv/fs kv/lock kv/expiry kv/pin/pins.h
src/kv/watch base kv/private.h rows kv/kv.h kv/machine.h kv/fs kv/watch
src/kv/pin base kv/fs kv/lock/tree.h kv/watch kv/pin kv/usage kv/expiry/lifetimes.h kv/volume/owners.h
src/kv/fs base kv/private.h kv/rights.h kv/mode.h kv/pin kv/txn/reserve.h kv/cache kv/watch rows kv/machine.h kv/snapshot kv/fs kv/expiry kv/usage kv/volume/owners.h
src/kv/usage base rows kv/fs kv/txn/undo.h kv/usage kv/volume/owners.h kv/volume/rollback_mark.h
src/kv/snapshot base rows kv/kv.h kv/machine.h kv/fs kv/snapshot kv/usage/usage.h
src/kv/txn base kv/private.h rows kv/kv.h kv/machine.h kv/cache kv/fs kv/lock kv/cross kv/expiry kv/watch kv/txn kv/lifetime.h kv/guard.h kv/usage
src/kv/expiry base kv/lifetime.h kv/fs kv/lock kv/cross kv/guard.h kv/txn/modes.h kv/expiry
src/kv/cross base kv/rights.h kv/pin kv/watch kv/cache rows kv/fs kv/lock kv/cross kv/guard.h kv/expiry kv/usage
src/kv/volume base kv/private.h kv/snapshot/fs_snapshot.h rows kv/kv.h kv/fs kv/lock kv/pin kv/txn kv/cross kv/usage kv/volume kv/lifetime.h kv/watch/history.h
src/kv/move base kv/pin kv/watch kv/cache rows kv/lock kv/cross kv/snapshot kv/move kv/txn kv/expiry kv/usage kv/fs/forest.h
src/kv base kv/pin kv/fs/fs.h kv/fs/forest.h kv/fs/file_rights.h kv/watch kv/cache rows kv kv/lock kv/cross kv/snapshot kv/move kv/txn kv/expiry kv/usage kv/volume
src/ctrl/inventory base ctrl ctrl/plan ctrl/inventory ctrl/machines
src/ctrl/machines base ctrl ctrl/plan ctrl/inventory ctrl/snapshot/schedule.h ctrl/machines
src/ctrl base ctrl/inventory ctrl/machines rows/table.h kv/request.h ctrl ctrl/snapshot ctrl/verify ctrl/backup ctrl/repair
src/ctrl/snapshot base ctrl ctrl/snapshot
src/ctrl/backup base ctrl ctrl/inventory/presence.h ctrl/snapshot ctrl/backup
src/ctrl/verify base ctrl ctrl/plan ctrl/verify ctrl/repair/repair_apply.h
src/ctrl/repair base ctrl ctrl/plan ctrl/machines ctrl/verify ctrl/repair
src/ctrl/plan base kv/kv.h ctrl/inventory/inventory.h ctrl/machines/watch.h ctrl ctrl/plan ctrl/repair/memory.h
src/ctrl/status ctrl/machines/roles.h kv/volume/rollback_mark.h base ctrl/inventory ctrl ctrl/plan ctrl/verify ctrl/status ctrl/snapshot ctrl/backup ctrl/repair
src/ctrl/text base ctrl ctrl/plan ctrl/text ctrl/status ctrl/snapshot
src/wire base ctrl/inventory/presence.h kv/cache raft kv kv/lock ctrl ctrl/plan wire ctrl/snapshot/list.h
src/store base raft rows store
src/node/core $node ctrl ctrl/plan kv kv/move/size.h kv/lock kv/txn
src/node/health $node node/health
src/node/disk $node kv/gc_forecast.h kv/lock/state.h node/disk
src/node/cache $node kv/cache node/cache
src/node/lock $node kv kv/expiry/state.h kv/lock kv/volume/batch.h node/lock
src/node/watch $node kv/watch node/watch
src/node/cross $node kv/txn kv/move/size.h node/cross
src/node/member $node node/member
src/node/verify $node rows kv/kv.h kv/usage/audit.h ctrl/verify ctrl/repair node/verify
src/node/ctrl $node wire/shutdown.h ctrl/machines ctrl/inventory ctrl/plan ctrl/snapshot ctrl/status ctrl/text ctrl/verify ctrl/repair/repair_text.h node/ctrl ctrl/backup kv/usage/limit_scan.h
src/node/request $node kv/lock/state.h node/ctrl/account.h node/disk/prefetch.h ctrl/snapshot/list.h kv/snapshot/fs_snapshot.h kv/snapshot/off.h kv/txn node/cache node/lock node/request kv/volume/batch.h kv/volume/growth.h
src/node/log $node tls/digest.h rows kv kv/snapshot/fs_snapshot.h ctrl wire node/log
src/node base wire store node $node_folders
src/client base kv/watch client/cache kv/cache kv kv/lock ctrl wire client kv/txn
src/client/cache base rows kv kv/cache ctrl client/cache kv/usage/names.h
src/client/lock base kv kv/lock kv/txn/txn.h client/client.h client/lock
src/client/watch base rows kv kv/watch client/client.h client/watch
src/client/owner base kv kv/lock client/client.h client/call_list.h client/owner
src/client/volume_list base kv/usage/names.h kv/request.h kv/volume/protocol.h ctrl/ctrl.h ctrl/verify/verify_text.h client/volume_list
src/client/shutdown base ctrl/status/roll_call.h wire client/shutdown
src/client/mirror base rows/rows.h kv/lifetime.h kv/mode.h kv/private.h kv/usage/names.h client/volume/volume.h client/mirror
src/client/pin base kv/pin/protocol.h client/client.h client/call_list.h client/pin
src/client/volume base rows/rows.h kv kv/volume kv/txn/txn.h kv/usage/names.h client/client.h client/volume
src/tls base tls
src/loop base loop
src/auth base ctrl/text/text.h kv/cache kv kv/lock ctrl wire node/core/list_guard.h client/no_change.h tls auth kv/txn kv/usage/names.h kv/volume/batch.h
src/net ctrl/text/text.h ctrl/status/roll_call.h base client/cache client/watch ctrl wire client tls loop auth net
src/server base raft kv ctrl wire store node node/request/peek.h client loop auth net server kv/txn
src/http base client/volume_list ctrl ctrl/status ctrl/text loop net http
src/rgkvd base client/shutdown http ctrl ctrl/text ctrl/status wire store node node/core/recovery.h tls loop auth net server rgkvd
TABLE

# The folders of fuse/, from the top down. Each includes only itself and those after it.
fuse_folders=". csi cli/command cli/volume cli/backup cli/guard cli/direct cli/setup cli/frame
    plugin plugin/kubernetes plugin/docker plugin/attach mount mount/handover mount/route catalog
    volume virtual/txn virtual/watch virtual/snapshot virtual/control
    shared/inotify shared/ops shared/kernel shared/owner shared/lock shared/open
    core/call core/state core/inode core/caller core/helper host"
# The mount and the commands are clients: they know the node's folders only through the network.
fuse_uses="base rows kv ctrl wire client tls loop auth net store/smallfile.h"
wrong=$(cd "$src" && grep -rE '^ *# *include *"' fuse --include='*.[ch]' | tr '":' '  ' |
    ORDER=$fuse_folders USES=" $fuse_uses " awk '
        function folder(path) { sub(/\/[^\/]*$/, "", path); return path == "fuse" ? "." : substr(path, 6) }
        BEGIN { for (i = split(ENVIRON["ORDER"], names); i; i--) rank[names[i]] = i }
        !(folder($1) in rank) { print $1, "is in a folder that has no place in the order"; next }
        $3 !~ /^fuse/ {
            split($3, parts, "/")
            if (!index(ENVIRON["USES"], " " parts[1] " ") && !index(ENVIRON["USES"], " " $3 " "))
                print $1, "includes", $3 ": that is the node"
            next
        }
        rank[folder($3)] < rank[folder($1)] { print $1, "includes", $3 ": that is above it" }
        $1 ~ /^fuse\/volume/ && $3 ~ /^fuse\/shared/ { print $1, "includes", $3 ": that is the other file system" }')
[ -z "$wrong" ] || complain "$wrong"

only() { # header, one or two patterns of files
    for f in $(grep -lrE "# *include *[<\"]$1[>\"]" "$src/src" "$src/fuse" --include='*.[ch]' || true); do
        case "$f" in $2 | ${3:-$2}) ;; *) complain "$f includes $1: that is not its place" ;; esac
    done
}
only 'microhttpd\.h' "$src/src/http/*" "$src/fuse/plugin/docker/http.c"
only 'nghttp2/.*\.h' "$src/fuse/csi/session.c"
only 'protobuf-c/.*\.h' "$src/fuse/csi/*"
only 'uthash\.h' "$src/src/base/hash_table.h"
only 'tpl\.h' "$src/src/wire/*"
only 'rocksdb/c\.h' "$src/src/store/*"
only 'openssl/.*\.h' "$src/src/tls/*"

# Only fuse/caller reads /proc about other processes. The commands and the plug-in are no part of the mount.
for f in $(grep -lrE '"/proc(/?"|/%|/[0-9])|caller/procfs\.h"|\b(procfs_[a-z_]+|fuse_req_getgroups)\(' "$src/fuse" \
    --include='*.[ch]'); do
    case "$f" in
    "$src"/fuse/core/caller/* | "$src"/fuse/cli/guard/descendants.c | "$src"/fuse/plugin/attach/containers.c) ;;
    "$src"/fuse/cli/command/upgrade.c) ;;
    *) complain "$f reads /proc about another process: ask fuse/caller" ;;
    esac
done

for f in $(grep -lrE '# *include *<uv\.h>' "$src/src" --include='*.[ch]'); do
    case "$f" in "$src"/src/loop/*|"$src"/src/net/*|"$src"/src/server/*|"$src"/src/http/*|"$src"/src/rgkvd/*) ;; *) complain "$f includes uv.h: that is not its place" ;; esac
done

# Pure layers: no clock, no randomness, no files, no sockets, no printing.
impure=$(grep -rnE '\b(clock_gettime|gettimeofday|time|rand|random|getrandom|open|socket|printf|fprintf|fopen|usleep|nanosleep|pthread_[a-z]+) *\(' \
    --include='*.c' "$src"/src/raft "$src"/src/rows "$src"/src/kv "$src"/src/ctrl "$src"/src/node "$src"/src/client |
    grep -vE '^[^:]*:[0-9]+: *(/?\*|//)|buf_printf' || true)
[ -z "$impure" ] || complain "a pure layer reaches outside: $impure"

# Only the driver for Kubernetes needs its two libraries.
for program in rgkvfs rgkvd; do
    needs=$(readelf -d "${top_builddir:-.}/$program" | grep NEEDED)
    case $needs in *nghttp2* | *protobuf*) complain "$program links a library of rgkvfs-csi" ;; esac
done

# nm cannot be argued with: libraft.a wants memory, libbase, and nothing else.
raft=${top_builddir:-.}/libraft.a
base=${top_builddir:-.}/libbase.a
defined=$(nm -g --defined-only "$raft" "$base" | awk 'NF == 3 { print $3 }' | sort -u)
for symbol in $(nm -u "$raft" | awk '$1 == "U" { print $2 }' | sort -u); do
    case "$symbol" in mem*|malloc|calloc|realloc|free|__asan*|__ubsan*|__stack_chk_fail|_GLOBAL_OFFSET_TABLE_|qsort|__assert_fail|abort) continue ;; esac
    echo "$defined" | grep -qx "$symbol" || complain "libraft.a needs $symbol"
done

calls() { # library: a line "caller.o callee.o" for each symbol that one of its files takes from another
    nm -g -A "${top_builddir:-.}/$1" | awk '
        { split($1, name, ":") }
        $2 == "U" { uses[name[2], $3] }
        $2 ~ /^[TDR]$/ { file[$3] = name[2] }
        END { for (use in uses) { split(use, u, SUBSEP); if (u[2] in file) print u[1], file[u[2]] } }'
}

# Calls between the files of these libraries run one way: tsort finds a cycle.
for library in libraft.a libkv.a libctrl.a libnode.a libclient.a; do
    cycle=$(calls $library | tsort 2>&1 >/dev/null) || complain "files of $library call each other: $cycle"
done

# node/internal.h shows every part to every other, so only the calls can tell whether a folder uses one above it.
upward=$({
    for folder in node $node_folders; do (cd "$src/src/$folder" && echo folder ./*.c); done
    calls libnode.a
} | awk '$1 == "folder" { for (i = 2; i <= NF; i++) depth[substr($i, 3, length($i) - 3) "o"] = NR; next }
         depth[$1] > depth[$2] { print $1, "calls", $2 }')
[ -z "$upward" ] || complain "a folder of the node calls one above it: $upward"
exit $bad
