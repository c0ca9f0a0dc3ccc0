#!/bin/bash
# A descriptor keeps its version only against a replacement: writers on two mounts append, write at the end, patch,
# truncate, replace and rotate, while readers with long-lived descriptors use read, pread, fstat, lseek, sendfile and
# inotify (follow_model.py). Each result agrees with follow_model_rule.py. The run on ext4 checks the model itself.
#     SEEDS="7 8"        these seeds; RGKVFS_FULL=1 runs 600. A seed repeats its calls exactly.
#     TARGETS=shared     some of "shared ext4"
#     STEPS=100          the length of a seed
#     STEPS_SHOWN=500    the number of calls that a failure prints
#     WITHOUT="put rdwr" omits these steps of follow_model.py, O_RDWR, or `reopen`, to narrow a failure down
. "${top_srcdir:-.}/tests/lib/lib.sh" || exit 1
[ -z "${RGKVFS_FULL:-}" ] || : "${SEEDS:=$(seq 600)}"
declare -A short_form=([shared]=$(seq 18) [ext4]=$(seq 10))
limit $((200 + 10 * $(wc -w <<<"${SEEDS:-}")))

for target in ${TARGETS:-shared ext4}; do
    case $target in
    shared) one_group && mount_start b && mkdir "$m/logs" && directories=("$m/logs" "$work/b/logs") ;;
    ext4) ext4_start && directories=("$ext4" "$ext4") ;;
    *) false ;;
    esac || die "no target $target"
    # shellcheck disable=SC2086
    check "the model holds: $target" \
        python3 -m follow_model "$target" "${directories[@]}" ${SEEDS:-${short_form[$target]}}
done
done_testing
