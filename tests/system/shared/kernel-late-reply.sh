#!/bin/bash
# -o cache=kernel: a mount that stalls between the check of its leases and its reply takes the reply's timeouts back.
. "${top_srcdir:-.}/tests/lib/cases-lib.sh" || exit 1
limit 120
library=$(realpath -e "$builddir/tests/tools/late_reply.so") || die "make daemon-programs builds late_reply.so"
cluster_start 1 1 64
mount_start other cache=none || exit 1
join_all 101 || exit 1
export RGKV_LATE_REPLY=$work/armed
mount_env=(env "LD_PRELOAD=$library" "ASAN_OPTIONS=${ASAN_OPTIONS:+$ASAN_OPTIONS:}verify_asan_link_order=0")

# The leader lets a mount cache less after it has missed a recall, so each case gets a new mount.
for name in getattr lookup_of_a_file lookup_of_a_directory; do
    RGKV_LATE_CALL=$name mount_start late cache=kernel || exit 1
    CASES="a_late_${name}_*" check "a late $name" cases "$work/other" "$work/late" "$(mount_pid late)" \
        <"$top_srcdir/tests/system/shared/kernel_late_reply.py"
    mount_stop late
done
done_testing
