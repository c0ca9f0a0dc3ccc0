#!/bin/bash
# The same random operations on names, contents, attributes, open files and open directories give equal results on two mounts
# and in a model (model.py). The seed also chooses the first mount: the whole cluster, a prefix or an invited key.
# Shards move between two groups during the even seeds. So six seeds in a row cover all combinations.
#
#     tests/system/shared/model.sh [SEED|FIRST..LAST [OPERATIONS]]     default: 1..6, 750; with RGKVFS_FULL=1 1..12, 15,000
. "${top_srcdir:-.}/tests/lib/lib.sh" || exit 1
if [ -n "${RGKVFS_FULL:-}" ]; then
    seeds=${1:-1..12} operations=${2:-15000}
else
    seeds=${1:-1..6} operations=${2:-750}
fi
first=${seeds%..*} last=${seeds#*..}
limit $((345 + (last - first + 1) * (10 + operations / 20)))
key_shard=$(realpath "$builddir/key_shard")

# The nodes run as another user, because a node does not ask its own user for a key.
cp "$rgkvd" "$work/rgkvd" && chown 4343 "$work" || die "no directory for the nodes' user"
rgkvd_as_other_user() { exec setpriv --reuid 4343 --regid 4343 --clear-groups "$work/rgkvd" "$@"; }
rgkvd=rgkvd_as_other_user
hold_timers
cluster_start 3
mount_start a hard || exit 1
mount_start b hard || exit 1
join_all 101 || exit 1
join_all 102 || exit 1
mkdir "$work/b/box" || die "no directory for the prefix"
echo "box write box" >"$work/b/.ctrl/invite" && (umask 077 && cat "$work/b/.ctrl/invite" >"$work/box.key") || die "no invite"
mount_start prefix hard,prefix=box || exit 1
mount_start invited "hard,key=$work/box.key" || exit 1
check_fails "the nodes restrict the invited mount" cat "$work/invited/.ctrl/keys"
box_shard=$("$key_shard" "$shards" box | cut -d' ' -f1)

# move_shards SHARD...: moves them in turn to the other group, at least once and until the file "stop" exists.
move_shards() {
    local shard
    while :; do
        for shard; do
            awk -v s="$shard" '$1 == s { print s, ($2 == 101 ? 102 : 101) }' "$work/b/.ctrl/shards" >"$work/b/.ctrl/move" || return 1
            settled b || return 1
            echo "$shard" >>"$work/moves"
            [ ! -e "$work/stop" ] || return 0
        done
    done
}

empty() {
    find "$work/b/" -mindepth 1 ! -path "$work/b/box" ! -path "$work/b/.rgkvfs-keys" -delete
}

# run_seed SEED MOUNT: returns the exit status of model.py.
run_seed() {
    local seed=$1 view=("$work/a" "$work/b" "$key_shard" "$shards") moving status mover=
    mapfile -t moving < <(seq 0 $((shards - 1)))
    if [ "$2" != a ]; then
        view=("$work/$2" "$work/b/box" "$key_shard" 0)
        moving=("$box_shard")
    fi
    rm -f "$work/stop"
    : >"$work/moves"
    if ((seed % 2 == 0)); then
        move_shards "${moving[@]}" &
        mover=$!
    fi
    python3 "$top_srcdir/tests/system/shared/model.py" "${view[@]}" "$seed" "$operations" >"$work/output" 2>&1
    status=$?
    : >"$work/stop"
    [ -z "$mover" ] || wait "$mover" || die "seed $seed: a move does not end"
    empty || die "seed $seed: the tree cannot be removed"
    return "$status"
}

mounts=(invited a prefix)
passed=0
for ((seed = first; seed <= last; seed++)); do
    begin=$SECONDS mount=${mounts[seed % 3]}
    run_seed "$seed" "$mount"
    status=$?
    cat "$work/output"
    check_same "seed $seed: the mounts and the model agree (tests/system/shared/model.sh $seed $operations)" "$status" 0
    [ "$status" != 0 ] || passed=$((passed + 1))
    echo "seed $seed: mounts $mount and b, $(wc -l <"$work/moves") moves, $((SECONDS - begin)) s"
done
echo "$passed of $((last - first + 1)) seeds pass"
done_testing
