#!/bin/bash
# Transactions through .ctrl/txn and rgkvfs txn: the cases of txn.py on two groups, shells, and each kind of mount.
. "${top_srcdir:-.}/tests/lib/cases-lib.sh" || exit 1
limit 180
install -m 755 "$rgkvfs" "$work/rgkvfs" # The build directory may be closed to other users.
rgkvfs=$work/rgkvfs
nodes_as_another_user
cluster_start 2 1
mount_start a allow_other && join_group 101 1 && join_group 102 2 && mount_start b || exit 1
m=$work/a

# txn MOUNT LINE…: prints the exit status and the error.
txn() {
    local output status=0
    output=$(printf '%s\n' "${@:2}" | "$rgkvfs" txn "$work/$1" 2>&1) || status=$?
    echo "$status${output:+ ${output#rgkvfs: }}"
}
# says PATTERN TEXT
# shellcheck disable=SC2053
says() { [[ $2 == $1 ]] || { echo "  is: $2"; return 1; }; }
has_format() { [ "$(txn a "if nothing absent" commit)" = 0 ]; }
wait_until 30 has_format || die "the cluster has no transactions: $(txn a "if nothing absent" commit)"

# run_cases MOUNT PATTERN
run_cases() {
    CASES=$2 NODES="${node_pid[1]} ${node_pid[2]}" check "cases on $1" cases "$work/$1" "$work/b" \
        <"$top_srcdir/tests/system/coordination/txn.py"
}
run_cases a '*'
for options in cache=600 cache=kernel commit=close; do
    mount_start $options $options || exit 1
    run_cases $options 'this_mount_*'
done

# ---- shells ----

check_same "a transaction" "$(txn a "mkdir app" "put app/n = 1" commit) $(cat "$work/b/app/n")" "0 1"
check_same "a false condition" "$(txn a "# why" "if app/n absent" "rm app/n" commit)" \
    "1 line 2: if app/n absent: the condition does not hold"
condition_is_logged() { grep -q " ECANCELED line 2: if app/n absent" "$m/.ctrl/error"; }
check_same "which the command has printed, is not logged" "$(condition_is_logged && echo logged)" ""
printf '\nif app/n absent\ncommit\n' 2>/dev/null >"$m/.ctrl/txn"
check "but that of a redirection is" condition_is_logged
check_same "a failed change" "$(txn a "rm app/n" "rm app/none" commit)" \
    "3 line 2: rm app/none: no such file or directory"
for top in a b c d e f; do # The shards of these names come in every order.
    check "a false condition goes before failed changes" says "1 line 3: *" \
        "$(txn a "rm ${top}1" "rm ${top}2" "if ${top}3 exists" commit)"
done
check_same "a wrong line" "$(txn a "rm app/n" "mkdri x" commit)" "3 line 2: mkdri is not a command; did you mean mkdir?"
check_same "no commit" "$(txn a "rm app/n")" "3 line 2: the text ends without the line commit"
check "no input" says "3 *no transaction*" "$(txn a)"
# The command reads 65,536 bytes at once, and the last of them are the word commit.
printf 'rm app/n\n#%065519d\ncommit later\n' 0 >"$work/split"
check "a wrong line is not cut into a commit" says "*line 3: *too many words*" \
    "$("$rgkvfs" txn "$m" <"$work/split" 2>&1)"
check "an endless line" says "*line 1: a line has at most*" "$("$rgkvfs" txn "$m" </dev/zero 2>&1)"
line_by_line() { for line in "$@"; do echo "$line"; done >"$m/.ctrl/txn"; }
check_errno EINVAL "a shell goes on after a wrong line" line_by_line "iff app/n absent" "rm app/n" commit
check "the log names the line" grep -q " txn /.ctrl/txn EINVAL line 1: iff " "$m/.ctrl/error"
echo "rm app/n" >"$m/.ctrl/txn"
check_errno EINVAL "a commit through another open" line_by_line commit
check "the log has the lost line" wait_until 10 grep -q "WARNING line 2: .* without the line commit" "$m/.ctrl/error"
check_same "none of these has changed anything" "$(cat "$work/b/app/n")" 1
printf 'put %s = 2\ncommit\n' "$m/app/n" >"$work/text"
check "cp, and an absolute path" cp "$work/text" "$m/.ctrl/txn"
check_same "has worked" "$(cat "$work/b/app/n")" 2
check "the command prints a warning" says "0 warning: line 1: the quotation marks *" "$(txn a "put app/q = 'x'" commit)"
check "and the log has it" grep -q " txn /.ctrl/txn WARNING line 1: the quotation marks " "$m/.ctrl/error"
printf 'put app/q = 3\r\ncommit\r\n' | iconv -t UTF-16 | check "UTF-16" "$rgkvfs" txn "$m"
check_same "is stored as UTF-8" "$(cat "$work/b/app/q")" 3
for text in 'put app/q 42\ncommit\n' 'put app/q = 4\rcommit\r'; do
    printf '%b' "$text" >"$work/text"
    check_errno EINVAL "cp fails for $text" cp "$work/text" "$m/.ctrl/txn"
done
check "reading explains the file" grep -q rgkv-txn "$m/.ctrl/txn"

# ---- kinds of mounts ----

mkdir -p "$m/closed/inner" "$m/small" && chmod 700 "$m/closed" && chmod 777 "$m/closed/inner"
mount_start prefix prefix=closed/inner,allow_other || exit 1
echo $'put f = 1\ncommit' | check "a user needs no permission above a prefix" as 1000 "$rgkvfs" txn "$work/prefix"
mv "$m/closed" "$m/renamed"
check_same "a prefix follows its directory" "$(txn prefix "mv f g" commit) $(cat "$m/renamed/inner/g")" "0 1"
# with_capability NAME LINE: prints the exit status for a user with that capability.
with_capability() {
    printf '%s\ncommit\n' "$2" | setpriv --reuid 1000 --regid 1000 --clear-groups --inh-caps "+$1" \
        --ambient-caps "+$1" "$rgkvfs" txn "$m" 2>/dev/null
    echo $?
}
mkdir -m 1777 "$m/sticky" && touch "$m/sticky/f"
for row in "dac_read_search 0 if renamed/inner/g = 1" "dac_read_search 3 put renamed/f = 1" \
    "dac_override 0 put renamed/f = 1" "dac_override 3 rm sticky/f" "fowner 3 rm renamed/f" "fowner 0 rm sticky/f"; do
    read -r name status line <<<"$row"
    check_same "with $name: $line" "$(with_capability "$name" "$line")" "$status"
done
check "a prefix cannot be left" says "3 line 1: ../x has a ..*" "$(txn prefix "put ../x = 1" commit)"

chmod 700 "$work/prefix"
check "a closed root is named as such" says "*the mode of the directory forbids it" \
    "$(as 1000 "$rgkvfs" txn "$work/prefix" 2>&1 </dev/null)"

invite writer app
echo "reader read app" >"$m/.ctrl/invite" && (umask 077 && cat "$m/.ctrl/invite" >"$work/keys/reader")
echo "small write small max=64K" >"$m/.ctrl/invite" && (umask 077 && cat "$m/.ctrl/invite" >"$work/keys/small")
for name in writer reader small; do mount_start $name "key=$work/keys/$name" || exit 1; done
check_same "a credential writes" "$(txn writer "if n = 2" "put n = 3" commit) $(cat "$m/app/n")" "0 3"
check "one for reading does not" says "3 line 2: *" "$(txn reader "if n = 3" "rm n" commit)"
check_same "but checks conditions" "$(txn reader "if n = 3" "if none absent" commit)" 0
fills() { [ "$(txn small "append log = $(printf '%040000d' 0)" commit)" != 0 ]; }
check "a quota ends" wait_until 30 fills
check "with its error" grep -q " txn /.ctrl/txn EDQUOT line 1: append log: " "$work/small/.ctrl/error"
check_same "a removal makes room" "$(txn small "rm log" "put new = $(printf '%040000d' 0)" commit)" 0

for options in ro ctrl=ro ctrl=none; do mount_start $options $options || exit 1; done
check "a read-only mount" says "3 *Read-only file system" "$(txn ro "rm app/n" commit)"
check "read-only control files" says "3 *Read-only file system" "$(txn ctrl=ro "rm app/n" commit)"
check "no control files" says "3 *ctrl=none*" "$(txn ctrl=none "rm app/n" commit)"
check_same "the file is still there" "$(cat "$m/app/n")" 3

# ---- a cluster that does not answer, and a mount that dies ----

node_stop 1 && node_stop 2
txn b "append app/log = x" commit >"$work/outcome" &
check "a transaction waits" wait_until 20 grep -q "op=txn path=/app/log " "$work/b/.ctrl/mount/inflight"
kill -KILL "$(mount_pid b)"
wait $!
check "its outcome is unknown" says "4 *may or may not be applied" "$(cat "$work/outcome")"
node_kill 1 && node_kill 2
mount_is_down() { [ "$(head -n 1 "$m/.ctrl/health")" = down ]; }
check "the mount notices" wait_until 30 mount_is_down
echo timeout=1 >"$m/.ctrl/mount/options"
check "a transaction that was not sent is not done" says "2 line 2: commit: *nothing was applied" \
    "$(txn a "rm app/n" commit)"
done_testing
