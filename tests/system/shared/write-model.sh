#!/bin/bash
# No write is taken back: seeded random calls on one file agree with a model, while limits and full disks come and go
# and nodes are killed (write_model.py). The same model holds in a shared directory, in a volume and on ext4.
#     SEEDS="7 8"        these seeds; RGKVFS_FULL=1 runs 200
#     TARGETS=shared     some of "shared volume ext4"
#     STEPS_SHOWN=500    the number of steps that a failure prints
. "${top_srcdir:-.}/tests/lib/small-disk-lib.sh" || exit 1
. "$top_srcdir/tests/lib/free-space-lib.sh" || exit 1
. "$top_srcdir/tests/lib/volume-lib.sh" || exit 1
[ -z "${RGKVFS_FULL:-}" ] || : "${SEEDS:=$(seq 200)}"
declare -A short_form=([shared]="1 2 3 4 5" [volume]="1 2" [ext4]="1 2")
limit $((300 + 30 * $(wc -w <<<"${SEEDS:-}")))
kernel_is_at_least 6.6 || skip "the kernel has no shared mappings without -o cache"

for i in 1 2 3; do small_disk $i 2g; done
with_dictated_space nodes_start 3
mount_start a hard,cache=none || exit 1
echo "101 ${node_addr[*]}" >"$work/a/.ctrl/join" && settled a || exit 1

prepare_shared() {
    local option
    for option in commit=auto cache_size=64K commit=close cache=60 nfs; do
        mount_start "$option.0" "hard,$option" && mount_start "$option.1" "hard,$option" || exit 1
    done
}

prepare_volume() { volume_on alpha volume volume hard; }

prepare_ext4() {
    truncate -s 32M "$work/ext4.img" && mkfs.ext4 -q -b 4096 -m 0 "$work/ext4.img" &&
        mount --mkdir -o loop "$work/ext4.img" "$work/ext4" || die "no ext4"
    mounted[ext4]=1
}

# model TARGET: runs the seeds. The nodes belong to this shell, so the model asks it to find and to restart a victim.
model() {
    local pid request node victim
    # shellcheck disable=SC2086
    python3 -m write_model "$work" "$1" ${SEEDS:-${short_form[$1]}} 3>"$work/requests" <"$work/answers" &
    pid=$!
    while read -r -u 3 request node; do
        case $request in
        find) if [ "$node" = leader ]; then victim=$(leader_of 101); else victim=$node; fi ;;
        restart) must wait_until 20 node_gone "$victim" && with_dictated_space node_again "$victim" 3<&- 4>&- ;;
        esac
        echo "${node_pid[$victim]}" >&4
    done 3<"$work/requests" 4>"$work/answers"
    wait "$pid"
}

must mkfifo "$work/requests" "$work/answers"
for target in ${TARGETS:-shared volume ext4}; do
    "prepare_$target"
    check "the model holds: $target" model "$target"
    [ "$target" != shared ] ||
        check "it has made local reads" grep -q '^rgkv_node_local_reads_total.* [1-9]' "$work/a/.ctrl/metrics"
done
done_testing
