#!/bin/bash
# A newcomer's first steps: no call waits silently, the control tree explains its use, and typed or pasted input is
# understood.
. "${top_srcdir:-.}/tests/lib/lib.sh" || exit 1
limit 60
cluster_start 3
c=$work/a/.ctrl
addrs="${node_addr[1]} ${node_addr[2]} ${node_addr[3]}"
mkdir "$work/a"

said_in() { (cd "$1" && "${@:3}" 2>&1) | grep -q -- "$2"; }

# ---- before the first join: every answer comes at once, and has the next command in it ----
SUDO_UID=1000 "$rgkvfs" "$controllers" "$work/a" -o timeout=30 2>"$work/said"
mounted[a]=1
mount_pids+=("$(mount_pid a)")
first="echo \"101( 127.0.0.1:[0-9]+){3}\" > $c/join"
check "mounting says how to begin" grep -qE "$first" "$work/said"
check "and how others get in" grep -q "allow_other" "$work/said"
# A call that waited for the time-out of 30 s would be ended by timeout(1), with another message.
check_errno EHOSTDOWN "a listing" timeout 10 ls "$work/a"
check_errno EHOSTDOWN "a write" timeout 10 bash -c "echo x > '$work/a/x'"
check_errno EHOSTDOWN "a read" timeout 10 cat "$work/a/x"
check_same "health" "$(head -n 1 "$c/health")" degraded
for file in health status; do check "$file says how to begin" grep -qE "$first" "$c/$file"; done

# ---- the tree explains itself ----
for name in $(cd "$c" && ls -d -- * mount/*); do
    [ "$name" = groups ] || [ "$name" = mount ] || [ "$name" = help ] ||
        check "help names $name" grep -q "$c/$name$" "$c/help"
done
for name in join leave move abandon; do
    check "$name shows its syntax" grep -qE "^echo \"[^\"]+\" > $c/$name$" "$c/$name"
    check "and where the reason of a refusal is" grep -qF "$c/error" "$c/$name"
done

# ---- what is typed is understood: each line is one way to write the same ----
same_group() {
    printf '%b' "$1" >"$work/typed"
    cp "$work/typed" "$c/join" || return 1
    [ "$(tail -n 1 "$c/config")" = "group 101 $addrs" ] && echo 101 >"$c/leave"
}
check "a byte order mark, CRLF" same_group "\xef\xbb\xbf101 $addrs\r\n"
check "a colon, a semicolon, a comment" same_group "# the first\n101: $addrs; # nodes\n"
check "no-break spaces, quotes" same_group "\xe2\x80\x9c101\xc2\xa0${addrs// /\\xc2\\xa0}\xe2\x80\x9d\n"
python3 -c 'import sys; open(sys.argv[1], "wb").write(sys.argv[2].encode("utf-16"))' "$work/utf16" "101 $addrs"
check "a node's other name" same_group "101 LOCALHOST:${node_addr[1]#*:} localhost:${node_addr[2]#*:} ${node_addr[3]}\n"
check "UTF-16" bash -c "cat '$work/utf16' > '$c/join'"
check_same "it is settled" "$(timeout 20 cat "$c/settled")" ok
check_errno EINVAL "a letter that no host name has" bash -c "printf '102 k\303\244fer:1' > '$c/join'"
check "is named" grep -q 'U+00E4' "$c/error"
echo hello >"$work/a/greeting"
check_same "and it works" "$(cat "$work/a/greeting")" hello

# ---- the same as commands ----
says() { [ "$(cd "$work/a" && "$rgkvfs" "${@:2}" 2>&1)" = "$1" ]; }
# The last lines of health change until all nodes have reported the new group, so two earlier reads could differ.
check "the controller knows all three copies" wait_until 10 grep -qx "survives 101 1" "$c/health"
check "health, from inside the mount" says "$(cat "$c/health")" health
for word in status health nodes shards moves settled join leave move umount; do
    check "--$word names the command" grep -q "rgkvfs $word;" <("$rgkvfs" "--$word" 2>&1)
done
check "the mount is named" "$rgkvfs" settled "$work/a"
check "status as JSON" wait_until 10 bash -c "'$rgkvfs' status --json '$work/a' | python3 -c '
import json, sys
s = json.load(sys.stdin)
assert s[\"health\"] == \"ok\" and s[\"groups\"] == {\"ctl\": \"ok\", \"101\": \"ok\"}, s
assert \"ctl\" in s[\"survives\"] and len(s[\"nodes\"]) == 3 and s[\"moves\"] == [], s'"
for name in nodes shards moves health; do
    check "$name as JSON" bash -c "'$rgkvfs' $name --json '$work/a' | python3 -m json.tool >/dev/null"
done
check_same "a refusal is said, and is an exit status" "$("$rgkvfs" leave 999 "$work/a" 2>&1; echo $?)" \
    "rgkvfs: $(echo 999 2>/dev/null >"$c/leave"; tail -n 1 "$c/error" | cut -d ' ' -f 5-)
1"
check_same "join without words" "$("$rgkvfs" join "$work/a" >/dev/null 2>&1; echo $?)" 3
mkdir "$work/status"
check "a directory of such a name is a mount point" \
    said_in "$work" "could not be reached .*must run rgkvd" "$rgkvfs" 127.0.0.1:1 status -o timeout=1
mkdir -p "$work/project/check/logs"
check "but not if it has files" said_in "$work/project" "^\(sound\|degraded\)" "$rgkvfs" check

# ---- mount -o remount: what is named changes, and nothing else ----
ln -s "$rgkvfs" "$work/mount.rgkvfs"
remount() { "$work/mount.rgkvfs" "$controllers" "$work/a" -o "remount,$1"; }
check "read only" remount ro,timeout=7
check_errno EROFS "so it is" touch "$work/a/greeting"
check "and writable again" remount rw,noexec
check "so it is, too" touch "$work/a/greeting"
check_same "the timeout stayed" "$(grep timeout "$c/mount/options")" "timeout 7"
check "so did nosuid" grep -q "$work/a .*rw,nosuid,nodev,noexec" /proc/mounts
must remount atime,relatime
check "no remount promises access times" grep -q "$work/a .*,noatime" /proc/mounts

# ---- slips on the command line ----
said() { "${@:2}" 2>&1 | grep -q -- "$1"; }
check "no mount point" said "no mount point is given: rgkvfs ${node_addr[1]} /mnt" "$rgkvfs" "${node_addr[1]}"
check "a second mount" said "umount $work/a" "$rgkvfs" "$controllers" "$work/a"
check "rgkvd -h" said "Usage" "$rgkvd" -h
check "rgkvd -V" said "rgkvd" "$rgkvd" -V

# ---- a node that nobody answers says so ----
read -r alone nobody < <(free_ports 2)
"$rgkvd" --listen "127.0.0.1:$alone" --data "$work/alone" --controllers "127.0.0.1:$nobody" >"$work/node9.log" 2>&1 &
node_pid[9]=$!
check "that it is no controller" wait_until 5 grep -q "127.0.0.1:$alone is not among --controllers" "$work/node9.log"
check "that none answers" wait_until 15 grep -q \
    "no controller leads: a majority of them must run .*: 127.0.0.1:$nobody (this node is 127.0.0.1:$alone)" \
    "$work/node9.log"
"$rgkvd" --data "$work/first" --controllers "127.0.0.1:$nobody,127.0.0.1:1,127.0.0.1:2" --listen "127.0.0.1:$nobody" \
    >"$work/node10.log" 2>&1 &
node_pid[10]=$!
check "that a new cluster needs all of its controllers" \
    wait_until 15 grep -q "no controller leads: for a new cluster all of them must run" "$work/node10.log"

# ---- a cluster that is dead ----
for i in 1 2 3; do node_kill $i; done
check "status says so" said "^down: no controller answers" "$rgkvfs" status "$work/a"
check "so does health" said "why no controller answers .*: a majority must run" "$rgkvfs" health "$work/a"
done_testing
