#!/bin/bash
# A command prints its own reason, whatever other programs do on the mount. It notices a failed write of its output, and
# it does not depend on how its caller handles SIGCHLD.
. "${top_srcdir:-.}/tests/lib/lib.sh" || exit 1
limit 120
one_group

# ---- simultaneous commands, while a program clears the log ----

refusals() { for _ in {1..20}; do "$rgkvfs" "$@" "$m"; done 2>&1 | sort -u; }
(while :; do : >"$m/.ctrl/error"; sleep 0.005; done) &
clearer=$!
echo $clearer >>"$work/pids"
jobs=()
for n in 998 999; do
    refusals leave $n >"$work/leave-$n" &
    jobs+=($!)
    refusals evict "v$n" >"$work/evict-$n" &
    jobs+=($!)
done
wait "${jobs[@]}"
kill $clearer
for name in {leave,evict}-{998,999}; do
    check_same "$name has only its own reason" "$(grep -c "${name#*-}" "$work/$name") $(wc -l <"$work/$name")" "1 1"
done

# ---- the output ----

for name in status check health nodes machines help; do
    said=$("$rgkvfs" "$name" "$m" 2>&1 >/dev/full)
    status=$?
    case $name$status in check1 | health1) continue ;; esac # Status 1 means that the new cluster is still degraded.
    check_same "$name to a full disk" "$status ${said%%written*}" "3 rgkvfs: the standard output cannot be "
done
exec {closed}> >(:)
wait $!
check "a reader that has left is no failure" env --ignore-signal=PIPE bash -c '"$@" >&$0' $closed "$rgkvfs" nodes "$m"

# ---- SIGCHLD ----

mount_start b
check "umount with SIGCHLD ignored" env --ignore-signal=CHLD "$rgkvfs" umount "$work/b"
mountpoint -q "$work/b" || unset "mounted[b]"
done_testing
