#!/bin/sh
# Fuzzes with clang's libFuzzer, address and undefined-behaviour sanitizers, from the corpora in the tree; what is found is left in
# fuzz-new/NAME, what fails in fuzz-new/. `make check-fuzz TIME=60` calls it; by hand, in a build directory:
#
#     srcdir=../.. CPPFLAGS="-I../../src -I../.. -D_GNU_SOURCE" LIBS="-ltpl -luv -lssl -lcrypto -ljansson" sh ../../tests/fuzz/check-fuzz.sh -runs=10000000 wal text
#
# With "merge" in the place of the amount it does not fuzz, but copies the inputs of fuzz-new/NAME that reach new code into the corpus.
set -eu
flags="-std=gnu17 -g -O1 -fsanitize=address,undefined -fno-sanitize-recover=undefined"
cc=${CC:-clang}
amount=$1
shift

# All fuzzers link with one archive, which has the code that needs no library beyond LIBS.
rm -rf fuzz-new/objects
mkdir -p fuzz-new/objects
export cc flags srcdir
# shellcheck disable=SC2016 # the inner shell expands it
(
    cd "$srcdir"
    find src/base src/wire src/rows src/kv src/ctrl src/raft src/tls -name '*.c'
    ls src/store/wal*.c src/store/vfs.c src/store/table_mem.c src/auth/access.c src/net/frame_in.c src/net/addr.c \
        tests/unit/wire_random.c tests/unit/wire_frame.c tests/sim/vfs_mem.c
) | xargs -n 1 -P "$(nproc)" sh -c '$cc $flags -fsanitize=fuzzer-no-link $CPPFLAGS -c "$srcdir/$0" -o "fuzz-new/objects/$(echo "$0" | tr / -).o"'
ar rc fuzz-new/objects/all.a fuzz-new/objects/*.o

sources_of() {
    case $1 in
    options) echo "$srcdir/tests/fuzz/fuzz_options.c $srcdir/src/rgkvd/options.c" ;;
    mount_options) echo "-DFUZZ_MOUNT $srcdir/tests/fuzz/fuzz_options.c $srcdir/fuse/mount/options.c" ;;
    text) echo "$srcdir/tests/fuzz/fuzz_text.c $srcdir/fuse/command/old_texts.c $srcdir/fuse/watch/line.c" ;;
    txn) echo "$srcdir/tests/fuzz/fuzz_txn.c $srcdir/fuse/txn/line.c $srcdir/fuse/txn/text.c" ;;
    watch) echo "$srcdir/tests/fuzz/fuzz_watch.c" "$srcdir"/src/client/watch/*.c ;;
    *) echo "$srcdir/tests/fuzz/fuzz_$1.c" ;;
    esac
}

for name in "$@"; do
    mkdir -p "fuzz-new/$name"
    corpus=$srcdir/tests/fuzz/corpus/$name
    # shellcheck disable=SC2046,SC2086
    $cc $flags -fsanitize=fuzzer $CPPFLAGS $(sources_of "$name") fuzz-new/objects/all.a $LIBS -o "fuzz-new/fuzz_$name"
    case $amount in
    merge) "fuzz-new/fuzz_$name" -merge=1 -use_counters=0 "$corpus" "fuzz-new/$name" ;;
    *) "fuzz-new/fuzz_$name" "$amount" -max_len=4096 -use_value_profile=1 -print_final_stats=1 -artifact_prefix=fuzz-new/ "fuzz-new/$name" "$corpus" ;;
    esac
done
