#!/bin/bash
# A data directory of release 0.8.0 (commit eb91c285) opens with all that the one of 0.4.1 has, and with its snapshots,
# inode numbers, lifetimes and locks. make-release-data.sh made release-0.8.0.tar.gz.
. "${top_srcdir:-.}/tests/cluster/own-net.sh" # The node needs the address that it had.
. "${top_srcdir:-.}/tests/fuse/cases-lib.sh" || exit 1
. "$top_srcdir/tests/cluster/release-lib.sh"
limit 150

open_release 0.8.0
later=$m/later
check "a file with a short TTL expires" wait_until 40 test ! -e "$later/expiring"
check "the ephemeral file of a dead mount goes" wait_until 40 test ! -e "$later/ephemeral"
check "its lock passes on" wait_until 40 flock -n "$later/locked" true
check_same "a long TTL stays" "$(xattr "$later/lasting" user.rgkv.ttl)" 315360000
check_same "the root's mode" "$(stat -c %a "$m")" 751
check_same "an inode number" "$(stat -c %i "$later/kept")" "$(cat "$later/kept.inode")"
check_same "a transaction over shards" "$(cat "$later/by-txn" "$m"/by-txn{1..4})" 11111
check_same "the other files" "$(cat "$later"/{kept,changed,lasting,locked} | xargs)" "before after lasting locked"
check "an old etag holds" "$rgkvfs" txn "$m" <<END
if later/kept etag $(cat "$later/kept.etag")
put later/kept = new
commit
END
check "these files can be removed" rm -r "$later" "$m"/by-txn{1..4}
cp -a "$want" "$work/snapshot"
mkdir "$work/snapshot/later"
for name in kept changed removed; do echo before >"$work/snapshot/later/$name"; done

check_release

check_same "the list of snapshots" "$(ls "$m/.snapshots")" first
check "the snapshot is whole after all this" diff -r --no-dereference "$work/snapshot" "$m/.snapshots/first"
check "and can be dropped" rmdir "$m/.snapshots/first"
done_testing
