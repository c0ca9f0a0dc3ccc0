#!/bin/bash
# Renames to another shard replace a file again and again, while mounts and nodes are killed. The target is never
# missing or torn, and each rename ends by itself. RGKVFS_FULL=1: longer.
. "${top_srcdir:-.}/tests/lib/lib.sh" || exit 1
if [ -n "${RGKVFS_FULL:-}" ]; then rounds=60; limit 900; else rounds=6; limit 150; fi
cluster_start 6
mount_start a || exit 1
mount_start b || exit 1
join_group 101 1 2 3 || exit 1
join_group 102 4 5 6 || exit 1
a=$work/a b=$work/b

load=$top_srcdir/tests/system/shared/rename_faults.py
printf 'first 0 %.0s' {1..20000} >"$work/first" && cp "$work/first" "$a/target" || die "no target"
python3 -B "$load" watch "$b" "$work/stop" &
watcher=$!
for ((round = 0; round < rounds; round++)); do
    mount_start "k$round" || exit 1
    python3 -B "$load" replace "$work/k$round" "r$round" 2 >"$work/replace.log" 2>&1 &
    worker=$!
    sleep "0.$((RANDOM % 9))" # any moment of its work
    if [ $((round % 2)) = 0 ]; then
        kill -KILL "$(mount_pid "k$round")"
        umount -l "$work/k$round"; unset "mounted[k$round]"
    else
        victim=$((RANDOM % 6 + 1))
        node_kill "$victim"
        sleep 0.3 # renames go on without it
        node_start "$victim"
    fi
    wait "$worker"
    status=$?
    [ $((round % 2)) = 0 ] && continue
    # a mount outlives a node: what it had under way there, it asks the others
    check_same "round $round: every replacement succeeds beside a node that is killed" \
        "$status $(sort -u "$work/replace.log" | head -n 3)" "0 "
    mount_stop "k$round"
done
touch "$work/stop"
check "the target was never missing or torn" wait "$watcher"
# every rename that was begun ends by itself: then each locked source is gone or writable again
check "no source stays locked" \
    sh -c "for f in '$a'/src-*; do [ ! -e \"\$f\" ] || timeout 20 rm -f \"\$f\" || exit 1; done"
done_testing
