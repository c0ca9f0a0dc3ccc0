#!/bin/bash
# The short recipes of rgkv-recipes(7) and rgkv-watch(7), on two machines. Stand-ins replace systemctl and the program
# that processes a job.
. "${top_srcdir:-.}/tests/lib/manual-lib.sh" || exit 1
limit 180
new_cluster allow_other
client_start second
on_second="$own_paths; s,/mnt/kv,$work/second,g"
cd "$work" || exit 1

# ---- copying files into the cluster ----

describe() {
    (cd "$1" && find . -printf '%p %y %m %U:%G %T@ %l\n' | sort && stat -c %h photo && getfacl -n docs docs/note &&
        getcap program && getfattr -d docs/note && md5sum photo sparse docs/note)
}
if has rsync "the copy" && has setfacl "the copy" && has setcap "the copy"; then
    mkdir -p srv/share/docs && cd srv/share || exit 1
    head -c 300K /dev/urandom >photo && ln photo link && ln -s docs/note symlink && truncate -s 20M sparse &&
        echo text >docs/note && chown 4401:4402 docs/note && setfattr -n user.tag -v kept docs/note &&
        setfacl -m u:4403:rw docs/note && setfacl -m d:u:4403:r docs &&
        echo true >program && setcap cap_net_raw+p program &&
        find . -exec touch -h -d 2020-01-01 {} + || die "no files to copy"
    cd "$work" || exit 1
    check "files are copied" types recipes/copy-files-into
    check "the comparison prints nothing" prints_nothing cat typed
    check "all attributes have arrived" diff <(describe srv/share) <(describe second/share)
    check "so has the hole" test "$(stat -c %b second/share/sparse)" -lt 1000
    echo TEXT >/mnt/kv/share/docs/note && touch -r {srv,/mnt/kv}/share/docs/note
    must types_line recipes/copy-files-into --checksum
    check "the comparison finds a file that differs only in its contents" printed '^>fc.* docs/note$'
fi

# ---- replacing a file ----

# This df pauses after its first line, and notes what the other machine sees meanwhile.
df() { echo first && cat "$work/second/reports/disks" >"$work/seen" && echo last; }
check "a file is written" types recipes/replace-file-one
check "it has the output of df" grep -q '^Filesystem\|/mnt/kv$' second/reports/disks
cp second/reports/disks before
export -f df
export work
check "it is replaced" types recipes/replace-file-one
unset -f df
check "until then, the other machine sees the whole old file" cmp before seen
check_same "and then only the new one" "$(cat second/reports/* | xargs)" "first last"

# ---- a queue ----

# Each worker waits with its first job until the other one has a job too.
stand_in process 'echo "$(cat "$1") $(uname -n)" >>"$work/processed"
until [ "$(cut -d " " -f 2 "$work/processed" | sort -u | wc -l)" = 2 ]; do sleep 0.05; done
[ "${1##*/}" != "job 7" ]'
# worker HOST SED: runs the loop with sh, as cron does. Its exit status is that of its last job.
worker() {
    unshare --uts sh -c "printf $1 >/proc/sys/kernel/hostname && exec sh" \
        < <(example recipes/share-queue-jobs | sed "$2") >>said 2>&1
}
check "an empty queue is no error" worker first "$own_paths"
check "and starts no job" test ! -e processed
for n in {1..20}; do echo "$n" >"/mnt/kv/queue/job $n" && mv "/mnt/kv/queue/job $n" /mnt/kv/queue/new || exit 1; done
worker second "$on_second" &
worker first "$own_paths"
wait $!
check "two workers report no error" prints_nothing cat said
check_same "each job has run once" "$(cut -d ' ' -f 1 processed | sort -n)" "$(seq 20)"
check_same "only the failed job is left, with its worker" "$(find /mnt/kv/queue -type f)" \
    "/mnt/kv/queue/taken/$(sed -n 's/^7 //p' processed)/job 7"

# ---- watches ----

systemctl() { echo "$* $(cat /mnt/kv/conf/app 2>/dev/null)" >>"$work/reloads"; }
export -f systemctl
last_reload_is() { same "$(tail -n 1 reloads)" "reload-or-restart app $1"; }
setsid bash -ec "$(example watch/reload-service-after)" &
reloader=$!
before_cleanup() { kill -- "-$reloader" 2>/dev/null; }
check "the service is reloaded when the watch begins" wait_until 30 last_reload_is ""
echo old >second/conf/app
check "and after another machine has written a file" wait_until 30 last_reload_is old
sed -i s/old/new/ second/conf/app
check "or has replaced it" wait_until 30 last_reload_is new

run_example watch/wait-file &
waiter=$!
sleep 1
mkdir second/app && touch second/app/other
sleep 1
check "a script waits for a file, also beside other files" kill -0 $waiter
touch second/app/ready
check "it continues when the file exists" wait $waiter
check "or if it has existed before" types watch/wait-file
kill -- "-$reloader"
wait $reloader 2>/dev/null
umount -l /mnt/kv
done_testing
