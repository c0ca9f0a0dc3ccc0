#!/bin/bash
# `rgkvfs watch` with symbolic links in its path, and with --wait.
. "${top_srcdir:-.}/tests/lib/cases-lib.sh" || exit 1
limit 120
one_group
mount_start b || exit 1
b=$work/b

# begin ARGUMENT…: starts a watch. expect WHAT LINE…: these lines follow; $revision is that of the last.
begin() {
    [ -z "${watcher:-}" ] || kill "$watcher" 2>/dev/null
    exec 3< <(exec "$rgkvfs" watch --ready "$@")
    watcher=$!
}
expect() {
    local wanted word paths
    for wanted in "${@:2}"; do
        read -r -t 30 word revision paths <&3
        check_same "$1" "$word $paths" "$wanted"
    done
}
# Each of these is one change.
switch() { ln -s "$1" "$m/$2.new" && mv -T "$m/$2.new" "$m/$2"; }
put() { printf 'put %s = x\ncommit\n' "$1" >"$m/.ctrl/txn"; }

# ---- links ----

mkdir -p "$m"/app/v{1,2} "$m/other"
put app/v1/conf && put app/v2/conf && ln -s v1/conf "$m/app/conf" && ln -s v1 "$m/app/current"
begin "$b/app/conf"
expect "a link to a file" "ready app/v1/conf"
put app/v1/conf
expect "its target is watched" "write app/v1/conf"
switch v2/conf app/conf
expect "a switch" "moved-in app/conf"
put app/v1/conf && put app/v2/conf
expect "only the new target counts" "write app/v2/conf"
rm "$m/app/conf"
expect "a switch in two steps" "remove app/conf"
ln -s v1/conf "$m/app/conf"
expect "its second step" "create app/conf"
put app/v1/conf
expect "its target" "write app/v1/conf"
switch v2/conf app/conf
begin --after "$revision" "$b/app/conf"
expect "a resumed watch has the switch that it has missed" "ready app/v2/conf" "moved-in app/conf"

begin --list "$b/app/current"
expect "a link to a directory" "exists app/v1/conf" "ready app/v1"
switch ../other app/current
expect "a switch to another top-level directory" "moved-in app/current"
put other/new
expect "which is watched" "create other/new"
switch v2 app/current
expect "--list shows the new target" "moved-in app/current" "exists app/v2/conf"

ln -s "$b/app/current/conf" "$work/outside"
begin "$work/outside"
expect "a link outside the mount" "ready app/v2/conf"
switch v1 app/current && rm -r "$m/app/v2"
expect "a link in the middle of the path" "moved-in app/current"
put app/v1/conf
expect "the watch outlasts the old target" "write app/v1/conf"
rm "$m/app/v1/conf" && rmdir "$m/app/v1"
expect "the end of the target" "remove app/v1/conf"
check "ends the watch" wait "$watcher"

ln -s 10.0.0.5:80 "$m/app/leader"
begin "$b/app/leader"
expect "a link that leads nowhere" "ready app/10.0.0.5:80"
for target in /dev/null leader 10.0.0.6:80; do
    switch $target app/leader
    expect "a switch to $target" "moved-in app/leader"
done

# ---- paths that do not exist ----

check "without --wait the message names it" grep -q -- --wait <("$rgkvfs" watch "$b/app/key" 2>&1)
check_status 3 "--wait outside a mount" "$rgkvfs" watch --wait "$work/missing"
check_status 3 "--wait with --after" "$rgkvfs" watch --wait --after 1 "$b/app/key"
begin --wait "$b/app/key"
expect "a missing key" "ready app/key"
put app/keys && put app/key
expect "it appears" "create app/key"
rm "$m/app/key" && put app/key
expect "it stays watched" "remove app/key" "create app/key"

begin --wait "$b/new/deep/key"
expect "missing directories" "ready new/deep/key"
for round in 1 2; do
    mkdir -p "$m/new/deep" && put new/deep/key
    expect "the key appears in round $round" "create new/deep/key"
    rm -r "$m/new"
    expect "and goes with its directories" "remove new/deep/key"
done
mkdir -p "$m/next/deep" && put next/deep/key && mv "$m/next" "$m/new"
expect "a rename above brings it" "create new/deep/key"

begin --wait "$b/app/queue"
expect "a missing directory" "ready app/queue"
kill -STOP "$watcher"
mkdir "$m/app/queue" && put app/queue/1
kill -CONT "$watcher"
expect "a file that comes before its watch is listed" "mkdir app/queue" "exists app/queue/1"
put app/queue/2
expect "and later files are reported" "create app/queue/2"

begin --wait "$b/app/brief"
expect "another missing key" "ready app/brief"
kill -STOP "$watcher"
put app/brief && rm "$m/app/brief"
kill -CONT "$watcher"
expect "a short life is not missed" "create app/brief" "remove app/brief"
kill "$watcher"

await() { timeout 60 "$rgkvfs" watch --wait --list "$b/app/late" | grep -q ^exists; }
await &
put app/late
check "the manual's wait for a key" wait $!
check "also ends if the key exists" await
done_testing
