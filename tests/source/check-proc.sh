#!/bin/sh
# The mount's loop never waits for /proc. caller/procfs.c asserts that for its reads, so nothing may go around it.
set -eu
cd "${top_srcdir:-.}/fuse"
bad=0
unless='^$'

# only PATTERN WHY FILE…: no other file has a line of code that matches, and does not match $unless.
only() {
    pattern=$1 why=$2
    shift 2
    found=$(grep -rnE --include='*.c' "$pattern" . | sed 's|^\./||' |
        grep -vE -e '^[^:]*:[0-9]+: *(/?\*|//)' -e "$unless" || true)
    [ -n "$found" ] || { echo "no line matches $pattern, so this check is blind"; bad=1; }
    for file; do found=$(echo "$found" | grep -v "^$file:" || true); done
    [ -z "$found" ] || { printf '%s\n    %s\n' "$found" "$why"; bad=1; }
}

# entered.c runs in a helper process, and cli/ and plugin/ are no part of the mount.
only '"/proc(/?"|/%|/[0-9])' "another process is read only through caller/procfs.h" \
    core/caller/procfs.c core/caller/entered.c cli/guard/descendants.c cli/command/upgrade.c plugin/attach/containers.c
# Of the mount's own files these take no lock that a program can hold. polling.c reads `cgroup` in a reader.
unless='"/proc/self(/(exe|fd|fdinfo|mountinfo|oom_score_adj)\b|")'
only '"/proc/[a-z]' "can this read wait? See caller/procfs.h" \
    core/caller/procfs.c mount/polling.c plugin/attach/containers.c shared/open/race.c
unless='^$'
only '\b(fuse_req_getgroups|process_vm_readv|ptrace)\(' "this call can wait for the program" core/caller/uring.c
only '\b(procfs_[a-z_]*waiter[a-z_]*|task_status|task_namespace|identity_of_(thread|program))\(' \
    "add the file to this check if the thread surely waits for a reply: see caller/procfs.h" \
    core/caller/procfs.c core/caller/proc.c core/caller/identity.c core/call/interrupt.c core/call/privacy.c \
    shared/ops/lifetime.c shared/ops/ops_file.c shared/ops/ops_xattr.c virtual/control/control_file.c \
    shared/open/race.c virtual/control/container.c virtual/control/invite_file.c \
    core/call/caller_view.c virtual/snapshot/lists.c virtual/txn/file.c virtual/watch/reader.c
exit $bad
