#!/bin/bash
# The node of a private store exits because of its data. `status`, the JSON and a failed mount name the remedy.
. "${top_srcdir:-.}/tests/lib/state-lib.sh" || exit 1
limit 200
m=$work/a store="$(realpath "$work")/my store"
command="rgkvfs recover --data '$store/node'"
open_store() { mkdir -p "$m" && "$rgkvfs" "$m" -o "data=$store" && mounted[a]=1; }
first_remedy() {
    python3 -c 'import json, sys
remedy = json.load(sys.stdin)["problems"][0]["remedies"][0]
print(remedy["action"], remedy["loses_data"], *remedy["argv"], sep="|")' <"$m/.ctrl/json/state"
}

open_store || die "the store does not open"
for word in damaged-here later last; do echo "$word" >"$m/$word"; done
node=$(pgrep -f -- "--data $store/node") || die "the store has no node"
kill -STOP "$node"
must sed -i s/damaged-here/DAMAGED-HERE/ "$store"/node/replicas/1-*/wal/*.wal
kill -KILL "$node"

soon "status names the command" 2 "MAY LOSE DATA.*    $command" "$rgkvfs" status "$m"
must cp "$m/.ctrl/status" "$work/status"
check "its text has no NUL byte" cmp "$work/status" <(tr -d '\0' <"$work/status")
check_same "the JSON has it as data" "$(first_remedy)" "run|True|rgkvfs|recover|--data|$store/node"
umount "$m" && flock "$store" true || die "the store does not close"

fails_with() { ! open_store 2>"$work/said" && grep "$1" "$work/said"; }
check "a failed mount ends with the command" fails_with "run: $command\$"
rm "$store/node/manifest"
check "a lost identity needs the backup" fails_with "put that file back.*restore a backup"
done_testing
