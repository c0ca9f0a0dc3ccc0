# Dictates the free space that nodes see, for tests of decisions on full disks. A really full disk does not stay full,
# because the node trims its log and compacts its table. Bash, after lib.sh; free_space.py is the same for Python.
#
#     with_dictated_space nodes_start 3         # also for each restart of a node
#     dictate_free 30 "$work"/node[23]          # These data directories have 30 MiB free, whatever is written.
#     restore_free "$work"/node[23]             # The nodes see their real disks again.
#
# Give each node a tmpfs with ample room. The thresholds of free space and the ballast grow with the used space of the
# file system, so on the machine's own disk they are unpredictable. On a small tmpfs, changes that add data are refused
# below 64 MiB free (src/base/disk_marks.h).

# The library is copied, because the mounts of a test's machines may hide the build directory.
cp "$builddir/tests/tools/free_space.so" "$work" || die "make daemon-programs builds free_space.so"

with_dictated_space() {
    LD_PRELOAD=$work/free_space.so ASAN_OPTIONS=${ASAN_OPTIONS:+$ASAN_OPTIONS:}verify_asan_link_order=0 "$@"
}

# dictate_free MIB DIRECTORY…: the rename keeps a node from seeing the new file while it is empty.
dictate_free() {
    local directory
    for directory in "${@:2}"; do
        truncate -s "$1M" "$directory/free-space.new" && mv "$directory"/free-space{.new,} ||
            die "the free space of $directory cannot be dictated"
    done
}

restore_free() { rm "${@/%//free-space}"; }
