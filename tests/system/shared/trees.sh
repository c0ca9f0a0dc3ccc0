#!/bin/bash
# Trees of small files: the round trips of common programs are bounded, and path lookups return nothing stale
# (paths.py).
#
#     tests/system/shared/trees.sh [WORKLOAD…]     paths tar others ls status, on 200 files
#                                         RGKVFS_FULL=1: also venv, and 2,000 files in 121 directories
. "${top_srcdir:-.}/tests/lib/lib.sh" || exit 1
if [ -n "${RGKVFS_FULL:-}" ]; then limit 2400; else limit 400; fi
parts=${*:-paths tar others ls status ${RGKVFS_FULL:+venv}}
files=200 below=1 changes=200
[ -z "${RGKVFS_FULL:-}" ] || files=2000 below=11 changes=1500
cluster_start 3
mount_start a || exit 1
join_all 101 || exit 1
m=$work/a
export HOME=$work LC_ALL=C GIT_CONFIG_NOSYSTEM=1

# Each of ten directories has `below` more, and all of them about as many files.
make_tree() {
    python3 - "$work/tree" "$files" "$below" <<'PY'
import os, sys
top, files, below = sys.argv[1], int(sys.argv[2]), int(sys.argv[3])
dirs = [top] + [f"{top}/part{i}" for i in range(10)]
dirs += [f"{top}/part{i}/module{j}" for i in range(10) for j in range(below)]
for d in dirs: os.mkdir(d)
for i in range(files):
    with open(f"{dirs[i % len(dirs)]}/file{i}.c", "w") as f: f.write(f"line {i}\n" * (1 + i % 97))
PY
}

most() { [ -n "${RGKVFS_FULL:-}" ] && echo "$1" || echo "$2"; } # in the long form, in the short one
by_operation() {
    sed -n 's/^rgkv_mount_operation_round_trips_total{op="\(.*\)"} \(.*\)/\1 \2/p' "$m/.ctrl/metrics" | sort
}
# costs NAME MOST COMMAND…: counts the round trips of a command, by FUSE operation. Newer releases of ls also read the
# ACL of each file, which takes about four round trips.
costs() {
    local name=$1 most=$2 trips begin lists
    shift 2
    by_operation >"$work/before"
    begin=$(date +%s%N)
    "$@" >"$work/out" 2>&1 || { fail "$name"; tail -n 5 "$work/out"; }
    begin=$((($(date +%s%N) - begin) / 1000000))
    by_operation >"$work/after"
    join -a 2 "$work/before" "$work/after" | awk 'NF == 2 { $3 = $2; $2 = 0 } $3 > $2 { print $3 - $2, $1 }' |
        sort -rn >"$work/spent"
    trips=$(awk '{ n += $1 } END { print n + 0 }' "$work/spent")
    echo "$name: $trips round trips, $begin ms: $(paste -sd, "$work/spent")"
    lists=$(awk '$2 == "listxattr" { print $1 }' "$work/spent")
    most=$((most + 5 * ${lists:-0}))
    check "$name: at most $most round trips" [ "$trips" -le "$most" ]
}

# Each stat has an absolute path.
stat_each() {
    env -C /usr/lib python3 -c \
        'import os, sys; [os.stat(sys.argv[1] + "/" + name.strip()) for name in open(sys.argv[2])]' "$@"
}

make_tree
tar -C "$work" -cf "$work/tree.tar" tree
for part in $parts; do
    case $part in
    paths)
        # This part has its own mounts. After many recalls a mount caches nothing in that shard for ten seconds, which
        # would raise the round trips of the next part.
        mount_start b && mount_start seen1 && mount_start seen0 allow_other || exit 1
        for seed in 1 2 ${RGKVFS_FULL:+3 4 5 6 7 8}; do
            seen=seen$((seed % 2))
            mkdir "$work/$seen/$seed"
            check "what another mount changes is seen at once (seed $seed)" \
                python3 "$top_srcdir/tests/system/shared/paths.py" \
                "$work/b/$seed" "$work/$seen/$seed" "$seed" "$changes"
        done
        ;;
    tar) costs "tar x" "$(most 14000 1400)" tar -C "$m" -xf "$work/tree.tar" ;;
    others)
        # With allow_other the kernel also checks the permissions of each directory in a path.
        mount_start others allow_other || exit 1
        mkdir "$work/others/b"
        m=$work/others costs "tar x with allow_other" "$(most 14000 1400)" tar -C "$work/others/b" -xf "$work/tree.tar"
        tar -tf "$work/tree.tar" >"$work/names"
        m=$work/others costs "stat of each with allow_other" "$(most 5000 500)" \
            stat_each "$work/others/b" "$work/names"
        ;;
    ls)
        [ -d "$m/tree" ] || tar -C "$m" -xf "$work/tree.tar"
        costs "ls -lR" "$(most 5000 500)" ls -lR "$m/tree"
        check_same "… lists all" "$(grep -c '^-' "$work/out")" "$files"
        ;;
    status)
        git init -q "$work/tree" && git -C "$work/tree" add . &&
            git -C "$work/tree" -c user.name=a -c user.email=a@b commit -q -m all
        costs "git clone" "$(most 50000 5000)" git clone -q "$work/tree" "$m/clone"
        # git rereads files that are as new as its index.
        find "$m/clone" -name '*.c' -exec touch -d '1 hour ago' {} +
        git -C "$m/clone" status >"$work/out"
        costs "git status" "$(most 5000 500)" git -C "$m/clone" status --porcelain
        check_same "… finds no change" "$(cat "$work/out")" ""
        ;;
    venv) costs "python3 -m venv" 120000 python3 -m venv "$m/venv" ;;
    *) die "no such workload: $part" ;;
    esac
done
done_testing
