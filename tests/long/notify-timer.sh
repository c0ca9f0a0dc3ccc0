#!/bin/bash
# The timer of rgkv-notify(7) on a system with systemd: the manual's recipe, a mount that is gone, a node that is gone,
# and a command that fails. A script stands in for mail(1). Like mail(1), it delivers from a child process.
# shellcheck disable=SC2016 # the machine's shell expands it
set -euo pipefail
build=$(realpath "${top_builddir:-.build/dev}")
. "$(dirname "$0")/../lib/machines-lib.sh"

fails() { ! "$@"; }
is_off() { [ "$(on 1 systemctl is-enabled rgkvfs-notify.timer)" = disabled ]; }
last_is() { [[ $(on 1 tail -n 1 /root/subjects) == "rgkvfs: $1"* ]]; }
logged() { on 1 journalctl -u rgkvfs-notify | grep -F -- "$1"; }
install_mail() {
    on 1 sh -c 'echo "$0" >/usr/local/bin/mail && chmod +x /usr/local/bin/mail' '#!/bin/sh
test ! -e /root/broken || exit 7
(sleep 0.5; echo "$2" >>/root/subjects) &'
}
# The timer fires each second instead of each minute.
hurry() {
    mkdir -p "$work/1/root/etc/systemd/system/rgkvfs-notify."{timer,service}.d
    printf '[Timer]\nOnUnitInactiveSec=1s\nAccuracySec=1ms\n' \
        >"$work/1/root/etc/systemd/system/rgkvfs-notify.timer.d/test.conf"
    printf '[Unit]\nStartLimitIntervalSec=0\n' >"$work/1/root/etc/systemd/system/rgkvfs-notify.service.d/test.conf"
    on 1 systemctl daemon-reload && on 1 systemctl restart rgkvfs-notify.timer
}

machines_start 1
step "make install" install_build "$build"
step "init" on 1 sh -c 'rgkvfs init /mnt/kv >/dev/null'
step "the cluster is sound" wait_until 30 is_sound 1
step "the timer is off by default" is_off
step "the service fails without a command" fails on 1 systemctl start rgkvfs-notify
step "and says so" wait_until 20 logged "is not set in /etc/default/rgkvfs-notify"
step "mail is installed" install_mail
step "the manual's settings" types_example 1 notify/setting-it-up-1
step "the manual's start" types_example 1 notify/setting-it-up-3
step "the first run reports" wait_until 20 last_is sound
step "the timer is made quick" hurry
step "the node stops" on 1 systemctl stop rgkvd
step "the outage is reported" wait_until 60 last_is down
step "the mount stops" on 1 systemctl stop rgkvfs@mnt-kv
step "the missing mount is reported" wait_until 60 last_is "down: /mnt/kv is not mounted"
step "the command breaks" on 1 touch /root/broken
step "all starts again" on 1 systemctl start rgkvd rgkvfs@mnt-kv
step "the failure is logged" wait_until 60 logged "failed with status 7"
step "the command is mended" on 1 rm /root/broken
step "the return is reported" wait_until 60 last_is sound
step "a run without news logs nothing" fails logged "Finished"
echo PASS
