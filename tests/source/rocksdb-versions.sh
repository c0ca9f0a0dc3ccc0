#!/bin/sh
# configure refuses a RocksDB that is too old or can lose data. Headers with only a version stand in for each.
set -eu
source=$(cd "${top_srcdir:-.}" && pwd)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
mkdir "$work/rocksdb"
: >"$work/rocksdb/c.h"
cd "$work"
bad=0

# expect VERSION TEXT: configure's error has that text. An empty one means success.
expect() {
    echo "$1" | awk -F. '{ print "#define ROCKSDB_MAJOR", $1; print "#define ROCKSDB_MINOR", $2
                           print "#define ROCKSDB_PATCH", $3 }' >rocksdb/version.h
    if "$source/configure" -q -C --no-create ROCKSDB_CFLAGS="-I$work" ROCKSDB_LIBS=-lrocksdb >out 2>&1; then
        [ -n "$2" ] || return 0
    elif [ -n "$2" ] && grep -qF "RocksDB $1 $2" out; then
        return 0
    fi
    echo "FAIL: RocksDB $1, wanted: ${2:-success}; configure said: $(cat out)"
    bad=1
}

expect 11.1.2 ""
expect 11.10.0 ""
expect 11.1.1 "can delete live files"
expect 11.4.2 "can delete live files"
expect 8.3.2 "can lose rows after a read error"
expect 7.7.3 "is too old"
exit $bad
