#!/bin/bash
# Each call is the first to meet a block that is bad on all members. Only that call fails, no member halts, and the file
# can be removed (P132). The short form has a single node, and the long form has three.
. "${top_srcdir:-.}/tests/lib/cluster-lib.sh" || exit 1
. "$top_srcdir/tests/lib/extents-lib.sh"
limit 400
m=$work/a
node_options=("${extent_options[@]}")
count=1
[ -z "${RGKVFS_FULL:-}" ] || count=3
files=(d/{written,punched,cut,moved,compared,compared-across,cloned} v/image)
declare -A offset

shard_of() { getfattr --absolute-names --only-values -n user.rgkv.shard "$1"; }
# Some of these writes must read the chunk, in order to write it as one row.
write_bytes() { dd if=/dev/zero of="$1" bs=1 count=100 seek="$2" oflag=sync conv=notrunc status=none; }
rename() { python3 -c 'import os, sys; os.rename(*sys.argv[1:])' "$@"; }
# compare FILE DIRECTORY: a transaction that begins in DIRECTORY, and compares the file up to its lost block.
compare() {
    {
        echo "if $2/result absent"
        echo "if d/$1 = $(head -c $((offset[$1] + 1)) /dev/zero | tr '\0' x)"
        echo "put $2/result = 1"
        echo commit
    } >"$work/txn" && dd if="$work/txn" of="$m/.ctrl/txn" bs=1M status=none
}

nodes_start $count $count 4
mount_start a timeout=60 && join_all 101 && mount_start v volume=v,timeout=60 && mkdir "$m/d" || exit 1
for other in other{1..20}; do
    must mkdir "$m/$other"
    [ "$(shard_of "$m/$other")" = "$(shard_of "$m/d")" ] || break
done
for file in "${files[@]}"; do
    if [[ $file = v/* ]]; then must store "${file#*/}" 1M; else must store "${file#*/}" 1M "$m/d"; fi
done
for i in $(seq $count); do
    for file in "${files[@]}"; do eventually in_extents "$twin/${file#*/}" "$i" || die "$file gets no extents"; done
done
for name in "${files[@]#*/}"; do
    offset[$name]=$(extents lose "$twin/$name" "$work"/node?/replicas/101-*) || die "$name is not damaged"
done

check_errno EIO "a write fails" write_bytes "$m/d/written" "${offset[written]}"
check "a write into another block works" write_bytes "$m/d/written" $((offset[written] + 65536))
check "so does an append" dd if=/dev/zero of="$m/d/written" count=1 oflag=append conv=notrunc,fsync status=none
check_errno EIO "a hole fails" fallocate -p -o $((offset[punched] + 4096)) -l 4096 "$m/d/punched"
check_errno EIO "a truncation fails" truncate -s $((offset[cut] + 100)) "$m/d/cut"
check "a clone needs no block" cp "$m/d/cloned" "$m/d/clone"
check_errno EIO "a write into the clone fails" write_bytes "$m/d/clone" "${offset[cloned]}"
check_errno EIO "a rename to another shard fails" rename "$m/d/moved" "$m/$other/moved"
check "a rename within the shard works" rename "$m/d/moved" "$m/d/renamed"
check_errno EIO "a transaction fails" compare compared d
check_errno EIO "so does one between shards" compare compared-across "$other"
check "the other shard has got nothing" rmdir "$m/$other"
check_errno EIO "a write into a volume fails" write_bytes "$v/image" "${offset[image]}"
mount_stop v
mount_start v volume=v,timeout=60 || exit 1
check "all files can be removed" rm -r "$m/d" "$v/image"
check "the volume works" store new 1M
check "no member has halted" no_match 'needs a bad block' "$work"/node?.log
done_testing
