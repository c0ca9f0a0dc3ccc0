#!/bin/bash
# Two promises of the README, for release 0.1.0 (commit 61cec24): its data opens with all contents, and the commands of
# its manual work. make-release-data.sh made the data, release-0.1.0.tar.gz.
. "${top_srcdir:-.}/tests/lib/own-net.sh" # The node needs the address that it had.
. "${top_srcdir:-.}/tests/lib/cluster-lib.sh" || exit 1
. "$top_srcdir/tests/lib/format-lib.sh"
ip link set lo up || skip "no loopback"
limit 100

# ---- old data ----

mkdir "$work/node1"
tar -C "$work/node1" -xzf "$top_srcdir/tests/data/release-0.1.0.tar.gz" || die "the old data"
agree_to_upgrade "$work/node1"
node_addr[1]=127.0.0.1:7461 controllers=127.0.0.1:7461 shards=4 n_nodes=4
node_start 1 --snapshot-bytes 20000 --memory-bytes 67108864 --prefault --nice 1 --election-ms 250 --heartbeat-ms 50 \
    --insecure
mount_start a "hard,allow_other,commit=auto,cache=0,fsname=old,nonempty" || exit 1
m=$work/a

data_is_whole() {
    [ "$(cat "$m/greeting")" = hello ] && [ "$(cat "$m/link")" = hello ] && [ "$(stat -c %a "$m/greeting")" = 600 ] &&
        [ "$(cat "$m/log")" = $'line1\nline2\nline3' ] && cmp "$m/dir/sub/numbers" <(seq 3000) &&
        cmp "$m/zeros" <(head -c 300000 /dev/zero) &&
        [ ! -e "$m/gone" ] && [ "$(find "$m" -type f | wc -l)" = 4 ] &&
        python3 -c 'import os, sys; sys.exit(os.getxattr(sys.argv[1], "user.color") != b"blue")' "$m/greeting"
}
check "the data of 0.1.0 are whole" data_is_whole
has_new_format() { [ "$(od -An -tu1 -j29 -N1 "$work/node1/manifest")" -gt 1 ]; }
check "they get the new format" wait_until 20 has_new_format
check "and are as whole as before" data_is_whole
node_kill 1
node_start 1
check "after a kill, too" data_is_whole
check "an old directory is renamed" mv "$m/dir" "$m/renamed"
mv "$m/renamed" "$m/dir"
check "with what it holds" data_is_whole

# ---- old commands: the examples of rgkvfs-ctrl(5) of that release, unchanged except for numbers ----

for i in 2 3 4; do
    node_addr[$i]=127.0.0.1:746$i
    node_start $i --insecure
done
c=$m/.ctrl
says() { grep -qE -- "$2" "$c/$1" || { head -n 5 "$c/$1"; return 1; }; }
try() { check "$1" timeout 40 bash -c "$1"; }
try "echo '102 127.0.0.1:7462 127.0.0.1:7463 127.0.0.1:7464' > $c/join"
try "cat $c/settled"
try "cat $c/moves"
try "echo '3 102' > $c/move"
try "cat $c/settled"
check "config" says config '^group 102 127.0.0.1:7462 127.0.0.1:7463 127.0.0.1:7464$'
check "shards" says shards '^3 102 serving [0-9]+$'
check "members" says groups/102/members '^[0-9]+ addr=127.0.0.1:7462 node=[0-9a-f]{16} state=(leader|follower) '
check "leader" says groups/102/leader '^[0-9]+ 127.0.0.1:746[234]$'
check "nodes" says nodes '^127.0.0.1:7462 node=[0-9a-f]{16} state=up version='
check_same "health" "$(head -n 4 "$c/health")" $'ok\nctl ok\n101 ok\n102 ok'
check "metrics" says metrics '^rgkv_node_up\{node="127.0.0.1:7462"\} 1$'
try "echo 102 > $c/leave"
try "cat $c/settled"
check_fails "a group that is not there" bash -c "echo 999 > $c/leave"
check "error" says error ' /.ctrl/leave ENOENT '
try "timeout 2 cat $c/events || true"
check "and the data are whole" data_is_whole

# ---- exit status ----

status() { local wanted=$1; shift; "$@" >/dev/null 2>&1; [ $? = "$wanted" ]; }
check "a wrong option" status 2 "$rgkvd" --nonsense
check "a node that cannot start" status 1 "$rgkvd" --listen 127.0.0.1:7469 --data /proc --controllers 127.0.0.1:7461
check "the version" status 0 "$rgkvd" --version
node_kill 4 TERM
done_testing
