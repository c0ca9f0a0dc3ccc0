#!/bin/bash
# A cluster of release 0.8.0 has a transaction in its log that stops each node at each start. It starts with this
# release, and its replicas agree. make-crashed-data.sh made the data directories, and shows the transactions.
. "${top_srcdir:-.}/tests/lib/own-net.sh" # The nodes need the addresses that they had.
. "${top_srcdir:-.}/tests/lib/cases-lib.sh" || exit 1
. "$top_srcdir/tests/lib/crashed-lib.sh"
. "$top_srcdir/tests/lib/format-lib.sh"
limit 150
m=$work/a

start_again() {
    tar -C "$work" --strip-components 2 -xzf "$archive" "./$1" || die "the archive does not unpack"
    agree_to_upgrade "$work"/node?
    mv "$work/$(basename "$RGKVFS_KEY")" "$RGKVFS_KEY"
    chown -R --reference="$work/keys" "$work"/node[123] "$RGKVFS_KEY"
    for i in 1 2 3; do node_start "$i"; done
    mount_start a || exit 1
}

has_logged() { grep -q "passed its check in shard .*; $2" "$work/node$1.log"; }

check_and_stop() {
    for i in 1 2 3; do check "$1: node $i says what it did" wait_until 20 has_logged "$i" "$2"; done
    check "$1: the replicas agree" "$rgkvfs" verify "$m"
    mount_stop a
    for i in 1 2 3; do node_kill "$i"; done
    remove_data
}

start_again one-shard
check_same "one shard: the transaction has changed nothing" "$(cat "$m"/home/{f,"$one","$other"} | xargs)" "old old old"
put_both() { printf 'put home/%s = 1\nput home/%s = 2\ncommit\n' "$one" "$other" >"$m/.ctrl/txn"; } 2>/dev/null
check "in the new format, one transaction changes both names" wait_until 30 put_both
check_and_stop "one shard" "the transaction changed nothing"

start_again two-shards
check_same "two shards: the committed transaction is completed without its failed line" \
    "$(cat "$m"/{shop/f,home/f,"home/$other"} | xargs)" "newnewold"
check_and_stop "two shards" "the transaction had been committed"
done_testing
