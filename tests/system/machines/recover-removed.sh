#!/bin/bash
# A removed volume can still be restored after `rgkvfs recover`, which makes the logged time jump by years. Its name
# still stands for its last removal.
. "${top_srcdir:-.}/tests/lib/recover-lib.sh" || exit 1
limit 200

volume() { "$rgkvfs" volume "$@" "$m"; }
remove_with() { volume create "$1" && echo "$2" >"$m/$1/file" && volume remove "$1"; } # NAME CONTENT
is_listed() { volume list | grep -F ".removed-$1-"; }
deadline_of() { sed -n 's/.*"delete_logged_s": \([0-9]*\).*/\1/p' "$m/.volumes/.removed-$1-"* | grep .; }

nodes_start 3 3 2
mount_start a timeout=60 && join_all 101 || exit 1
must remove_with db before
must remove_with web before
deadline=$(deadline_of db) || die "the record has no deadline"
append 1 1
wait_until 20 is_sealed 1 1 || die "node 1 lags"
node_kill 2
node_kill 3
check "the cluster is recovered" recover_exits 0 --lost "${node_addr[2]},${node_addr[3]}" --yes

# This removal is the first command that meets the stale records. Deadlines count whole seconds, so the sleep ensures
# that a record which only the next listing renews would get a later deadline.
must remove_with web after
sleep 1.1
check "the removed volume is listed" is_listed db
renewed=$(deadline_of db) || die "the record has no deadline"
check "its deadline has followed the jump" test "$renewed" -gt $((deadline + 365 * 24 * 3600))
sleep 1.1
must is_listed db >/dev/null
check_same "the deadline is renewed only once" "$(deadline_of db)" "$renewed"
check "the volume is restored" volume restore db
check_same "with its file" "$(cat "$m/db/file")" before
check "a name that was removed twice is restored" volume restore web
check_same "from its last removal" "$(cat "$m/web/file")" after
done_testing
