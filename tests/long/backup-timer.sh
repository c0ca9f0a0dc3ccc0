#!/bin/bash
# The timer of rgkv-backup(7) on three systems with systemd: one backup for each period, a missing and a failing
# command, and a power cut in the middle.
# shellcheck disable=SC2016 # the machines' shells expand it
set -euo pipefail
build=$(realpath "${top_builddir:-.build/dev}")
. "$(dirname "$0")/../lib/machines-lib.sh"

record_has() { on "$1" grep -qE -- "$2" /mnt/kv/.ctrl/backup; }
state_is() { [[ $(on "$1" rgkvfs check /mnt/kv) == "$2"* ]]; }
has_no_snapshot() { [ "$(on "$1" rgkvfs snapshots --json /mnt/kv | tr -d ' \n')" = "[]" ]; }
warns() { on "$1" grep -q '"warnings": .*"backup_never_succeeded"' /mnt/kv/.ctrl/json/state; }
fails() { ! "$@"; }
connects() { on "$1" rgkvfs connect "$token" /mnt/kv >/dev/null; }
has_three_voters() { on 1 grep -x 'may_fail 1' /mnt/kv/.ctrl/machines; }
is_off() { [ "$(on "$1" systemctl is-enabled rgkvfs-backup.timer)" = disabled ]; }
# configure COMMAND MACHINE
configure() {
    printf "RGKVFS_BACKUP_COMMAND='%s'\nRGKVFS_BACKUP_EVERY=366d\nTARGET=/var/backups/kv\n" "$1" \
        >"$work/$2/root/etc/default/rgkvfs-backup"
}
# The timer fires every two seconds instead of every hour. The service lacks TRIGGER_UNIT, as before systemd 252.
hurry() {
    mkdir -p "$work/$1/root/etc/systemd/system/rgkvfs-backup."{timer,service}.d
    printf '[Timer]\nOnCalendar=*:*:0/2\nRandomizedDelaySec=0\nAccuracySec=1ms\n' \
        >"$work/$1/root/etc/systemd/system/rgkvfs-backup.timer.d/test.conf"
    printf '[Unit]\nStartLimitIntervalSec=0\n[Service]\nUnsetEnvironment=TRIGGER_UNIT\n' \
        >"$work/$1/root/etc/systemd/system/rgkvfs-backup.service.d/test.conf"
    on "$1" systemctl daemon-reload && on "$1" systemctl restart rgkvfs-backup.timer
}
enables() { types_example "$1" backup/timer-1; }
disables() { types_example "$1" backup/timer-2; }
logged() { on "$1" journalctl -u rgkvfs-backup | grep -F -- "$2"; }
copies_are() { [ "$(cat "$work"/?/root/var/backups/kv/note | wc -l)" = "$1" ]; }
# These lines have always reached the command, so they must mean to rgkvfs what they mean to systemd.
write_odd_lines() {
    cat >"$work/1/root/etc/default/rgkvfs-backup" <<'END'
RGKVFS_BACKUP_COMMAND=env -0 | grep -zi "^t_" | sort -z >/run/ours # a comment for bash
T_1=a#b
T_2=a #b
T_3=#a
T_4= a  b
T_5=" a "
T_6='a' "b" c
T_7="a"#b
T_8='a';b
T_9=a"b"'c'
T_10=a\ b\\c\#d
T_11="a\"\$\n\\"
T_12='a\'
T_13=a\
 b
T_14="a
# b"
T_15=“it’s”
T_16=$HOME `a` %h
  T_17 = a
t_18=
; T_19=a
T_20=first
T_20=a=b
END
    printf 'T_0=a\\  \nT_21=a \t\r\nT_22="a"\r\nT_23=a\xc2\xa0\nT_24="open\n' \
        >>"$work/1/root/etc/default/rgkvfs-backup"
}
# read_alike COMMAND…: the backup that COMMAND makes has got the same variables as any service with that file.
read_alike() {
    on 1 sh -c 'rm -f /run/ours; echo off >/mnt/kv/.ctrl/backup' && on 1 "$@" &&
        on 1 systemd-run -q --wait -p EnvironmentFile=/etc/default/rgkvfs-backup \
            sh -c 'env -0 | grep -zi "^t_" | sort -z >/run/theirs' &&
        on 1 grep -qa T_24 /run/ours && on 1 diff -a /run/theirs /run/ours
}
remove_copy() { on "$1" rm -rf /var/backups/kv; }

machines_start 3
step "make install" install_build "$build"
step "init" on 1 sh -c 'rgkvfs init /mnt/kv >/dev/null'
token=$(on 1 rgkvfs token)
step "the second machine connects" connects 2
step "the third machine connects" connects 3
step "all vote" wait_until 90 has_three_voters
step "a file is written" on 1 sh -c 'echo text >/mnt/kv/note'
step "the timer is off by default" all is_off

step "the timer is enabled" on 2 systemctl enable --quiet rgkvfs-backup.timer
step "other machines warn that it has made no backup" wait_until 30 warns 3
step "and the cluster stays sound" state_is 3 sound

write_odd_lines
step "the service reads odd lines as systemd does" read_alike systemctl start rgkvfs-backup
step "and so does rgkvfs alone" read_alike rgkvfs backup --config /etc/default/rgkvfs-backup
printf '%s\r\n' 'export RGKVFS_BACKUP_EVERY=weekly # on Thursday' "RGKVFS_BACKUP_COMMAND='true' # enough" \
    >"$work/1/root/etc/default/rgkvfs-backup"
on 1 sh -c 'echo off >/mnt/kv/.ctrl/backup'
step "the service understands export, comments and CRLF" on 1 systemctl start rgkvfs-backup
step "and has the file's period" record_has 2 '^every 1w$'
on 1 sh -c 'rm /etc/default/rgkvfs-backup; echo off >/mnt/kv/.ctrl/backup'

step "the service fails without a command" fails on 1 systemctl start rgkvfs-backup
step "and says so" wait_until 20 logged 1 "is not set in /etc/default/rgkvfs-backup"
step "other machines see the failure" state_is 2 "degraded: the last backup failed on kv1"
configure 'false | cat' 2
step "a failure within a pipe counts" fails on 2 systemctl start rgkvfs-backup
step "and is recorded" record_has 1 '^failure host=kv2 .* exit_status=1$'

all configure 'test -d "$HOME"; rsync -a ./ "$TARGET"'
step "the recipe enables the timer on all machines" all enables
step "that gives one backup" copies_are 1
step "the cluster is sound" wait_until 30 state_is 3 sound
step "and has no warning" fails warns 3

all remove_copy
configure 'sleep infinity' 1
step "the record is cleared" on 1 sh -c 'echo off >/mnt/kv/.ctrl/backup'
hurry 1
step "the timer makes no first backup with a free command" wait_until 30 record_has 2 '^failure .* exit_status=79$'
step "the timer pauses" on 1 systemctl stop rgkvfs-backup.timer rgkvfs-backup
step "a person makes one" wait_until 60 on 1 rgkvfs backup --replace --every 366d /mnt/kv -- true
step "a failure makes the next one due" fails on 1 rgkvfs backup /mnt/kv -- false
hurry 1
step "the timer begins a backup" wait_until 30 on 1 test -e /mnt/kv/.ctrl/snapshots/rgkvfs-backup/note
hurry 2
hurry 3
step "the other machines leave it alone" wait_until 30 logged 3 "a backup is running on kv1"
step "its machine loses power" halt 1
step "another machine makes the backup" wait_until 90 record_has 2 '^success host=kv[23] '
step "no snapshot is left" has_no_snapshot 2
step "the first machine boots" power_on 1
step "its timer finds nothing to do" wait_until 90 logged 1 "no backup is due: kv$(
    on 2 sed -n 's/^success host=kv\(.\).*/\1/p' /mnt/kv/.ctrl/backup) has made"
step "the period has one backup" copies_are 1

step "the recipe ends the backups" all disables
step "the cluster has no record" record_has 1 '^off$'
step "and is sound" wait_until 60 state_is 1 sound
echo PASS
