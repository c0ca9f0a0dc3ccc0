#!/bin/bash
# .ctrl/watch and rgkvfs watch: the lines and who gets them (watch.py), other mounts, and the manual's examples.
. "${top_srcdir:-.}/tests/lib/cases-lib.sh" || exit 1
limit 240
nodes_as_another_user
one_group
mount_start b allow_other || exit 1
RGKVFS=$rgkvfs check "the cases" cases "$m" "$work/b" <"$top_srcdir/tests/system/coordination/watch.py"

next_line() { timeout 60 head -n 1 <&3 | cut -d ' ' -f 1,3-; }
has_root_mode() { [ "$(stat -c %a "$work/b")" = "$1" ]; }

# ---- mounts of one directory ----

mkdir -p "$m/apps/web" "$m/apps/other"
invite web apps/web
mount_start prefix prefix=apps/web,ro || exit 1
mount_start invited "key=$work/keys/web,ctrl=ro" || exit 1
for name in prefix invited; do
    exec 3<"$work/$name/.ctrl/watch/@"
    read -r _ revision _ <&3
    ln -s target "$m/apps/other/$name"
    mv "$m/apps/other/$name" "$m/apps/web/"
    check_same "$name: paths begin at the mount, and nothing outside shows" "$(next_line)" "moved-in $name"
    exec 3<"$work/$name/.ctrl/watch/@$revision"
    check_same "$name: its root resumes" "$(next_line)" "moved-in $name"
    exec 3<&-
    check_errno ENOENT "$name: other directories are not there" cat "$work/$name/.ctrl/watch/apps"
done

"$rgkvfs" watch --ready "$work/invited" >"$work/revoked" 2>&1 &
reader=$!
must wait_until 30 test -s "$work/revoked"
echo "remove web" >"$m/.ctrl/keys"
check "a revoked credential ends a watch" wait_until 30 grep -q "refuses this machine's credential" "$work/revoked"
check "and the mount says so" grep -q "watch /.ctrl/watch" "$work/invited/.ctrl/error"
wait_until 10 process_gone "$reader" || kill "$reader"
wait "$reader"
check_same "the command has its status for that" $? 2

mount_start none ctrl=none || exit 1
check_errno ENOENT "ctrl=none has no watches" cat "$work/none/.ctrl/watch/apps"
check "and the command says why" grep -q "ctrl=none" <("$rgkvfs" watch "$work/none/apps" 2>&1)

# ---- programs outside the mount's pid namespace ----

mkdir "$work/contained"
unshare --pid --fork --kill-child "$rgkvfs" "$controllers" "$work/contained" -f &
container=$!
echo $container >>"$work/pids"
must wait_until 30 test -e "$work/contained/.ctrl/version"
open_often() { for _ in $(seq 20); do : <"$work/contained/.ctrl/watch/apps/$1"; done; }
mkdir "$m"/apps/own{1..6}
check_same "they open the watches of different directories at once" \
    "$(for i in {1..6}; do open_often "own$i" & done 2>&1)" ""
check_same "a finished open leaves the path through its directory free" \
    "$({ : <"$work/contained/.ctrl/watch/apps" && open_often own1; } 2>&1)" ""
umount "$work/contained"
wait $container

# ---- the mode of the cluster's root ----

setpriv --reuid 4444 --regid 4444 --clear-groups cat "$work/b/.ctrl/watch/@" >"$work/user" &
reader=$!
must wait_until 30 test -s "$work/user"
exec 3<"$work/b/.ctrl/watch/@"
for mode in 700 711 755; do
    chmod "$mode" "$m"
    must wait_until 30 has_root_mode "$mode"
    mkdir "$m/apps/under$mode"
    must timeout 60 grep -q "under$mode" <&3
    has_root_mode "$mode" # The user's line may wait for the same read of the root.
done
exec 3<&-
wait_until 30 grep -q under755 "$work/user"
check_same "a user gets no lines while he cannot list the root" "$(grep -o 'under.*' "$work/user")" under755
kill "$reader"

# ---- programs that visit everything ----

check_same "find meets no watch" "$(timeout 60 find "$m/.ctrl" "$m/.ctrl/watch/apps" | grep watch)" \
    "$m/.ctrl/watch/apps"
check "du ends" timeout 60 du -s "$m/.ctrl" "$m/.ctrl/watch" >/dev/null
timeout 60 grep -rq "no such text" "$m/.ctrl" 2>/dev/null
check "grep -r ends" test $? != 124

# ---- the manual ----

{ example watch/examples-1 && example watch/examples-2 && example watch/examples-3 || fail "an example is missing"; } |
    sed "s|/mnt/kv|$m|g" >"$work/examples"
without_revisions() { sed -E 's/[0-9]+([ ,])/N\1/'; }
check_same "the examples print what their comments say" \
    "$(PATH=${rgkvfs%/*}:$PATH timeout 60 bash -e "$work/examples" | without_revisions)" \
    "$(sed -nE 's/.*# ((create|rename|\{).*)/\1/p' "$work/examples" | without_revisions)"

# ---- a cluster that does not answer ----

mount_start hasty cache=none || exit 1
exec 3<"$work/hasty/.ctrl/watch/apps" 4<"$work/hasty/.ctrl/watch/apps/web"
echo timeout=1 >"$work/hasty/.ctrl/mount/options"
node_stop 1
check_errno EHOSTDOWN "an open fails" cat "$work/hasty/.ctrl/watch/apps/web"
check_same "after one timeout" "$(grep -c "lookup /.ctrl/watch/apps " "$work/hasty/.ctrl/error")" 1
"$rgkvfs" watch "$work/hasty/apps" 2>/dev/null
check_same "the command has its status for that" $? 2
node_continue 1
mkdir "$m/apps/later"
check_same "a watch that has begun outlasts the timeout" "$(next_line)" "mkdir apps/later"
exec 3<&- 4<&-

# ---- the end of a mount ----

"$rgkvfs" watch --ready "$work/b/apps" >"$work/lines" 2>"$work/complaint" &
reader=$!
check "a watch begins" wait_until 30 test -s "$work/lines"
pid=$(mount_pid b)
kill -TERM "$pid"
check "a signal ends the mount beside it" wait_until 30 process_gone "$pid"
check_fails "and the command fails" wait "$reader"
done_testing
