#!/bin/bash
# The memory of a volume's mount follows cache_size, however many files it creates and walks. Half of them are in one
# directory. With RGKVFS_FULL=1 they are a million, also with the default cache.
. "${top_srcdir:-.}/tests/lib/volume-cases-lib.sh" || exit 1
files=60000 caches_mib=(2) seconds=300
[ -z "${RGKVFS_FULL:-}" ] || files=1000000 caches_mib=(8 128) seconds=3600
limit "$seconds"
one_group

# A mount also needs its queue, the copies of that on their way, and the offsets of listings.
beside_cache_mib=$((files < 1000000 ? 14 : 24))
# An older kernel holds all names, at the cost that rgkv-calls(7) states.
kernel_is_at_least 6.18 || beside_cache_mib=$((beside_cache_mib + files * 500 / 1000000))

status_mib() { awk -v key="$1:" '$1 == key { print int($2 / 1024) }' "/proc/$(mount_pid v)/status"; }

# peak_is_bounded AFTER: the sanitizers keep freed memory, so their figures say nothing.
peak_is_bounded() {
    local grown=$(($(status_mib VmHWM) - idle_mib))
    echo "cache_size=${cache}M, $files files, after $1: $idle_mib MiB + $grown MiB at most, ${SECONDS} s"
    sanitized || check "$1 needs at most $cache + $beside_cache_mib MiB" [ "$grown" -le $((cache + beside_cache_mib)) ]
}

create() {
    python3 - "$work/v" "$files" <<'PY'
import os, sys
os.chdir(sys.argv[1])
os.mkdir("flat")
for i in range(int(sys.argv[2]) // 2):
    if i % 100 == 0:
        os.makedirs(leaf := f"tree/{i // 10000}/{i // 100}")
    os.mknod(f"flat/file-{i:07}")
    os.mknod(f"{leaf}/file-{i:07}")
PY
}

for cache in "${caches_mib[@]}"; do
    volume_start v "cache$cache" "cache_size=${cache}M"
    idle_mib=$(status_mib VmRSS)
    check "the files are created" create
    peak_is_bounded creating
    check_same "a walk finds them" "$(find "$work/v" -type f -size 0 | wc -l)" "$files"
    peak_is_bounded walking
    check "the volume is stored" volume_stop v
done
done_testing
