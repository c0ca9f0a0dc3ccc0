#!/bin/sh
# No folder includes one above it, and calls between files run one way. Each outside library has one folder.
# The consensus core needs only memory.
set -eu
src=${top_srcdir:-.}
bad=0
complain() { echo "$*"; bad=1; }

# The folders of the node, from the top down. All of them know node/internal.h, the state that they share. A+B is one
# floor: the log is kept for a member that catches up, and a rebuild compacts the log.
node_folders="node/log+node/catch_up node/request node/ctrl node/verify node/member node/cross node/watch node/lock"
node_folders="$node_folders node/cache node/disk node/space node/health node/core"

# All folders, from the top down. Each includes only itself and those after it. NAME/* is one floor: the folder NAME and
# those of its subfolders that have no place of their own. They may include each other, but their calls run one way.
fuse_order=". csi cli/command+cli/admin cli/keys cli/volume cli/restore cli/backup cli/guard cli/direct cli/setup cli/frame
    plugin plugin/kubernetes plugin/docker plugin/attach mount mount/handover mount/route catalog
    volume virtual/txn virtual/watch virtual/snapshot virtual/control
    shared/inotify shared/ops shared/kernel shared/owner shared/lock shared/open
    core/call core/extents core/state core/inode core/caller core/helper host"
src_order="rgkvd http server net loop auth node $node_folders store/extents store/rocks store/wal store tls
    client/mirror client/volume client/volume_list client/shutdown client/lock client/owner client/pin client/watch
    client/damage_list client/recover client+client/extents client/cache wire raft ctrl/text ctrl/status ctrl/* kv/* rows base"

# What an order cannot say: of the folders below it, each of these parts knows only the ones in its row. The mount and
# the commands are clients, so they know the node only through the network.
knows="fuse base rows kv ctrl wire client tls loop auth net store/smallfile.h
http base ctrl client loop net
net base rows/extent_map.h ctrl wire client tls loop auth
loop base
auth base kv ctrl wire tls client/no_change.h node/core/list_guard.h
node base rows kv ctrl raft wire store tls/digest.h
store base rows raft
tls base
client base rows kv ctrl wire
raft base
ctrl base rows/table.h kv/kv.h kv/request.h kv/volume/rollback_mark.h"

wrong=$(cd "$src" && grep -rE '^ *# *include *"' src fuse --include='*.[ch]' | sed 's|^src/||' | tr '":' '  ' |
    FUSE=$fuse_order SRC=$src_order KNOWS=$knows awk '
        function part(path) { sub(/\/.*/, "", path); return path }
        function floor(path) {
            sub(/\/[^\/]*$/, "", path)
            return path in rank ? rank[path] : (part(path) "/*") in rank ? rank[part(path) "/*"] : 0
        }
        BEGIN {
            for (i = n = split(ENVIRON["FUSE"], floors); i; i--)
                for (j = split(floors[i], names, "+"); j; j--) rank[names[j] == "." ? "fuse" : "fuse/" names[j]] = i
            for (i = split(ENVIRON["SRC"], floors); i; i--)
                for (j = split(floors[i], names, "+"); j; j--) rank[names[j]] = n + i
            for (i = split(ENVIRON["KNOWS"], rows, "\n"); i; i--) { split(rows[i], names); row[names[1]] = " " rows[i] " " }
        }
        !floor($1) { print $1, "is in a folder that has no place in the order"; next }
        floor($3) < floor($1) && !($1 ~ /^node\// && $3 ~ /^node\/(node|internal)\.h$/) {
            print $1, "includes", $3 ": that is above it"
            next
        }
        part($1) in row && !index(row[part($1)], " " part($3) " ") && !index(row[part($1)], " " $3 " ") {
            print $1, "includes", $3 ":", part($1), "must not know that"
        }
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
only 'rocksdb/c\.h' "$src/src/store/rocks/*"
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

# A threshold of free space is a fraction of a disk's size, or a constant that the free space is compared with.
marks=$(cd "$src" && grep -rnE --include='*.[ch]' \
    -e '(disk_total|total_bytes|ret_total|f_blocks)\)? / [0-9A-Z]' \
    -e '(disk_free|free_bytes|ret_free) [<>]=? \(?([0-9]+[a-z]* (<<|\* [A-Z])|[A-Z]+_)' src fuse |
    grep -vE '^src/base/disk_marks\.h:|/ BLOCK_BYTES' || true)
[ -z "$marks" ] || complain "thresholds of free space belong in src/base/disk_marks.h: $marks"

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

calls() { # objects: a line "caller.o callee.o" for each symbol that one file takes from another
    (cd "${top_builddir:-.}" && nm -g -A "$@") | awk '
        { object = $1; sub(/:.*/, "", object) }
        $2 == "U" { uses[object, $3] }
        $2 ~ /^[TDRB]$/ { file[$3] = object }
        END { for (use in uses) { split(use, u, SUBSEP); if (u[2] in file) print u[1], file[u[2]] } }'
}

# An archive drops the folders from the names, so the checks of calls read the object of each source.
objects_of() { (cd "$src" && find "src/$1" -name '*.c') | sed 's/c$/o/'; }

# Calls between the files of these parts run one way: tsort finds a cycle.
for part in raft kv ctrl node client; do
    for object in $(objects_of $part); do [ -e "${top_builddir:-.}/$object" ] || complain "$object is missing"; done
    # shellcheck disable=SC2046 # The paths are words.
    cycle=$(calls $(objects_of $part) | tsort 2>&1 >/dev/null) || complain "files of src/$part call each other: $cycle"
done

# The same for all of fuse/.
objects=
for f in $(cd "$src" && find fuse -name '*.c' ! -name '*.pb-c.c'); do
    case $f in fuse/csi/*) [ -e "${top_builddir:-.}/rgkvfs-csi" ] || continue ;; esac
    for target in librgkvfs_a rgkvfs libcsi_a rgkvfs_csi none; do
        name=${f##*/}
        object=${f%/*}/$target-${name%.c}.o
        [ ! -e "${top_builddir:-.}/$object" ] || break
    done
    if [ $target = none ]; then complain "$f has no object"; else objects="$objects $object"; fi
done
# shellcheck disable=SC2086 # The paths are words.
cycle=$(calls $objects | tsort 2>&1 >/dev/null) || complain "files of fuse/ call each other: $cycle"

# node/internal.h shows every part to every other, so only the calls can tell whether a folder uses one above it.
# shellcheck disable=SC2046 # The paths are words.
upward=$(calls $(objects_of node) | awk -v order="node $node_folders" '
    function depth(object) { sub(/\/[^\/]*$/, "", object); return floor[object] }
    BEGIN {
        for (i = split(order, floors); i; i--)
            for (j = split(floors[i], names, "+"); j; j--) floor["src/" names[j]] = i
    }
    depth($1) > depth($2) { print $1, "calls", $2 }')
[ -z "$upward" ] || complain "a folder of the node calls one above it: $upward"
exit $bad
