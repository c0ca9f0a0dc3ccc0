#!/bin/sh
# Fuzzes with clang's libFuzzer, address and undefined-behaviour sanitizers, from the corpora in the tree; what is found is left in
# fuzz-new/NAME, what fails in fuzz-new/. `make check-fuzz TIME=60` calls it; by hand, in a build directory:
#
#     srcdir=../.. CPPFLAGS="-I../../src -I../.. -I/usr/include/fuse3 -D_GNU_SOURCE" LIBS="-lfuse3 -ltpl -luv -lssl -lcrypto -ljansson" sh ../../tests/fuzz/check-fuzz.sh -runs=10000000 wal text
#
# With "merge" in the place of the amount it does not fuzz, but copies the inputs of fuzz-new/NAME that reach new code into the corpus.
set -eu
flags="-std=gnu23 -g -O1 -fsanitize=address,undefined -fno-sanitize-recover=undefined -DPACKAGE_VERSION=\"0\" -DSBINDIR=\"/\""
cc=${CC:-clang-22}
amount=$1
shift

# All fuzzers link with one archive, which has the code that needs no library beyond LIBS.
rm -rf fuzz-new/objects
mkdir -p fuzz-new/objects
export cc flags srcdir
# shellcheck disable=SC2016 # the inner shell expands it
(
    cd "$srcdir"
    find src/base src/wire src/rows src/kv src/ctrl src/raft src/tls src/auth src/client src/net src/loop fuse -name '*.c' ! -name main.c \
        ! -path 'fuse/csi/*'
    ls src/store/wal/*.c src/store/vfs*.c src/store/smallfile.c src/store/table_mem.c tests/unit/wire_random.c tests/unit/wire_frame.c tests/sim/vfs_mem.c tests/fuzz/gaps.c
) | xargs -n 1 -P "$(nproc)" sh -c '$cc $flags -fsanitize=fuzzer-no-link $CPPFLAGS -c "$srcdir/$0" -o "fuzz-new/objects/$(echo "$0" | tr / -).o"'
ar rc fuzz-new/objects/all.a fuzz-new/objects/*.o

sources_of() {
    case $1 in
    options) echo "$srcdir/tests/fuzz/fuzz_options.c $srcdir/src/rgkvd/options.c" ;;
    mount_options) echo "-DFUZZ_MOUNT $srcdir/tests/fuzz/fuzz_options.c" ;;
    saved_state) echo "$srcdir/tests/fuzz/fuzz_saved_state.c $srcdir/tests/fuzz/archive_mutator.c" \
        -Wl,--defsym=counters_begin=__start___sancov_cntrs,--defsym=counters_end=__stop___sancov_cntrs ;;
    csi) echo "-I. $srcdir/tests/fuzz/fuzz_csi.c $srcdir/fuse/csi/message.c $srcdir/fuse/csi/session.c fuse/csi/*.pb-c.c" ;;
    volumes) echo "$srcdir/tests/fuzz/fuzz_volumes.c $srcdir/tests/unit/usage_recount.c" ;;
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
    *) "fuzz-new/fuzz_$name" "$amount" -max_len=8192 -malloc_limit_mb=256 -use_value_profile=1 -print_final_stats=1 -artifact_prefix=fuzz-new/ "fuzz-new/$name" "$corpus" ;;
    esac
done
