#!/bin/bash
# An export is of one moment, whatever happens while its reader pauses. A watch continues from its revision, and a
# killed export leaves nothing behind. With RGKVFS_FULL=1 the reader also pauses for longer than the snapshot's lease.
. "${top_srcdir:-.}/tests/lib/keys-lib.sh" || exit 1
limit 300
cluster_start 4 3
mount_start a && join_group 101 1 2 3 && mount_start b || exit 1
await_scans
cd "$work" || exit 1

seq -f "{\"key\":\"%04g/key\",\"value\":\"$(printf '%0300d' 0)\"}" 3000 | "$rgkvfs" import "$m/app/keys"
"$rgkvfs" export "$m/app/keys" | jq -c 'select(.key)' >before
check_same "all keys are there" "$(wc -l <before)" 3000

# export_pauses: starts an export through the mount b, and reads only its first byte. The rest is in $rest.
export_pauses() {
    rm -f pipe && mkfifo pipe
    "$rgkvfs" export "$work/b/app/keys" >pipe &
    exporter=$!
    exec {rest}<pipe
    read -r -N 1 -u "$rest" first
}

export_pauses
"$rgkvfs" put "$m/app/keys/2999/key" changed && "$rgkvfs" del --prefix "$m/app/keys/2998" || die "no changes"
mv "$m/app/keys/2997" "$m/app/keys/0000" && mv "$m/app/keys/0001" "$m/app/keys/9999"
seq -f '{"key":"2500-%g","value":"new"}' 1500 | "$rgkvfs" import "$m/app/keys"
mkdir "$m/.snapshots/meanwhile" && rmdir "$m/.snapshots/meanwhile" || die "no snapshot"
for i in 1 2 3; do node_kill $i && node_start $i; done
join_group 102 4
echo "$(shard_of "$m/app") 102" >"$m/.ctrl/move" && settled a || die "the shard does not move"
[ "${RGKVFS_FULL:-}" != 1 ] || sleep 40
{ printf %s "$first" && cat <&"$rest"; } >during
check "the export outlasts changes, an election and a move" wait "$exporter"
check "and has none of those changes" cmp before <(jq -c 'select(.key)' during)

revision=$(tail -n 1 during | jq .revision)
"$rgkvfs" watch --json --after "$revision" "$work/b/app/keys" >events &
watcher=$!
check "a watch continues from its revision" wait_until 30 grep -q 2500-1500 events
check "with the first change" grep -q 2999/key <(head -n 1 events)
kill "$watcher"

# ---- a killed export ----

export_pauses
kill -KILL "$exporter"
check "another one works" "$rgkvfs" export "$m/app" >/dev/null
check "no snapshot is listed" prints_nothing ls "$m/.snapshots"

# A stopped export renews nothing, so its snapshot ends as that of a killed one does.
if [ "${RGKVFS_FULL:-}" = 1 ]; then
    export_pauses
    kill -STOP "$exporter" && sleep 40 && kill -CONT "$exporter"
    cat <&"$rest" >stopped
    check_status 2 "an export that has lost its snapshot fails" wait "$exporter"
    check "and prints no revision" no_match revision stopped
fi
done_testing
