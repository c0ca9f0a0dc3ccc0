#!/bin/bash
# `rgkvfs backup --config`, which the timer runs: the command gets the file's variables, and a mistake in the file shows
# in the cluster's state.
# shellcheck disable=SC2016 # the commands of the backups expand their own variables
. "${top_srcdir:-.}/tests/lib/cluster-lib.sh" || exit 1
. "${top_srcdir:-.}/tests/lib/volume-lib.sh" || exit 1
limit 120
nodes_start 1
mount_start a || exit 1
join_all 101 || exit 1
m=$work/a file=$work/rgkvfs-backup
echo text >"$m/note" # An empty cluster gets no first backup by a free command.
unset TRIGGER_UNIT
export SEEN=$work/seen
unset A B C count # The environment would override the file.

# configure LINE…: writes the mount's variable and these lines to the file, and clears the record of the last backup.
configure() {
    printf '%s\r\n' "export RGKVFS_BACKUP_MOUNT=$m # all files" "$@" >"$file"
    rm -f "$SEEN"
    echo off >"$m/.ctrl/backup"
}
backup() { env "$@" "$rgkvfs" backup --config "$file"; }
record_has() { grep -qE -- "$1" "$m/.ctrl/backup"; }
state_is() { [[ $("$rgkvfs" check "$m") == "$1"* ]]; }
prints='RGKVFS_BACKUP_COMMAND=printf "%s|" "$A" "$B" "$C" "$count" >"$SEEN"'

configure 'RGKVFS_BACKUP_EVERY=weekly # on Thursday' "export RGKVFS_BACKUP_COMMAND='echo \$PWD >\$SEEN' # it's short"
check "comments, export and CRLF are understood" backup RGKVFS_BACKUP_EVERY=1d RGKVFS_BACKUP_MOUNT=/mnt/kv
check_same "the command runs in the snapshot" "$(cat "$SEEN")" "$m/.ctrl/snapshots/rgkvfs-backup"
check "the period is the file's, and not the unit's default" record_has '^every 1w$'

configure "$prints" 'A=pass #word' "B='it’s '" 'C=#1' 'count=0' 'count=2'
check "a # that could be a comment gets a note" exits 0 "$file:3: A keeps the #" backup
check_same "passwords keep each character" "$(cat "$SEEN")" "pass #word|it’s |#1|2|"
check "the default period is a day" record_has '^every 1d$'

configure "$prints" 'A="a" # one' 'export B=b # two' C=c 'export PATH=$PATH:/opt/bin'
check "a variable that needs a shell is left as it is" \
    exits 0 "$file:6: PATH has a $" backup 'A=a# one' B=old C=drop-in RGKVFS_BACKUP_EVERY=2h
check_same "a drop-in overrides the file, but systemd's reading does not" "$(cat "$SEEN")" "a|b|drop-in||"
check "a drop-in sets the period, too" record_has '^every 2h$'

configure 'RGKVFS_BACKUP_COMMAND=echo "$PATH $HOME $LC_TIME" >"$SEEN"' PATH=/opt/bin:/usr/bin:/bin HOME=/opt LC_TIME=C
check "a backup runs with the variables of any service" backup HOME=/root LC_TIME=POSIX
check_same "which do not override the file" "$(cat "$SEEN")" "/opt/bin:/usr/bin:/bin /opt C"

# keeps_secret LINE…: neither a backup nor a notification prints the password of a file with these lines.
keeps_secret() {
    configure RGKVFS_BACKUP_COMMAND=true "$@"
    "$rgkvfs" backup --config "$file" >"$work/said" 2>&1
    sed -i s/_BACKUP_/_NOTIFY_/ "$file"
    STATE_DIRECTORY=$work "$rgkvfs" notify --config "$file" >>"$work/said" 2>&1
    check "a message names the line of: $*" grep -q "$file:[34]: " "$work/said"
    check "and lacks the password" no_match hunter2 "$work/said"
}
keeps_secret PASSWORD= hunter2
keeps_secret PASSWORD:hunter2
keeps_secret "PASSWORD='it's" "hunter2'"
keeps_secret RGKVFS_BACKUP_EVERY=dailyPASSWORD=hunter2 'export hunter2'
keeps_secret 'RGKVFS_BACKUP_EVERY="daily' 'PASSWORD="hunter2"'
keeps_secret "RGKVFS_BACKUP_MOUNT=$m PASSWORD=hunter2"

# refuses TEXT LINE…
refuses() {
    configure "${@:2}"
    check "$1" exits 78 "$1" backup
    check "the cluster shows that" state_is "degraded: the last backup failed"
    check "with the status" record_has 'cause=command exit_status=78$'
    check "and no command has run" test ! -e "$SEEN"
}
refuses "$file:3: often is not a time" "$prints" RGKVFS_BACKUP_EVERY=often
refuses "$file:3: 24 needs a unit" "$prints" RGKVFS_BACKUP_EVERY=24
refuses "$file:3: RGKVFS_BACKUP_EVRY is not a variable" "$prints" RGKVFS_BACKUP_EVRY=1h
refuses "$file:3: A has a quote that is never closed" "$prints" 'A="1' B=2
refuses "$file:3: A is followed by another assignment" "$prints" "export A=1 RGKVFS_BACKUP_EVERY=1h"
refuses "$file:3: A has a $" "$prints" 'export A=$HOME/copy'
refuses "$file:2: this line is not an assignment" 'restic backup .'
refuses "RGKVFS_BACKUP_COMMAND is not set in $file" 'RGKVFS_BACKUP_COMMAND= # later'
refuses "$file:2: RGKVFS_BACKUP_TOOL must be restic, borg, rsync or tar" RGKVFS_BACKUP_TOOL=cp
refuses "$file: RGKVFS_BACKUP_REPOSITORY must be the absolute path" RGKVFS_BACKUP_TOOL=tar
refuses "$file:3: RGKVFS_BACKUP_REPOSITORY must be a dir" RGKVFS_BACKUP_TOOL=rsync RGKVFS_BACKUP_REPOSITORY=copy
refuses "$file:3: RGKVFS_BACKUP_NAME must be a word" RGKVFS_BACKUP_TOOL=borg 'RGKVFS_BACKUP_NAME=*'
configure RGKVFS_BACKUP_TOOL=restic "RGKVFS_BACKUP_REPOSITORY=$work/a b" "A=\$(touch $SEEN)"
sed -i '1s/^/\xef\xbb\xbf/' "$file"
check_same "--run gives a command the settings, after a byte order mark" \
    "$("$rgkvfs" backup --config "$file" --run -- printenv RESTIC_REPOSITORY A)" "$work/a b"$'\n'"\$(touch $SEEN)"
check "and makes no backup" record_has '^off$'
configure 'RGKVFS_BACKUP_COMMAND=false | cat'
check "a failure within a pipe counts" exits 1 "failed with status 1" backup
check "--config stands alone" exits 64 "--config cannot be combined" "$rgkvfs" backup --config "$file" "$m"

# ---- times and sizes in other places ----

echo "every 1h 30min keep 2, every day keep 7" >"$m/.ctrl/schedule"
check_same "a schedule has such times" "$(cat "$m/.ctrl/schedule")" "every 90m keep 2, every 1d keep 7"
check "and so has healing" "$rgkvfs" heal "2 hours" "$m"
check "which shows it in its short form" grep -qx 'heal 2h' "$m/.ctrl/machines"
echo "timeout=1 min 30 s cache=500ms cache_size=1.5 MiB" >"$m/.ctrl/mount/options"
check_same "so have options" "$(grep -E '^(timeout|cache)' "$m/.ctrl/mount/options" | xargs)" \
    "timeout 90 cache 0.5 cache_size 1572864"
check "a size without its unit gets a warning" \
    exits 0 "cache_size=128 means 128 bytes" "$rgkvfs" "$controllers" "$m" -o remount,cache_size=128
check "a TTL is set with a unit" setfattr -n user.rgkv.ttl -v 30min "$(touch "$m/f" && echo "$m/f")"
check "and in a transaction" "$rgkvfs" txn "$m" <<<$'put g = 1\nsetfattr g user.rgkv.ttl 2h\ncommit'
check_same "the group has got seconds" "$(cd "$m" && getfattr -n user.rgkv.ttl f g | grep ttl | xargs)" \
    "user.rgkv.ttl=1800 user.rgkv.ttl=7200"

echo 'export RGKVFS_PLUGIN_OPTION="-o cache_size=1G" # for all' >"$file"
check "the plug-in reads its file in the same way" \
    exits 3 "$file:1: RGKVFS_PLUGIN_OPTION is not a variable" "$rgkvfs" plugin --config "$file"
done_testing
