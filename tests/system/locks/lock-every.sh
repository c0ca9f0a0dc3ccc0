#!/bin/bash
# `rgkvfs lock --every` on three mounts, and the manual's recipe for cron. test_fuse_lock_tools.c has the skewed clocks.
. "${top_srcdir:-.}/tests/lib/own-net.sh"
. "${top_srcdir:-.}/tests/lib/cases-lib.sh" || exit 1
. "$top_srcdir/tests/lib/run-examples-lib.sh" || exit 1
ip link set lo up
limit 180
has setfattr "the record" || done_testing
one_group
mount_start b allow_other && mount_start c cache=100 || exit 1
mkdir "$m/jobs"
f=$m/jobs/lock other=$work/b/jobs/lock runs=$work/runs
: >"$runs"
# No period of this test may end while it runs.
[ $((86400 - $(date +%s) % 86400)) -gt 60 ] || sleep 61

job() { "$rgkvfs" lock --every 1d "$@"; }
counted() { job "$@" -- sh -c 'echo >>"$0"' "$runs"; }
check_runs() { check_same "$1" "$(wc -l <"$runs")" "$2" && : >"$runs"; }
set_record() { setfattr -n user.rgkvfs.last_success -v "$1" "$f"; }
# hold: starts a job that ends with 0 when $work/go appears.
hold() {
    rm -f "$work/ready" "$work/go"
    "$rgkvfs" lock --every 1d "$f" -- sh -c 'echo $$ >"$0/ready"; until [ -e "$0/go" ]; do sleep 0.02; done' "$work" \
        2>"$work/said" &
    holder=$!
    wait_until 20 test -s "$work/ready" || die "the job does not start: $(cat "$work/said")"
}
holder_ends() {
    wait "$holder" 2>/dev/null
    check_same "$1" "$?" "$2"
}

# ---- the recipe ----

mount -t tmpfs tmpfs /usr/local/sbin && ln -s "$rgkvfs" /usr/local/sbin || die "rgkvfs is not installed"
printf '#!/bin/sh\necho >>%s\ntest -e %s\n' "$runs" "$work/works" >"$work/report"
chmod 755 "$work/report"
cron() { run_cron locks/run-cron-job-1 "s,/mnt/kv,$work/$1,; s,/usr/local/bin/,$work/,"; }
check_status 1 "a failed run has its status" cron a
check_status 1 "and is repeated" cron c
check_runs "so the job has run twice" 2
: >"$work/works"
for _ in 1 2 3; do
    calls=()
    for name in a b c; do cron $name & calls+=($!); done
    for call in "${calls[@]}"; do check "every call succeeds" wait "$call"; done
    for name in a b c; do check "so does a late one" cron $name; done
done
check_runs "18 calls on three mounts make one run" 1

# ---- the record ----

echo mine >"$f"
must counted "$f"
check_same "the contents of the file stay" "$(cat "$other")" mine
echo new >"$other"
must counted "$other"
check_runs "the record outlasts new contents" 1
for record in $(($(date +%s) - 86400)) $(($(date +%s) + 10 * 86400)) rubbish "1$(printf %040d 0)"; do
    must set_record "$record"
    must counted "$work/c/jobs/lock"
    must counted "$other"
    check_runs "the record $record allows one run" 1
done
must set_record $(($(date +%s) + 200))
must "$rgkvfs" lock --every 1s "$other" -- sh -c 'echo >>"$0"' "$runs"
check_runs "a machine whose clock is late does not go back to an earlier period" 0

# ---- a long job, and its ends ----

set_record 0
hold
check "a call beside a running job returns at once" counted "$other"
check_status 9 "or with the status of -E" counted -E 9 "$other"
counted -w 60 "$other" &
waiter=$!
must wait_until 20 grep -q '^rgkv_mount_locks_waiting 1' "$work/b/.ctrl/metrics"
: >"$work/go"
holder_ends "the job ends" 0
check "a call with -w has waited" wait $waiter
check_runs "and has found the record" 0

set_record 0
hold
kill -KILL "$(cat "$work/ready")"
holder_ends "a killed job" 137
hold
kill -KILL "$holder"
holder_ends "a killed supervisor" 137
must wait_until 20 flock -n "$f" true
hold
is_listed() { line=$(grep " pid=$holder " "$work/b/.ctrl/locks"); }
wait_until 20 is_listed || die "the lock is not listed"
echo "end $(grep -o 'mount=[0-9a-f]*' <<<"$line")" >"$work/b/.ctrl/locks"
holder_ends "a lost lock" 75
must counted -w 60 "$other"
check_runs "none of them counts as a success" 1

# ---- another user, and wrong usage ----

install -m 755 "$rgkvfs" "$work/rgkvfs"
install -m 666 /dev/null "$runs"
as_user() { as 4444 "$work/rgkvfs" lock --every 1d "$1" -- sh -c 'echo >>"$0"' "$runs"; }
setfattr -x user.rgkvfs.last_success "$other"
check_status 73 "a user who could not record a success" as_user "$other"
check_runs "does not start the job" 0
install -d -o 4444 "$work/b/jobs/user"
must as_user "$work/b/jobs/user/lock"
must as_user "$work/b/jobs/user/lock"
check_runs "a user's own file works" 1
check_status 64 "a shared lock" job -s "$f" -- true
for bad in 5 0s 2y; do check_status 64 "the period $bad" "$rgkvfs" lock --every $bad "$f" -- true; done
done_testing
