#!/bin/bash
# "The only node does not start" of rgkv-quorum(7), on a system with systemd, which keeps restarting the node.
# Then the machine is prepared for a new cluster, as in "Restore into a new cluster" of rgkv-restore(7).
# shellcheck disable=SC2016 # the machine's shell expands it
set -euo pipefail
build=$(realpath "${top_builddir:-.build/dev}")
. "$(dirname "$0")/../../lib/machines-lib.sh"
machines_start 1
step "make install" install_build "$build"

# says STATUS PATTERN COMMAND…: the command on the machine exits with that status, and prints a matching line.
says() {
    local status=0
    on 1 timeout 120 "${@:3}" </dev/null >"$work/said" 2>&1 || status=$?
    [ $status = "$1" ] && grep -qE -- "$2" "$work/said" || { cat "$work/said"; false; }
}
node_pid() { on 1 systemctl show --value -p MainPID rgkvd; }
remedy() { on 1 journalctl -o cat -u rgkvd | sed -n 's/.*run: \(rgkvfs recover .*\)/\1/p' | tail -n 1 | grep .; }
has_notes() { [ "$(on 1 timeout 20 cat /mnt/kv/notes | xargs)" = "$1" ]; }

step "init" on 1 rgkvfs init /mnt/kv
step "three notes" on 1 sh -ec 'for note in first damaged-here last; do echo $note >>/mnt/kv/notes; done'
before=$(node_pid)
step "a node that works needs no recovery" says 0 "nothing to recover" rgkvfs recover --data /var/lib/private/rgkv --yes
step "that node was not restarted" test "$(node_pid)" = "$before"

step "the log is damaged" on 1 sh -ec 'systemctl kill -s STOP rgkvd
    sed -i s/damaged-here/DAMAGED-HERE/ /var/lib/rgkv/replicas/101-*/wal/*.wal
    chown --reference /var/lib/rgkv/manifest /var/lib/rgkv/replicas/101-*/wal/*.wal
    systemctl kill -s KILL rgkvd'
step "the journal has the remedy" wait_until 30 remedy
read -ra command <<<"$(remedy)"
step "without --yes the command of status only reports" says 1 "its log is DAMAGED" rgkvfs recover
step "the remedy works" says 0 "The service rgkvd was started" "${command[@]}" --yes
step "the changes before the damage are served" wait_until 60 has_notes first

step "the lost cluster is set aside" types_example 1 restore/restore-into-new-1
step "a new cluster begins on the same machine" on 1 rgkvfs init /mnt/kv
step "it is empty" on 1 test ! -e /mnt/kv/notes
step "the old data is still there" on 1 test -e /var/lib/rgkv/former-cluster/manifest
