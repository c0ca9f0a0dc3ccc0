#!/bin/bash
# tail -F and rsyslog follow each kind of writer on another mount without a lost or doubled line, also beside an idle
# reader (follow_programs.py). RGKVFS_FULL=1 writes more lines, and also checks the test itself on ext4.
#     TARGETS=ext4       some of "shared ext4"
#     ONLY='rename*'     selects writers
. "${top_srcdir:-.}/tests/lib/lib.sh" || exit 1
[ -z "${RGKVFS_FULL:-}" ] || : "${TARGETS:=shared ext4}"
if [ -n "${RGKVFS_FULL:-}" ]; then limit 900; else limit 200; fi
PATH=$PATH:/usr/sbin
has rsyslogd "following a log with rsyslog"

prepare_shared() {
    local name
    one_group
    mkdir "$m/logs" && directories=("$m/logs") || return 1
    for name in tail tail-beside rsyslog rsyslog-beside; do
        mount_start $name && directories+=("$work/$name/logs") || return 1
    done
}

prepare_ext4() { ext4_start && directories=("$ext4" "$ext4" "$ext4" "$ext4" "$ext4"); }

for target in ${TARGETS:-shared}; do
    "prepare_$target" && mkdir "$work/$target.out" || die "no target $target"
    check "each line arrives once: $target" python3 -m follow_programs "$work/$target.out" "${directories[@]}"
done
done_testing
