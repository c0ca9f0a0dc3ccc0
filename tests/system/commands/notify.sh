#!/bin/bash
# rgkvfs notify with the settings of rgkv-notify(7). A script stands in for mail(1), and post_sink.py for the web
# service. test_fuse_notify.c has the rules for what is a change.
. "${top_srcdir:-.}/tests/lib/lib.sh" || exit 1
. "$top_srcdir/tests/lib/hosts-lib.sh" || exit 1
. "$top_srcdir/tests/lib/run-examples-lib.sh" || exit 1
limit 150
name_nodes alpha bravo charlie
cluster_start 3
mount_start a hard || exit 1
join_all 101 || exit 1
export STATE_DIRECTORY=$work/state RGKVFS_CONTROLLERS=$controllers PATH=$work/bin:$PATH
mkdir "$work/bin"
printf '#!/bin/sh\n{ echo "Subject: $2"; cat; } >>%s/posts\n' "$work" >"$work/bin/mail"
chmod +x "$work/bin/mail"

# settings EXAMPLE: writes that settings file, and adds this test's mount.
settings() {
    must run_example "$1" "s,/etc/default/rgkvfs-notify,$work/settings,"
    printf 'export RGKVFS_NOTIFY_MOUNT="%s" # a comment\r\n' "$work/a" >>"$work/settings"
}
# run: prints the exit status, and what was sent.
run() {
    : >"$work/posts"
    "$rgkvfs" notify --config "$work/settings" >"$work/said" 2>&1
    echo "$? $(<"$work/posts")"
}
# shellcheck disable=SC2053 # The argument is a pattern.
sends() { local got; got=$(run); [[ $got == $1 ]] || { echo "  $got"; cat "$work/said"; return 1; }; }
is_down() { [[ $("$rgkvfs" check "$work/a") == down:* ]]; }
has_names() { "$rgkvfs" status --json "$work/a" | grep -cE '"host": "(alpha|bravo|charlie)"' | grep -qx 3; }
has_lost() { [[ $("$rgkvfs" check "$work/a") == "degraded: ${node_addr[$1]} has been silent"* ]]; }

: >"$work/settings"
check "no command" sends "3 "
check "and the reason" grep -q "RGKVFS_NOTIFY_COMMAND is not set" "$work/said"

settings notify/setting-it-up-1
check "the cluster is sound" wait_until 30 is_sound
# A new cluster is sound about two seconds before it has recorded the names, and a killed node cannot report its name.
check "it has recorded the host names" wait_until 30 has_names
check "the first run reports" sends "0 Subject: rgkvfs: sound: *"$'\n'"sound: *first report*"
check "the second one does not" sends "0 "

if has curl "the recipe with curl"; then
    python3 "$top_srcdir/tests/lib/post_sink.py" "$work" 2>/dev/null &
    echo $! >>"$work/pids"
    wait_until 20 test -s "$work/port" || die "no web service"
    settings notify/setting-it-up-2
    check_same "only root reads the settings with the URL" "$(stat -c %a "$work/settings")" 600
    printf 'URL=http://127.0.0.1:%s/\nno_proxy=127.0.0.1\n' "$(<"$work/port")" >>"$work/settings"
    node_kill 3
    check "a machine is lost" wait_until 30 has_lost 3
    touch "$work/broken"
    check "a failed command fails the run" sends "1 "
    rm "$work/broken"
    check "and is tried again" sends "0 Title: rgkvfs is degraded*charlie (${node_addr[3]}) has been silent*"
    check "with the host's name in the details" grep -q "^- charlie has been silent" "$work/posts"
    settings notify/setting-it-up-1
else
    node_kill 3
fi

node_kill 2
check "the cluster is down" wait_until 30 is_down
check "no majority" sends "0 Subject: rgkvfs: down: *bravo*"
node_start 2
node_start 3
check "the cluster is back" wait_until 40 is_sound
check "the return is reported" sends "0 Subject: rgkvfs: sound: *Reported by*"

kill -KILL "$(mount_pid a)"
is_dead() { ! stat "$work/a/.ctrl/version" >/dev/null 2>&1; }
check "the mount has died" wait_until 10 is_dead
check "a dead mount" sends "0 Subject: rgkvfs: down: the process of the mount has ended*"
umount "$work/a" && unset "mounted[a]"
check "a missing mount" sends "0 Subject: rgkvfs: down: $work/a is not mounted; the cluster is sound*"
check_same "a machine without a mount, and a command on the command line" \
    "$("$rgkvfs" notify none -- sh -c 'echo "$RGKVFS_STATE"' | head -n 1)" sound
done_testing
