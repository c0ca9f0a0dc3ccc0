#!/bin/bash
# The examples of rgkv-keys(7), with a real etcd on loopback, and the first ones of rgkv-calls(7) and rgkv-caching(7).
. "${top_srcdir:-.}/tests/lib/manual-lib.sh" || exit 1
limit 180
has jq "the examples" || exit 77
new_cluster
client_start second
on_second="s,/mnt/kv,$work/second,g"
cd "$work" || exit 1

# ---- reads and their cache ----

echo old >/mnt/kv/config
check_same "the second machine has read a file" "$(cat second/config)" old
check "one machine changes it" types_line calls/intro echo
check "the other reads it" types_line calls/intro "cat " "$on_second"
check_same "and gets the new value" "$(cat typed)" new
hits() { types caching/intro && awk '/^cache_.*hits/ { sum += $2 } END { print sum }' typed; }
must cat /mnt/kv/config >/dev/null
before=$(hits)
must cat /mnt/kv/config >/dev/null
check "the statistics count a hit" test "$(hits)" -gt "$before"
check "they show the misses" printed '^cache_.*misses [1-9]'
check "and the size" printed '^cache_.*bytes [1-9]'

# ---- keys ----

check "a key is stored, exported and imported" types keys/intro 's,^rgkvfs del,diff -r /mnt/kv/app{\,-staging}; &,'
check "get has printed it" printed '^10\.0\.0\.5'
check "the copy is deleted" test ! -e /mnt/kv/app-staging

count() { for _ in {1..5}; do run_example keys/change-key-only "$1" 2>>conflicts || return; done; }
count "$on_second" &
counter=$!
check "one machine counts" count ""
check "while another one does" wait $counter
check_same "no visit is lost" "$(cat /mnt/kv/app/visits)" 10

# The change falls between the export and the watch.
check "a tree is read and followed" types keys/read-tree-follow "s,^jq .*,&; rgkvfs put $work/second/app/late 1,"
check_same "its keys are printed, and then the change" "$(sed -E 's/^(create) [0-9]+/\1/' typed | xargs)" \
    "db/host=10.0.0.5 visits=10 create app/late"

if has etcd "the move from etcd" && has etcdctl "the move from etcd"; then
    ETCD_UNSUPPORTED_ARCH=arm64 etcd --data-dir etcd >etcd.log 2>&1 &
    mount_pids+=($!)
    disown
    wait_until 60 etcdctl put /db/host 10.0.0.7 || die "etcd does not start: $(tail etcd.log)"
    must etcdctl put /motd $'two\nlines' >/dev/null
    must etcdctl put without/slash 1 >/dev/null
    check "the keys of etcd are imported" types keys/move-from-etcd
    check_same "all of them, with slashes as directories" "$(cd /mnt/kv/from-etcd && grep -r . | sort | xargs)" \
        "db/host:10.0.0.7 motd:lines motd:two without/slash:1"
fi
umount /mnt/kv
done_testing
