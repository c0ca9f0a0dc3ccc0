#!/bin/bash
# The examples of rgkv-locks(7), on two machines. Scripts stand in for the programs that they start. lock-every.sh runs
# the line for cron.
. "${top_srcdir:-.}/tests/lib/manual-lib.sh" || exit 1
limit 180
new_cluster
client_start web1
on_web1="$own_paths; s,/mnt/kv,$work/web1,g"
cd "$work" || exit 1

locks_show() { types locks/lock-stuck-lost-1 && printed "$1"; }

# ---- flock ----

check "a script runs under a lock" types locks/lock-file-script
exec 3<web1/app/lock
must flock 3
run_example locks/lock-file-script 3<&- &
waiter=$!
check "the next run waits for another machine" wait_until 30 grep -q state=waiting /mnt/kv/.ctrl/locks
check_same "and has not written yet" "$(wc -l <web1/app/runs)" 1
flock -u 3
check "it continues after the release" wait $waiter
exec 3<&-
check_same "both runs have written" "$(wc -l <web1/app/runs)" 2

# ---- a service, and a lock that is taken away ----

stand_in app "echo \$\$ >>$work/instances; exec sleep 180"
: >instances
instance() { sed -n "$1p" instances | grep .; }
before_cleanup() { xargs -r kill <"$work/instances" 2>/dev/null; }
run_example locks/run-service-one-1 "$on_web1" &
first=$!
check "the service starts on web1" wait_until 30 instance 1
run_example locks/run-service-one-1 "$own_paths" &
second=$!
check "the list shows the machine that waits" wait_until 30 locks_show "^/app/leader .*state=waiting +host=$HOSTNAME "
check "and the holder, with its process" wait_until 30 locks_show '^/app/leader .*state=held +host=web1 +pid=[0-9]+'
check_same "only one instance runs" "$(wc -l <instances)" 1

check "the locks of web1 are taken away" types locks/lock-stuck-lost-2
check "the other machine starts the service" wait_until 30 instance 2
wait $first
check_same "web1 reports the loss" $? 75
check "its instance is terminated" process_gone "$(instance 1)"
must kill "$(instance 2)"
wait $second
: >instances

# ---- a job that claims its day ----

mkdir /mnt/kv/jobs
stand_in invoices "echo >>$work/invoices"
[ $((86400 - $(date +%s) % 86400)) -gt 60 ] || sleep 61 # The day must not end meanwhile.
calls=()
for machine in "$own_paths" "$on_web1" "$own_paths" "$on_web1"; do
    run_example locks/run-cron-job-2 "$machine" &
    calls+=($!)
done
for call in "${calls[@]}"; do check "each call succeeds" wait "$call"; done
check "so does a late one" types locks/run-cron-job-2
check_same "the job has run once" "$(wc -l <invoices)" 1
check_same "under the name of its day" "$(ls /mnt/kv/jobs)" "invoices.$(date -u +%F)"
umount /mnt/kv
done_testing
