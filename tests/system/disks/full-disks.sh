#!/bin/bash
# Full disks (P29). If one of three is full, another member leads and no write fails. If all are full, reads,
# deletions, truncations and revocations work, and writes fail with ENOSPC. When space returns, the same processes take
# writes again.
. "${top_srcdir:-.}/tests/lib/cluster-lib.sh" || exit 1
. "$top_srcdir/tests/lib/free-space-lib.sh" || exit 1
limit 120
for i in 1 2 3; do
    mkdir "$work/node$i"
    mount -t tmpfs -o size=200m tmpfs "$work/node$i" || skip "no tmpfs"
    mounted[node$i]=1
done
node_options=(--snapshot-bytes 1000000)
with_dictated_space nodes_start 3
mount_start a "timeout=10" || exit 1
m=$work/a
join_all 101 || exit 1
mkdir "$m/d"
for i in $(seq 20); do echo "$i" >"$m/d/$i"; done

# fill I: really fills node I's disk, except for 200 KiB. That fails if the node writes more between df and fallocate.
fill() { fallocate -l $(($(df --output=avail -k "$work/node$1" | tail -n 1) - 200))K "$work/node$1/filler"; }
same_processes() { local i; for i in 1 2 3; do kill -0 "${node_pid[$i]}" || return 1; done; }
leads_elsewhere() { leader_now a 101 && [ "$leader" != "$1" ]; }

# ---- one ----

appends_start "$m/log" 1000000
progress 100
first=$(leader_of 101)
dictate_free 30 "$work/node$first" # Only the reserve for deletions is left.
progress 200
check "another member leads soon" wait_until 5 leads_elsewhere "$first"
restore_free "$work/node$first"
sleep 2 # it may lead again
first=$(leader_of 101)
wait_until 5 fill "$first" || fail "no filler"
progress 200
check "another member also leads soon when the reserve is gone" wait_until 5 leads_elsewhere "$first"
appends_stop
appends_check "$m/log" "$(appends_done)"
check "status names the full disk" wait_until 20 \
    grep -qF -- "- ${node_addr[$first]}: the disk is full" "$m/.ctrl/status"
rm "$work/node$first/filler"

# ---- all ----

mkdir "$m/box" "$work/box"
echo "box write box max=1M" >"$m/.ctrl/invite"
(umask 77; cat "$m/.ctrl/invite" >"$work/box.key")
RGKVFS_KEY=$work/box.key mount_start box || exit 1
cuts="box:box" # Mounts, each with the directory that it sees as a's.
for commit in write close; do
    mount_start $commit "commit=$commit" || exit 1
    mkdir "$m/$commit"
    cuts+=" $commit/$commit:$commit"
done
for cut in $cuts; do # The credential ends above its quota.
    for name in open fd path; do head -c 400K /dev/urandom >"$m/${cut#*:}/$name"; done
done
ttl() { python3 -c 'import os, sys; os.setxattr(sys.argv[1], "user.rgkv.ttl", sys.argv[2].encode())' "$@"; }
must ttl "$m/d/1" 3600
dictate_free 30 "$work"/node[123]
refused() { ! timeout 10 bash -c "echo more >'$m/more'" 2>"$work/why" && grep -q "No space left" "$work/why"; }
# Each member checks its disk once a second. Until then it may become the leader and take a write.
refused_by_all() { refused && refused && refused; }
wait_until 10 refused_by_all || fail "writes are not refused: $(cat "$work/why"; tail -n 3 "$m/.ctrl/error")"
check "with ENOSPC" refused
# A hard mount has no time-out: if it retried the write, the write would never end.
mount_start hard hard || exit 1
m=$work/hard check "and without retries" refused
check_same "reads go on" "$(timeout 5 cat "$m/d/7")" 7
check "a TTL is renewed" ttl "$m/d/1" renew
check "deletions work" timeout 10 rm -r "$m/d"
by_path() { python3 -c 'import os, sys; os.truncate(sys.argv[2], int(sys.argv[1]))' "$@"; }
sizes() { (cd "$m/$1" && stat -c %s open fd path | xargs); }
for cut in $cuts; do
    dir=$work/${cut%:*}
    : >"$dir/open"
    truncate -s 100000 "$dir/fd"
    by_path 100 "$dir/path"
    check_fails "$cut: no file grows" truncate -s 100001 "$dir/fd"
    check_same "$cut: files shrink" "$(sizes "${cut#*:}")" "0 100000 100"
    truncate -s 0 "$dir/fd"
    by_path 0 "$dir/path"
    check_same "$cut: files are emptied" "$(sizes "${cut#*:}")" "0 0 0"
    : >"$dir/new"
    check_fails "$cut: no empty file is created" test -e "$m/${cut#*:}/new"
done
tell() { echo "$2" >"$work/$1"; }
check "the list of keys takes an invite" tell a/.ctrl/invite "x read"
check "and a token, to connect another machine" env RGKVFS_CONTROLLERS="$controllers" "$rgkvfs" token
check_fails "a credential cannot change the list" tell box/.ctrl/keys "remove box"
check "a credential is revoked" tell a/.ctrl/keys "remove box"
is_locked_out() { ! cat "$work/box/open" 2>/dev/null; }
check "and stops working" wait_until 30 is_locked_out
check "a renewal begins" tell a/.ctrl/keys renew
check "and ends" wait_until 20 tell a/.ctrl/keys "renew end"
first=$(leader_of 101)
sleep 2 # Two checks of the disks.
check_same "leadership does not circulate among full members" "$(leader_of 101)" "$first"

# ---- space again ----

restore_free "$work"/node[123]
can_write() { timeout 10 sh -c "echo more >'$m/more'"; }
check "with space it goes on" wait_until 10 can_write
check "in the same processes" same_processes
done_testing
