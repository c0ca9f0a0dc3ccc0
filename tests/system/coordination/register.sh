#!/bin/bash
# `rgkvfs register`: the file exists as long as the service runs, and the service ends when the file is lost.
. "${top_srcdir:-.}/tests/lib/cases-lib.sh" || exit 1
limit 180
has setfattr "registrations" || done_testing
one_group
for name in b frozen killed; do mount_start $name allow_other || exit 1; done
mount_start cached cache=100 || exit 1
b=$work/b
mkdir "$m/web"
declare -A supervisor

# start NAME FILE VALUE [OPTION…]: the service notes SIGTERM in $work/NAME.told, and then exits with 0.
start() {
    rm -f "$work/$1".*
    "$rgkvfs" register "${@:4}" "$2" "$3" -- \
        sh -c 'trap ": >$0.told; exit 0" TERM; echo $$ >"$0.pid"; sleep 170 & wait' "$work/$1" 2>"$work/$1.said" &
    supervisor[$1]=$!
    echo $! >>"$work/pids"
    wait_until 30 test -s "$work/$1.pid" || die "$1 does not start: $(cat "$work/$1.said")"
}
ends() {
    wait "${supervisor[$2]}" 2>/dev/null
    check_same "$1" "$?" "$3"
}
is_told() {
    ends "$1: status" "$2" 75
    check "$1: SIGTERM" test -e "$work/$2.told"
    check "$1: a message" grep -q "ending the command" "$work/$2.said"
}
helper() { pgrep -P "${supervisor[$1]}" -x "rgkvfs-$2"; }
is_gone() { [ ! -e "$b/web/$1" ]; }

# ---- These wait for their TTL during the other checks. ----

start alive "$m/web/alive" up --ttl 11
"$rgkvfs" watch --ready "$b/web/alive" >"$work/lines" &
watcher=$!
must wait_until 30 test -s "$work/lines"
for name in frozen killed; do start $name "$work/$name/web/$name" up; done
start all "$m/web/all" up --ttl 12
frozen=$(mount_pid frozen)
kill -STOP "$frozen"
kill -KILL "$(mount_pid killed)"
{ kill -KILL "$(helper all remover)" "${supervisor[all]}" && ends "the remover is killed, too" all 137; } 2>/dev/null

# ---- the file follows the service ----

value=$'a "b" \\ #\n\xff' name='#a "name'
check_same "any name and value" "$("$rgkvfs" register "$m/web/$name" "$value" -- cat "$b/web/$name")" "$value"
check "the file is gone when the command returns" is_gone "$name"
check_status 7 "the command's status" env -C "$m/web" "$rgkvfs" register empty "" -- sh -c 'test -f empty && exit 7'
check_status 69 "an unknown command" "$rgkvfs" register "$m/web/one" up -- /missing
check "leaves no file" is_gone one

start one "$m/web/one" up --ttl 1h
must touch "$b/web/one"
must chmod 600 "$b/web/one"
kill -KILL "$(cat "$work/one.pid")"
ends "a killed service" one 137
check "loses its file, also after touch and chmod" is_gone one
start one "$m/web/one" up --ttl 1h
kill -KILL "$(helper one guard)"
ends "a killed guard" one 75
check "leaves no file" is_gone one
start one "$m/web/one" up --ttl 1h
{ kill -KILL "${supervisor[one]}" && ends "a killed supervisor" one 137; } 2>/dev/null
check "leaves no file, long before the TTL" wait_until 30 is_gone one
check "and no service" process_gone "$(cat "$work/one.pid")"

# ---- the service follows the file ----

for mount in a cached; do
    for name in removed rewritten replaced succeeded; do start $name "$work/$mount/web/$name" up --ttl 1h; done
    start successor "$b/web/succeeded" up --ttl 1h
    rm "$b/web/removed"
    printf new >"$b/web/rewritten"
    printf up >"$b/web/new" && mv "$b/web/new" "$b/web/replaced"
    for name in removed rewritten replaced succeeded; do is_told "$mount: $name" $name; done
    check_same "$mount: the others' files stay" "$(cd "$b/web" && cat rewritten replaced succeeded)" newupup
    start back "$work/$mount/web/succeeded" back --ttl 1h
    is_told "$mount: the first mount takes the file back" successor
    kill -TERM "${supervisor[back]}"
    ends "$mount: SIGTERM is passed on" back 0
    check "$mount: and the file goes" is_gone succeeded
    rm "$b/web/rewritten" "$b/web/replaced"
done

# ---- refusals ----

refused() {
    "$rgkvfs" register "${@:3}" 2>"$work/said"
    check_same "register ${*:3}" "$?" "$1"
    check "it says '$2': $(cat "$work/said")" grep -qF -- "$2" "$work/said"
}
echo precious >"$m/web/permanent"
refused 73 "never expires" "$m/web/permanent" up -- true
check_same "a permanent file stays" "$(cat "$b/web/permanent")" precious
refused 73 "never expires" "$m/web" up -- true
ln -s nowhere "$m/web/dangling" && ln -s permanent "$m/web/link"
for link in dangling link; do refused 73 "is a symbolic link" "$m/web/$link" up -- true; done
rm "$m"/web/{dangling,link}
refused 73 "No such file" "$m/missing/one" up -- true
refused 73 "not an rgkvfs mount" "$work/plain" up -- true
refused 64 "FILE VALUE -- COMMAND" "$m/web/one" -- echo hello
refused 64 "at least 10s" --ttl 9 "$m/web/one" up -- true
install -m 755 "$rgkvfs" "$work/rgkvfs"
check_status 73 "a user without the right" as 4444 "$work/rgkvfs" register "$b/web/one" up -- true
install -d -o 4444 "$m/web/user"
check "a user's own directory" as 4444 "$work/rgkvfs" register "$b/web/user/one" up -- test -O "$b/web/user/one"
check "the user's file is removed" is_gone user/one

# ---- failures ----

for name in killed frozen; do
    check "the file of the $name mount expires" wait_until 60 is_gone $name
    check "after its service has ended" process_gone "$(cat "$work/$name.pid")"
done
kill -CONT "$frozen"
for name in killed frozen; do is_told "the $name mount" $name; done
check "the file expires if no process is left to remove it" wait_until 60 is_gone all
check_same "a running service has outlived its TTL" "$(cat "$b/web/alive")" up
kill -TERM "${supervisor[alive]}"
ends "until it is stopped" alive 0
must wait_until 30 grep -q ^remove "$work/lines"
check_same "a watch has not seen its renewals" "$(cut -d ' ' -f 1 "$work/lines" | xargs)" "ready remove"
kill $watcher
done_testing
